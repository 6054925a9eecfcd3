/// Text from outside, as people and their tools save it: in UTF-8, with or without a byte-order mark, or in
/// UTF-16 with one. Everything that reads such text reads it through here.
package enum SavedText {
    /// Why bytes aren't text, and what to do about it: "isn't …; save it as UTF-8".
    package struct Flaw: Error, Sendable {
        package var message: String
    }

    private static let utf8Mark: [UInt8] = [0xEF, 0xBB, 0xBF]
    private static let remedy = "save it as UTF-8"

    /// The text of some bytes, without a byte-order mark.
    package static func text(_ bytes: [UInt8]) throws(Flaw) -> String {
        guard let text = String(validating: try withoutMark(bytes), as: UTF8.self) else {
            throw Flaw(message: "isn't UTF-8: \(remedy)")
        }
        return text
    }

    /// The text of some bytes as UTF-8. Whether it is valid isn't checked.
    package static func withoutMark(_ bytes: [UInt8]) throws(Flaw) -> [UInt8] {
        let converted = try bytes.withUnsafeBufferPointer { (bytes) throws(Flaw) -> [UInt8]? in
            try Self.converted(UnsafeRawBufferPointer(bytes))
        }
        return converted ?? bytes
    }

    /// Bytes that have a mark as UTF-8 without it; nil for all others, which are what they should be already.
    package static func converted(_ bytes: UnsafeRawBufferPointer) throws(Flaw) -> [UInt8]? {
        guard bytes.count >= 2 else { return nil }
        switch (bytes[0], bytes[1]) {
        case (0xEF, 0xBB): return bytes.starts(with: utf8Mark) ? Array(bytes.dropFirst(3)) : nil
        case (0xFF, 0xFE): return try utf16(bytes.dropFirst(2)) { UInt16($1) << 8 | UInt16($0) }
        case (0xFE, 0xFF): return try utf16(bytes.dropFirst(2)) { UInt16($0) << 8 | UInt16($1) }
        case (0, _), (_, 0):
            throw Flaw(
                message: "contains NUL bytes, which suggests UTF-16 or binary data: \(remedy)")
        default: return nil
        }
    }

    private static func utf16(
        _ bytes: Slice<UnsafeRawBufferPointer>, _ unit: (UInt8, UInt8) -> UInt16
    ) throws(Flaw) -> [UInt8] {
        let starts = stride(from: bytes.startIndex, to: bytes.endIndex - 1, by: 2)
        let units = starts.map { unit(bytes[$0], bytes[$0 + 1]) }
        // UTF-32 has the same mark, and zeros behind it. Some tools remove the zeros of UTF-16.
        guard bytes.count.isMultiple(of: 2), !units.contains(0),
            let text = String(validating: units, as: UTF16.self)
        else {
            throw Flaw(
                message: "begins with a UTF-16 byte order mark, but isn't valid UTF-16: \(remedy)")
        }
        return Array(text.utf8)
    }

    /// Text as it may stand behind some bytes: in the encoding that their mark names.
    package static func bytes(of text: String, behind bytes: [UInt8]) -> [UInt8] {
        let units = text.utf16.map { (high: UInt8($0 >> 8), low: UInt8(truncatingIfNeeded: $0)) }
        if bytes.starts(with: [0xFF, 0xFE]) { return units.flatMap { [$0.low, $0.high] } }
        if bytes.starts(with: [0xFE, 0xFF]) { return units.flatMap { [$0.high, $0.low] } }
        return Array(text.utf8)
    }

    // MARK: Blanks

    /// Spaces, tabs and line ends of all kinds, also marks that came into the middle when files were joined.
    package static func isBlank(_ character: Character) -> Bool {
        character.isWhitespace || character == "\u{FEFF}"
    }

    /// A value without the blanks around it.
    package static func trimmed(_ value: some StringProtocol) -> String {
        let start = value.drop(while: isBlank)
        guard let last = start.lastIndex(where: { !isBlank($0) }) else { return "" }
        return String(start[...last])
    }
}
