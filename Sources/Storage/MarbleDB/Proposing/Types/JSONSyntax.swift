import MarbleArrow

/// Checks JSON as DuckDB does: RFC 8259, with trailing commas, `NaN` and infinities. It doesn't recurse and builds no values.
package enum JSONSyntax {
    /// Whether valid UTF-8 is one JSON value.
    static func isValid(_ bytes: UnsafeRawBufferPointer) -> Bool {
        var tokens = JSONTokens(bytes)
        // For each open container, whether it is an object.
        var open: [Bool] = []
        while true {
            // At the start of the document, or after an opening bracket or a comma.
            if let isObject = open.last, tokens.take(isObject ? "}" : "]") {
                open.removeLast()
            } else {
                if open.last == true, !(takeString(&tokens) && tokens.take(":")) { return false }
                if tokens.take("{") || tokens.take("[") {
                    open.append(bytes[tokens.position - 1] == UInt8(ascii: "{"))
                    continue
                }
                guard takeScalar(&tokens) else { return false }
            }
            while true {
                tokens.skipBlanks()
                guard let isObject = open.last else { return tokens.byte == nil }
                if tokens.take(",") { break }
                guard tokens.take(isObject ? "}" : "]") else { return false }
                open.removeLast()
            }
        }
    }

    /// Whether a string is one JSON value.
    package static func isValid(_ text: String) -> Bool {
        var text: String = text
        return text.withUTF8 { isValid(UnsafeRawBufferPointer($0)) }
    }

    private static func takeString(_ tokens: inout JSONTokens) -> Bool {
        tokens.byte == UInt8(ascii: "\"") && (try? tokens.takeString(checkingEscapes: true)) != nil
    }

    private static func takeScalar(_ tokens: inout JSONTokens) -> Bool {
        if tokens.byte == UInt8(ascii: "\"") { return takeString(&tokens) }
        let start: Int = tokens.position
        if tokens.takeNumber() { return true }
        tokens.position = start
        if tokens.take(word: "true") || tokens.take(word: "false") || tokens.take(word: "null") {
            return true
        }
        _ = tokens.take(adjacent: "-")
        return tokens.take(word: "infinity", inAnyCase: true)
            || tokens.take(word: "inf", inAnyCase: true)
            || tokens.take(word: "nan", inAnyCase: true)
    }
}
