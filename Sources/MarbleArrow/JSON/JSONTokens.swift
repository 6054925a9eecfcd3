/// Finds the parts of JSON text (RFC 8259) where they lie, so that each value goes into its column without a tree of all.
package struct JSONTokens {
    /// Something that is no JSON, and where; or the text ends too early.
    package enum Flaw: Error {
        case incomplete(position: Int)
        case malformed(position: Int, message: String)
    }

    static let depthMax = ArrowLimits.nestingDepthMax

    let bytes: UnsafeRawBufferPointer
    package var position = 0

    package init(_ bytes: UnsafeRawBufferPointer) { self.bytes = bytes }

    package var byte: UInt8? { position < bytes.count ? bytes[position] : nil }

    package mutating func skipBlanks() {
        while let byte, byte == 0x20 || byte == 0x0A || byte == 0x0D || byte == 0x09 {
            position += 1
        }
    }

    /// Goes on if the next byte, behind blanks, is this character.
    package mutating func take(_ character: Unicode.Scalar) -> Bool {
        skipBlanks()
        guard byte == UInt8(ascii: character) else { return false }
        position += 1
        return true
    }

    func malformed(_ message: String) -> Flaw {
        position < bytes.count
            ? .malformed(position: position, message: message) : .incomplete(position: position)
    }

    /// Calls `body` with the key, its quotes not included, and the text of each member of an object.
    package mutating func takeObject(
        depth: Int, _ body: (_ key: Range<Int>, _ value: Range<Int>) -> Void = { _, _ in }
    ) throws(Flaw) {
        guard take("{") else { throw malformed("an object was expected") }
        if take("}") { return }
        while true {
            skipBlanks()
            guard byte == UInt8(ascii: "\"") else {
                throw malformed("a key in quotes was expected")
            }
            let key = position + 1
            try takeString()
            let keyEnd = position - 1
            guard take(":") else { throw malformed("a colon was expected") }
            skipBlanks()
            let start = position
            try takeValue(depth: depth + 1)
            body(key..<keyEnd, start..<position)
            if take("}") { return }
            guard take(",") else { throw malformed("a comma or a closing brace was expected") }
        }
    }

    /// Calls `body` with the text of each item of an array.
    package mutating func takeArray(
        depth: Int, _ body: (_ item: Range<Int>) -> Void = { _ in }
    ) throws(Flaw) {
        guard take("[") else { throw malformed("an array was expected") }
        if take("]") { return }
        while true {
            skipBlanks()
            let start = position
            try takeValue(depth: depth + 1)
            body(start..<position)
            if take("]") { return }
            guard take(",") else { throw malformed("a comma or a closing bracket was expected") }
        }
    }

    package mutating func takeValue(depth: Int) throws(Flaw) {
        guard depth < Self.depthMax else { throw malformed("values are nested too deeply") }
        switch byte {
        case UInt8(ascii: "\""): try takeString()
        case UInt8(ascii: "{"): try takeObject(depth: depth)
        case UInt8(ascii: "["): try takeArray(depth: depth)
        default:
            let start = position
            while let byte,
                byte.isDigit || byte.isLetter || byte == 0x2D || byte == 0x2B || byte == 0x2E
            {
                position += 1
            }
            // It may go on behind the end.
            guard position < bytes.count else { throw .incomplete(position: start) }
            let text = UnsafeRawBufferPointer(rebasing: bytes[start..<position])
            guard JSONScalar(text) != nil else {
                position = start
                throw malformed("a value was expected")
            }
        }
    }

    private mutating func takeString() throws(Flaw) {
        let start = position
        position += 1
        while position < bytes.count {
            let byte = bytes[position]
            position += byte == UInt8(ascii: "\\") ? 2 : 1
            if byte == UInt8(ascii: "\"") { return }
            if byte < 0x20 {
                position -= 1
                throw malformed("a string contains a line break or control character")
            }
        }
        throw .incomplete(position: start)
    }
}

/// What a JSON value is, by its text.
enum JSONScalar {
    case null, bool, number, string, array, object

    /// Nil for what is none of them. Of texts, arrays and objects only the beginning is looked at.
    init?(_ text: UnsafeRawBufferPointer) {
        switch text.first {
        case UInt8(ascii: "\""): self = .string
        case UInt8(ascii: "["): self = .array
        case UInt8(ascii: "{"): self = .object
        case UInt8(ascii: "n"):
            guard text.elementsEqual("null".utf8) else { return nil }
            self = .null
        case UInt8(ascii: "t"), UInt8(ascii: "f"):
            guard text.elementsEqual("true".utf8) || text.elementsEqual("false".utf8) else {
                return nil
            }
            self = .bool
        case let first?:
            // Python writes NaN and infinities, too.
            guard first.isDigit || first == 0x2D || first == 0x4E || first == 0x49,
                TextNumber.double(text) != nil
            else { return nil }
            self = .number
        case nil: return nil
        }
    }
}

/// The texts of JSON strings.
package enum JSONText {
    /// A string's text, between its quotes, with escapes replaced; nil if one of them is none.
    package static func unescaped(_ bytes: UnsafeRawBufferPointer) -> [UInt8]? {
        var plain: [UInt8] = []
        plain.reserveCapacity(bytes.count)
        var position = 0
        func unit(_ start: Int) -> UInt32? {
            guard start + 4 <= bytes.count else { return nil }
            var value: UInt32 = 0
            for byte in bytes[start..<start + 4] {
                guard let digit = Character(Unicode.Scalar(byte)).hexDigitValue else { return nil }
                value = value << 4 | UInt32(digit)
            }
            return value
        }
        while position < bytes.count {
            guard bytes[position] == UInt8(ascii: "\\") else {
                plain.append(bytes[position])
                position += 1
                continue
            }
            guard position + 1 < bytes.count else { return nil }
            let escape = bytes[position + 1]
            position += 2
            switch escape {
            case UInt8(ascii: "\""), UInt8(ascii: "\\"), UInt8(ascii: "/"): plain.append(escape)
            case UInt8(ascii: "b"): plain.append(0x08)
            case UInt8(ascii: "f"): plain.append(0x0C)
            case UInt8(ascii: "n"): plain.append(0x0A)
            case UInt8(ascii: "r"): plain.append(0x0D)
            case UInt8(ascii: "t"): plain.append(0x09)
            case UInt8(ascii: "u"):
                guard var value = unit(position) else { return nil }
                position += 4
                if 0xD800..<0xDC00 ~= value, position + 6 <= bytes.count,
                    bytes[position] == UInt8(ascii: "\\"), let low = unit(position + 2),
                    0xDC00..<0xE000 ~= low
                {
                    value = 0x10000 + ((value - 0xD800) << 10) + (low - 0xDC00)
                    position += 6
                }
                guard let scalar = Unicode.Scalar(value) else { return nil }
                plain.append(contentsOf: String(scalar).utf8)
            default: return nil
            }
        }
        return plain
    }
}
