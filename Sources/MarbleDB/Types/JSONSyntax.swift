/// Checks JSON as DuckDB does: RFC 8259, with trailing commas, `NaN` and infinities. It doesn't recurse and builds no values.
package struct JSONSyntax {
    private let bytes: UnsafeRawBufferPointer
    private var position: Int = 0

    /// Whether valid UTF-8 is one JSON value.
    static func isValid(_ bytes: UnsafeRawBufferPointer) -> Bool {
        var syntax = JSONSyntax(bytes: bytes)
        return syntax.takeDocument()
    }

    /// Whether a string is one JSON value.
    package static func isValid(_ text: String) -> Bool {
        var text: String = text
        return text.withUTF8 { isValid(UnsafeRawBufferPointer($0)) }
    }

    private mutating func takeDocument() -> Bool {
        // For each open container, whether it is an object.
        var open: [Bool] = []
        while true {
            // At the start of the document, or after an opening bracket or a comma.
            skipSpace()
            if let isObject = open.last, take(isObject ? "}" : "]") {
                open.removeLast()
            } else {
                if open.last == true, !takeKey() { return false }
                if take("{") || take("[") {
                    open.append(bytes[position - 1] == UInt8(ascii: "{"))
                    continue
                }
                guard takeScalar() else { return false }
            }
            while true {
                skipSpace()
                guard let isObject = open.last else { return position == bytes.count }
                if take(",") { break }
                guard take(isObject ? "}" : "]") else { return false }
                open.removeLast()
            }
        }
    }

    private mutating func takeKey() -> Bool {
        guard take("\""), takeRestOfString() else { return false }
        skipSpace()
        guard take(":") else { return false }
        skipSpace()
        return true
    }

    private mutating func takeScalar() -> Bool {
        if take("\"") { return takeRestOfString() }
        if take(word: "true") || take(word: "false") || take(word: "null") { return true }
        _ = take("-")
        guard take("0") || takeDigits() else {
            return take(word: "infinity", inAnyCase: true) || take(word: "inf", inAnyCase: true)
                || take(word: "nan", inAnyCase: true)
        }
        if take("."), !takeDigits() { return false }
        guard take("e") || take("E") else { return true }
        _ = take("+") || take("-")
        return takeDigits()
    }

    private mutating func takeRestOfString() -> Bool {
        while position < bytes.count {
            let byte: UInt8 = bytes[position]
            position += 1
            if byte == UInt8(ascii: "\"") { return true }
            guard byte >= 0x20, byte != UInt8(ascii: "\\") || takeEscape() else { return false }
        }
        return false
    }

    private mutating func takeEscape() -> Bool {
        guard let unit = takeCodeUnit() else {
            guard position < bytes.count, "\"\\/bfnrt".utf8.contains(bytes[position]) else {
                return false
            }
            position += 1
            return true
        }
        guard UTF16.isLeadSurrogate(unit) else { return !UTF16.isTrailSurrogate(unit) }
        return take("\\") && takeCodeUnit().map(UTF16.isTrailSurrogate) == true
    }

    /// Takes `u` and four hexadecimal digits, or nothing.
    private mutating func takeCodeUnit() -> UInt16? {
        guard position + 5 <= bytes.count, bytes[position] == UInt8(ascii: "u") else { return nil }
        var unit: UInt16 = 0
        for byte in bytes[position + 1..<position + 5] {
            let (digit, letter): (UInt8, UInt8) = (byte &- 0x30, (byte | 0x20) &- 0x61)
            guard digit < 10 || letter < 6 else { return nil }
            unit = unit << 4 | UInt16(digit < 10 ? digit : letter + 10)
        }
        position += 5
        return unit
    }

    private mutating func takeDigits() -> Bool {
        let start: Int = position
        while position < bytes.count, bytes[position] &- 0x30 < 10 { position += 1 }
        return position > start
    }

    private mutating func take(word: StaticString, inAnyCase: Bool = false) -> Bool {
        let count: Int = word.utf8CodeUnitCount
        guard position + count <= bytes.count else { return false }
        for offset in 0..<count
        where bytes[position + offset] | (inAnyCase ? 0x20 : 0) != word.utf8Start[offset] {
            return false
        }
        position += count
        return true
    }

    private mutating func take(_ character: Unicode.Scalar) -> Bool {
        guard position < bytes.count, bytes[position] == UInt8(ascii: character) else {
            return false
        }
        position += 1
        return true
    }

    private mutating func skipSpace() {
        while take(" ") || take("\n") || take("\r") || take("\t") {}
    }
}
