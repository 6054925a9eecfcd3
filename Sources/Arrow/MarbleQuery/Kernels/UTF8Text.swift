/// Characters of texts that were checked to be UTF-8. Bytes that aren't can't lead outside of them.
enum UTF8Text {
    /// Whether a byte is inside of a character.
    @inline(__always)
    static func isContinuation(_ byte: UInt8) -> Bool { byte & 0xC0 == 0x80 }

    /// The character at a position, which moves behind it.
    @inline(__always)
    static func scalar(in text: UnsafeRawBufferPointer, at position: inout Int) -> UInt32 {
        let first = text[position]
        position &+= 1
        if first < 0x80 { return UInt32(first) }
        var value = UInt32(first) & (first >= 0xF0 ? 0x07 : first >= 0xE0 ? 0x0F : 0x1F)
        while position < text.count, isContinuation(text[position]) {
            value = value << 6 | UInt32(text[position] & 0x3F)
            position &+= 1
        }
        return value
    }
}

/// Lower case as `ilike` has it: character by character, whatever the language.
enum LowerCase {
    static func scalar(_ scalar: Unicode.Scalar) -> Unicode.Scalar {
        if scalar.value < 0x80 {
            return "A"..."Z" ~= scalar ? Unicode.Scalar(UInt8(scalar.value) | 0x20) : scalar
        }
        // One capital letter becomes two characters, of which the first is the letter.
        return scalar.properties.lowercaseMapping.unicodeScalars.first ?? scalar
    }
}

/// Memory that a loop over rows makes texts of lower case in.
final class LowerCaseBuffer {
    private var bytes = [UInt8](repeating: 0, count: 256)

    /// Lends a text in lower case.
    @inline(__always)
    func withLowerCase<Result>(
        _ text: UnsafeRawBufferPointer, _ body: (UnsafeRawBufferPointer) -> Result
    ) -> Result {
        // No character takes more than one byte more in lower case.
        if bytes.count < text.count * 2 {
            bytes = [UInt8](repeating: 0, count: text.count * 2)
        }
        return bytes.withUnsafeMutableBytes { target in
            var hasOthers = false
            for index in 0..<text.count {
                let byte = text[index]
                hasOthers = hasOthers || byte >= 0x80
                target[index] = 0x41...0x5A ~= byte ? byte | 0x20 : byte
            }
            let count = hasOthers ? Self.lower(text, to: target) : text.count
            return body(UnsafeRawBufferPointer(rebasing: target[..<count]))
        }
    }

    private static func lower(
        _ text: UnsafeRawBufferPointer, to target: UnsafeMutableRawBufferPointer
    ) -> Int {
        var (position, count) = (0, 0)
        while position < text.count {
            let value = UTF8Text.scalar(in: text, at: &position)
            let scalar = LowerCase.scalar(Unicode.Scalar(value) ?? "\u{FFFD}")
            for byte in UTF8.encode(scalar) ?? UTF8.encodedReplacementCharacter {
                target[count] = byte
                count += 1
            }
        }
        return count
    }
}
