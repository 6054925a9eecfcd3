internal import MarbleQuery

/// Estimates the memory that a node needs for a statement's text, without storing its tokens.
package struct StatementFootprint: Sendable {
    /// The copies of the text that exist while a statement runs: as it was received, cut, rewritten and tokenized.
    private static let retainedCopyCount: Int = 4
    /// The same together with the requests to the SQL process.
    private static let copyCount: Int = 9
    /// What the readers may derive from a token outside a list of values, such as a reference to a table.
    private static let structureByteCount: Int = 256
    /// What a rewrite may need for a name or parameter in a list of values.
    private static let itemByteCount: Int = 96

    /// The highest use, during parsing or during a request to the SQL process.
    package let peakByteCount: Int
    /// What remains in use while the statement's rows are written.
    package let retainedByteCount: Int

    package init(_ sql: String) {
        let bytes = Array(sql.utf8)
        var lexer = SQLLexer(bytes, dialect: .statement)
        var lists = ValueLists()
        var tokenByteCount = 0
        var derivedByteCount = 0
        var mayReadStrings = false
        while let lexeme = lexer.next() {
            guard lexeme.kind != .comment else { continue }
            let first = Unicode.Scalar(bytes[lexeme.range.lowerBound])
            tokenByteCount += MemoryLayout<SQLTokens.Token>.stride
            if !lists.contains(lexeme, in: bytes) {
                derivedByteCount += Self.structureByteCount
                if lexeme.kind == .word {
                    let isSetting =
                        tokenByteCount == MemoryLayout<SQLTokens.Token>.stride
                        && bytes.spells("SET", in: lexeme.range)
                    if isSetting || Self.callsReader(lexeme.range, in: bytes) {
                        mayReadStrings = true
                    }
                } else if mayReadStrings {
                    derivedByteCount += Self.structureByteCount * (lexeme.range.count - 1)
                }
            } else if lexeme.kind == .quotedName || lexeme.kind == .dollar || first == "?"
                || lexeme.kind == .word
                    && !Self.constants.contains(where: { bytes.spells($0, in: lexeme.range) })
            {
                derivedByteCount += Self.itemByteCount
            }
        }
        retainedByteCount = Self.retainedCopyCount * bytes.count + tokenByteCount + derivedByteCount
        // A rewrite has the old and the new tokens at once.
        peakByteCount =
            retainedByteCount
            + max(
                bytes.count + tokenByteCount,
                (Self.copyCount - Self.retainedCopyCount) * bytes.count)
    }

    /// Whether a word calls a function whose string is tokenized too.
    private static func callsReader(_ word: Range<Int>, in bytes: [UInt8]) -> Bool {
        readingFunctions.contains { bytes.spells($0, in: word) }
            && bytes[word.upperBound...].first { $0 > 0x20 } == UInt8(ascii: "(")
    }

    private static let readingFunctions: [String] =
        ["QUERY"] + SQLResolvedText.tableArgumentFunctions.map { $0.uppercased() }
    private static let constants: [String] = ["NULL", "TRUE", "FALSE", "DEFAULT"]
}

/// Follows the rows of `VALUES`, and the lists after `IN` or in brackets, from whose tokens the readers derive almost nothing.
private struct ValueLists {
    /// The readers keep a state for each level of parentheses.
    private static let depthMax: Int = 64
    private static let wordsOfQueries: [String] = ["SELECT", "FROM", "JOIN", "WITH", "TABLE"]

    private var depth: Int = 0
    /// The depth of the current list's own parentheses.
    private var listDepth: Int?
    private var hasRows: Bool = false

    /// Takes the next token, and returns whether it is part of a list.
    mutating func contains(_ lexeme: SQLLexer.Lexeme, in bytes: [UInt8]) -> Bool {
        let first = Unicode.Scalar(bytes[lexeme.range.lowerBound])
        switch first {
        case "(", "[", "{":
            if first == "[", listDepth == nil { (listDepth, hasRows) = (depth, false) }
            depth += 1
        case ")", "]", "}":
            depth -= 1
            if depth < listDepth ?? 0 { listDepth = nil }
        case "," where hasRows: break
        default:
            if listDepth == depth { listDepth = nil }
            // A keyword may follow a number without a space.
            guard bytes[lexeme.range.upperBound - 1] >= UInt8(ascii: "A") else { break }
            if listDepth == nil {
                hasRows = bytes.spells("VALUES", in: lexeme.range)
                if hasRows || bytes.spells("IN", in: lexeme.range) { listDepth = depth }
            } else if Self.wordsOfQueries.contains(where: {
                bytes.spells($0, in: lexeme.range.suffix($0.utf8.count))
            }) {
                listDepth = nil
            }
        }
        return listDepth != nil && depth <= Self.depthMax
    }
}
