/// The package's JSON scanner (RFC 8259). It finds the parts of a text in place and builds no values.
///
/// The methods for tokens serve every dialect. ``takeValue(depth:)`` is the dialect of imports, which allows more forms
/// of numbers and leaves escapes to whatever reads the string.
@usableFromInline
package struct JSONTokens {
    /// Something that is no JSON, and where; or the text ends too early.
    package enum Flaw: Error {
        case incomplete(position: Int)
        case malformed(position: Int, message: String)
    }

    static let depthMax = ArrowLimits.nestingDepthMax

    @usableFromInline package let bytes: UnsafeRawBufferPointer
    @usableFromInline package var position: Int = 0

    package init(_ bytes: UnsafeRawBufferPointer) { self.bytes = bytes }

    // MARK: Tokens

    @inlinable
    package var byte: UInt8? { position < bytes.count ? bytes[position] : nil }

    @inlinable
    package mutating func skipBlanks() {
        while let byte, byte == 0x20 || byte == 0x0A || byte == 0x0D || byte == 0x09 {
            position += 1
        }
    }

    /// Skips blanks, and takes the next byte if it is this character.
    @inlinable
    package mutating func take(_ character: Unicode.Scalar) -> Bool {
        skipBlanks()
        return take(adjacent: character)
    }

    /// Takes the next byte if it is this character.
    @inlinable
    package mutating func take(adjacent character: Unicode.Scalar) -> Bool {
        guard byte == UInt8(ascii: character) else { return false }
        position += 1
        return true
    }

    /// Takes a word of lowercase letters, or nothing.
    package mutating func take(word: StaticString, inAnyCase: Bool = false) -> Bool {
        let count: Int = word.utf8CodeUnitCount
        guard position + count <= bytes.count else { return false }
        for offset in 0..<count
        where bytes[position + offset] | (inAnyCase ? 0x20 : 0) != word.utf8Start[offset] {
            return false
        }
        position += count
        return true
    }

    /// Takes a number in the strict form of the RFC. If there is none, the position is at the byte that doesn't fit.
    package mutating func takeNumber() -> Bool {
        _ = take(adjacent: "-")
        guard take(adjacent: "0") || takeDigits() else { return false }
        if take(adjacent: "."), !takeDigits() { return false }
        guard take(adjacent: "e") || take(adjacent: "E") else { return true }
        _ = take(adjacent: "+") || take(adjacent: "-")
        return takeDigits()
    }

    private mutating func takeDigits() -> Bool {
        let start: Int = position
        while let byte, byte.isDigit { position += 1 }
        return position > start
    }

    /// Takes the string whose opening quote is the next byte, and returns the range between its quotes.
    @discardableResult
    package mutating func takeString(checkingEscapes: Bool = false) throws(Flaw) -> Range<Int> {
        let start: Int = position
        position += 1
        while true {
            // A local index stays in a register.
            var end: Int = position
            while end < bytes.count, !JSONText.needsEscape(bytes[end]) { end += 1 }
            position = end
            guard let byte else { throw .incomplete(position: start) }
            guard byte >= 0x20 else {
                throw malformed("a string contains a line break or control character")
            }
            position += 1
            if byte == UInt8(ascii: "\"") { return start + 1..<end }
            if !checkingEscapes {
                position += 1
            } else if takeEscape() == nil {
                throw malformed("a string contains an invalid escape")
            }
        }
    }

    /// Takes what follows a backslash. Nil for an unknown escape or an unpaired surrogate.
    fileprivate mutating func takeEscape() -> Unicode.Scalar? {
        guard let escape = byte else { return nil }
        position += 1
        switch Unicode.Scalar(escape) {
        case "\"", "\\", "/": return Unicode.Scalar(escape)
        case "b": return "\u{8}"
        case "f": return "\u{C}"
        case "n": return "\n"
        case "r": return "\r"
        case "t": return "\t"
        case "u":
            guard let first = takeCodeUnit() else { return nil }
            guard 0xD800..<0xDC00 ~= first else { return Unicode.Scalar(first) }
            guard take(adjacent: "\\"), take(adjacent: "u"), let second = takeCodeUnit(),
                0xDC00..<0xE000 ~= second
            else { return nil }
            return Unicode.Scalar(0x10000 + ((first - 0xD800) << 10) + (second - 0xDC00))
        default: return nil
        }
    }

    /// Takes four hexadecimal digits.
    private mutating func takeCodeUnit() -> UInt32? {
        var unit: UInt32 = 0
        for _ in 0..<4 {
            guard let byte else { return nil }
            let (digit, letter): (UInt8, UInt8) = (byte &- 0x30, (byte | 0x20) &- 0x61)
            guard digit < 10 || letter < 6 else { return nil }
            unit = unit << 4 | UInt32(digit < 10 ? digit : letter + 10)
            position += 1
        }
        return unit
    }

    private func malformed(_ message: String) -> Flaw {
        position < bytes.count
            ? .malformed(position: position, message: message) : .incomplete(position: position)
    }

    // MARK: Values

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
            let key: Range<Int> = try takeString()
            guard take(":") else { throw malformed("a colon was expected") }
            skipBlanks()
            let start = position
            try takeValue(depth: depth + 1)
            body(key, start..<position)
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
@usableFromInline
package enum JSONText {
    /// Whether a byte can't appear in a string as itself.
    @inlinable
    package static func needsEscape(_ byte: UInt8) -> Bool {
        byte < 0x20 || byte == UInt8(ascii: "\"") || byte == UInt8(ascii: "\\")
    }

    /// A string with its quotes (RFC 8259, section 7).
    ///
    /// - Parameter abbreviatesAll: If false, a tab and a carriage return are written as `\u0009` and `\u000d`.
    package static func quoted(_ string: String, abbreviatesAll: Bool = true) -> String {
        guard string.utf8.contains(where: needsEscape) else { return "\"\(string)\"" }
        var text = "\""
        for scalar in string.unicodeScalars {
            switch scalar {
            case "\"": text += "\\\""
            case "\\": text += "\\\\"
            case "\n": text += "\\n"
            case "\r" where abbreviatesAll: text += "\\r"
            case "\t" where abbreviatesAll: text += "\\t"
            case "\u{0}"..."\u{1F}":
                let digits = String(scalar.value, radix: 16)
                text += "\\u" + String(repeating: "0", count: 4 - digits.count) + digits
            default: text.unicodeScalars.append(scalar)
            }
        }
        return text + "\""
    }

    /// The text between a string's quotes, with its escapes replaced; nil if an escape is invalid.
    package static func unescaped(_ bytes: UnsafeRawBufferPointer) -> [UInt8]? {
        var plain: [UInt8] = []
        plain.reserveCapacity(bytes.count)
        var tokens = JSONTokens(bytes)
        while let byte = tokens.byte {
            tokens.position += 1
            if byte == UInt8(ascii: "\\") {
                guard let scalar = tokens.takeEscape() else { return nil }
                UTF8.encode(scalar) { plain.append($0) }
            } else {
                plain.append(byte)
            }
        }
        return plain
    }
}
