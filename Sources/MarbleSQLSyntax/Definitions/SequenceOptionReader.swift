internal import MarbleQuery

/// Reads the options that sequences and identity columns share.
struct SequenceOptionReader {
    let tokens: SQLTokens
    var position: Int
    /// Whether the options that were read include `AS BIGINT`.
    var declaresBigint: Bool = false

    mutating func skip(_ words: String...) -> Bool { tokens.skip(words, at: &position) }

    /// `GENERATED … AS IDENTITY` and its options; nil for anything else.
    mutating func identity() throws(SQLError) -> ColumnIdentity? {
        let always: Bool = skip("GENERATED", "ALWAYS", "AS", "IDENTITY")
        guard always || skip("GENERATED", "BY", "DEFAULT", "AS", "IDENTITY") else { return nil }
        guard tokens.isSymbol(position, "("), let close = tokens.closing(position) else {
            return ColumnIdentity(SequenceDefinition(), always: always)
        }
        position += 1
        defer { position = close + 1 }
        var column: ColumnIdentity = ColumnIdentity(try options(until: close), always: always)
        column.declaresBigint = declaresBigint
        return column
    }

    mutating func options(until end: Int) throws(SQLError) -> SequenceDefinition {
        var (sequence, seen): (SequenceDefinition, Set<String>) = (SequenceDefinition(), [])
        while position < end {
            let option: String =
                tokens.name(position + (tokens.isWord(position, "NO") ? 1 : 0))?.uppercased() ?? ""
            guard seen.insert(option).inserted else {
                throw .syntax("the option \(option) is repeated; specify it once")
            }
            if skip("START", "WITH") || skip("START") {
                sequence.start = try integer()
            } else if skip("INCREMENT", "BY") || skip("INCREMENT") {
                sequence.increment = try integer()
            } else if skip("MINVALUE") {
                sequence.minimum = try integer()
            } else if skip("MAXVALUE") {
                sequence.maximum = try integer()
            } else if skip("CACHE") {
                sequence.cache = try integer()
            } else if skip("CYCLE") {
                sequence.cycles = true
            } else if skip("AS", "BIGINT") {
                declaresBigint = true
            } else if !skip("NO", "MINVALUE"), !skip("NO", "MAXVALUE"), !skip("NO", "CYCLE") {
                throw .unsupported(
                    "a sequence with \(tokens.text(position..<end))",
                    "the options are START, INCREMENT, MINVALUE, MAXVALUE, CYCLE and CACHE")
            }
        }
        return sequence
    }

    /// What follows `RESTART`.
    mutating func restartValue() throws(SQLError) -> Int64? {
        skip("WITH") || position < tokens.tokens.count ? try integer() : nil
    }

    private mutating func integer() throws(SQLError) -> Int64 {
        let sign: String =
            tokens.isSymbol(position, "-") ? "-" : tokens.isSymbol(position, "+") ? "+" : ""
        guard let digits = tokens.name(position + sign.count),
            let value = Int64(sign + digits.filter { $0 != "_" })
        else {
            throw .syntax("expected a 64-bit integer after \(tokens.text(position - 1..<position))")
        }
        position += sign.count + 1
        return value
    }
}
