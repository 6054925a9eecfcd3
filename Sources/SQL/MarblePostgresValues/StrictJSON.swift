internal import MarbleArrow

/// Checks JSON as PostgreSQL and its drivers do. DuckDB also accepts trailing commas, `NaN` and `Infinity`.
enum StrictJSON {
    /// It has no recursion, so any depth is valid.
    static func isValid(_ text: UnsafeRawBufferPointer) -> Bool {
        var tokens = JSONTokens(text)
        var closers: [Unicode.Scalar] = []
        func takeString() -> Bool {
            tokens.skipBlanks()
            return tokens.byte == UInt8(ascii: "\"")
                && (try? tokens.takeString(checkingEscapes: true)) != nil
        }
        while true {
            if closers.last == "}", !(takeString() && tokens.take(":")) { return false }
            if let closer: Unicode.Scalar = tokens.take("{") ? "}" : tokens.take("[") ? "]" : nil {
                if !tokens.take(closer) {
                    closers.append(closer)
                    continue
                }
            } else if tokens.byte == UInt8(ascii: "\"") {
                guard takeString() else { return false }
            } else if !(tokens.take(word: "true") || tokens.take(word: "false")
                || tokens.take(word: "null") || tokens.takeNumber())
            {
                return false
            }
            while let closer = closers.last, tokens.take(closer) { closers.removeLast() }
            guard !closers.isEmpty else { break }
            guard tokens.take(",") else { return false }
        }
        tokens.skipBlanks()
        return tokens.byte == nil
    }
}
