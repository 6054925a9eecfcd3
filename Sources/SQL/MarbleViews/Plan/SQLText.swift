internal import MarbleQuery

/// A generated name that is unique in a plan, and needs no quotes.
typealias Column = String

extension String {
    static let columnPrefix: String = "marble_c"

    var quotedName: String { quoted(with: UInt8(ascii: "\"")) }
    var quotedText: String { quoted(with: UInt8(ascii: "'")) }

    /// Equal for two identifiers exactly if DuckDB treats them as one.
    var folded: [UInt8] { utf8.map { (0x41...0x5A).contains($0) ? $0 | 0x20 : $0 } }

    /// Whether an expression is nothing but a column.
    var isColumn: Bool {
        utf8.starts(with: Self.columnPrefix.utf8) && utf8.count > Self.columnPrefix.utf8.count
            && utf8.dropFirst(Self.columnPrefix.utf8.count).allSatisfy { $0 >= 0x30 && $0 <= 0x39 }
    }

    /// The columns that an expression reads.
    var columns: [Column] { isColumn ? [self] : references.map(\.column).distinct }

    /// An expression with others in place of some columns.
    func substituting(_ replacements: [Column: String]) -> String {
        guard !isColumn else { return replacements[self] ?? self }
        var bytes: [UInt8] = Array(utf8)
        for (column, range) in references.reversed() {
            guard let text = replacements[column] else { continue }
            bytes.replaceSubrange(range, with: (text.isColumn ? text : "(\(text))").utf8)
        }
        return String(decoding: bytes, as: UTF8.self)
    }

    /// The only word of an expression, apart from casts to one type around it.
    var castOperand: String? {
        var rest = words[...]
        let ending = rest.suffix(3)
        while rest.starts(with: ["CAST", "("]), ending.first == "AS", rest.suffix(3) == ending {
            rest = rest.dropFirst(2).dropLast(3)
        }
        return rest.count == 1 ? rest.first : nil
    }

    /// The column of an expression that adds a constant number of microseconds to it, as for the end of a window.
    var shiftedColumn: Column? {
        let words = operandWords
        guard words.count == 4, words[0].isColumn, words[1...2] == ["+", "to_microseconds"],
            Int64(words[3]) != nil
        else { return nil }
        return words[0]
    }

    /// For the start of a hopping window: the column with the last start of a row, and how much earlier the first one is.
    var hop: (last: Column, microseconds: Int64)? {
        let words = operandWords
        guard words.count == 10, words[0].isColumn,
            words[1...4] == ["-", "to_microseconds", "least", "abs"], words[6] == "*",
            words[8] == ","
        else { return nil }
        return Int64(words[9]).map { (words[0], $0) }
    }

    private var operandWords: [String] {
        words.filter { $0 != "(" && $0 != ")" }.map { $0.lowercased().filter { $0 != "\"" } }
    }

    /// The words of each term of a `conjunction`, without parentheses.
    var conjunctWords: [[String]] {
        var (terms, depth): ([[String]], Int) = ([], 0)
        for word in words {
            switch word {
            case "(":
                if depth == 0 { terms.append([]) }
                depth += 1
            case ")": depth -= 1
            case _ where depth > 0: terms[terms.count - 1].append(word)
            default: guard word == "AND" else { return [] }
            }
        }
        return terms
    }

    /// Whether an expression calls one of some functions, whose names are in lower case.
    func calls(anyOf functions: Set<String>) -> Bool {
        let words = words
        return zip(words, words.dropFirst()).contains { name, next in
            next == "(" && functions.contains(name.lowercased().filter { $0 != "\"" })
        }
    }

    /// Whether an expression of a plan can be the argument of `TRY`, which rejects volatile functions.
    var permitsTry: Bool { !calls(anyOf: ["error"]) }

    /// Whether a window function's frame counts rows, and so can separate peers.
    var hasRowsFrame: Bool {
        words.map { $0.uppercased() }.drop { $0 != "OVER" }.contains("ROWS")
    }

    /// The names, literals and symbols of an expression, as they are written.
    private var words: [String] {
        let bytes = Array(utf8)
        var lexer = SQLLexer(bytes, dialect: .statement)
        var words: [String] = []
        while let lexeme = lexer.next() {
            words.append(String(decoding: bytes[lexeme.range], as: UTF8.self))
        }
        return words
    }

    private var references: [(column: Column, range: Range<Int>)] {
        let bytes: [UInt8] = Array(utf8)
        var lexer: SQLLexer = SQLLexer(bytes, dialect: .statement)
        var found: [(column: Column, range: Range<Int>)] = []
        while let lexeme = lexer.next() {
            guard lexeme.kind == .word,
                case let word = String(decoding: bytes[lexeme.range], as: UTF8.self), word.isColumn
            else { continue }
            found.append((word, lexeme.range))
        }
        return found
    }
}

extension [String] {
    var list: String { joined(separator: ", ") }
    var conjunction: String { isEmpty ? "true" : map { "(\($0))" }.joined(separator: " AND ") }
    var disjunction: String { isEmpty ? "false" : map { "(\($0))" }.joined(separator: " OR ") }
    var unionAll: String {
        count == 1 ? self[0] : map { "(\($0))" }.joined(separator: " UNION ALL ")
    }

    /// The first of those with the same bytes.
    var distinct: [String] {
        var seen: Set<[UInt8]> = []
        return filter { seen.insert([UInt8]($0.utf8)).inserted }
    }

    /// A clause such as `GROUP BY`, which is omitted for an empty list.
    func clause(_ words: String) -> String { isEmpty ? "" : " \(words) \(list)" }
}

extension [Definition] {
    var byColumn: [Column: String] { Dictionary(map { ($0.column, $0.sql) }) { first, _ in first } }
}
