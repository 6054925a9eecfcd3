/// Reads what follows the table in a `MERGE`, up to `RETURNING`.
struct MergeReader {
    private let statement: RowChangeReader
    private var tokens: SQLTokens { statement.tokens }

    init(_ statement: RowChangeReader) { self.statement = statement }

    /// A statement with `$1`, `$2`… for all its parameters, so that its parts can be repeated and reordered.
    static func numberingParameters(_ tokens: SQLTokens) -> SQLTokens {
        var (count, numbers): (Int, [[UInt8]: Int]) = (0, [:])
        let replacements = tokens.tokens.indices.compactMap { position -> SQLTokens.Replacement? in
            if tokens.isSymbol(position, "?") {
                count += 1
                return (position..<position + 1, " $\(count) ")
            }
            guard let name = tokens.parameter(position) else { return nil }
            let number: Int = UInt32(name).map { Int($0) } ?? numbers[name.sqlKey] ?? count + 1
            (count, numbers[name.sqlKey]) = (max(count, number), number)
            return (position..<position + 1, " $\(number) ")
        }
        return tokens.replacing(replacements)
    }

    /// - Parameter range: the tokens after `USING`.
    func read(_ range: Range<Int>) throws(SQLError) -> (SQLEdit.Source, [SQLEdit.Clause]) {
        let starts: [Int] = keywords("WHEN", in: range)
        guard let first = starts.first else {
            throw .syntax("expected WHEN MATCHED or WHEN NOT MATCHED in MERGE")
        }
        let source: SQLEdit.Source = try source(range.lowerBound..<first)
        var clauses: [SQLEdit.Clause] = []
        var closed: Set<SQLEdit.Match> = []
        for (start, end) in zip(starts, starts.dropFirst() + [range.upperBound]) {
            let clause: SQLEdit.Clause = try clause(start..<end)
            guard !closed.contains(clause.match) else {
                throw .syntax(
                    "a \(clause.match.rawValue) clause follows one without a condition, and is unreachable; remove it, or put it first"
                )
            }
            if clause.condition == nil { closed.insert(clause.match) }
            clauses.append(clause)
        }
        return (source, clauses)
    }

    /// The positions of a keyword outside all parentheses and `CASE` expressions.
    private func keywords(_ word: String, in range: Range<Int>) -> [Int] {
        var (found, caseDepth, next): ([Int], Int, Int) = ([], 0, range.lowerBound)
        while let position = tokens.first([word, "CASE", "END"], from: next),
            position < range.upperBound
        {
            if tokens.isWord(position, "CASE") { caseDepth += 1 }
            if tokens.isWord(position, "END") { caseDepth -= 1 }
            if tokens.isWord(position, word), caseDepth == 0 { found.append(position) }
            next = position + 1
        }
        return found
    }

    // MARK: The source

    private func source(_ range: Range<Int>) throws(SQLError) -> SQLEdit.Source {
        let join: Int? = (keywords("ON", in: range) + keywords("USING", in: range)).max()
        guard let join, join > range.lowerBound, join + 1 < range.upperBound,
            tokens.items(range.lowerBound..<join).count == 1, !tokens.isSymbol(join - 1, ",")
        else { throw .syntax("expected one source, and then ON or USING (columns), in MERGE") }
        let rest: Range<Int> = join + 1..<range.upperBound
        let isOn: Bool = tokens.isWord(join, "ON")
        guard isOn || tokens.isParenthesized(rest) else {
            throw .syntax("expected columns in parentheses after the second USING in MERGE")
        }
        let parameters: [Int] = (0..<join).compactMap {
            tokens.parameter($0).flatMap { Int($0) }
        }
        return SQLEdit.Source(
            text: tokens.text(range.lowerBound..<join), alias: alias(of: range.lowerBound..<join),
            join: isOn ? "ON \(try expression(rest).parenthesized)" : "USING \(tokens.text(rest))",
            parameterCount: parameters.max() ?? 0)
    }

    /// The name of a table, table function or subquery; nil for any other source.
    private func alias(of range: Range<Int>) -> String? {
        var (position, alias): (Int, String) = (range.lowerBound, "unnamed_subquery")
        func skipParentheses() {
            guard position < range.upperBound, tokens.isSymbol(position, "(") else { return }
            position = (tokens.closing(position) ?? position) + 1
        }
        func takeName() {
            guard position < range.upperBound, tokens.name(position) != nil else { return }
            alias = tokens.text(position..<position + 1)
            position += 1
        }
        if tokens.isSymbol(position, "(") {
            guard tokens.subqueries.contains(where: { $0.lowerBound == position + 1 }) else {
                return nil
            }
        } else {
            takeName()
            while tokens.isSymbol(position, ".") {
                position += 1
                takeName()
            }
        }
        skipParentheses()
        if tokens.isWord(position, "AS") { position += 1 }
        takeName()
        skipParentheses()
        return position == range.upperBound ? alias : nil
    }

    // MARK: Clauses

    private func clause(_ range: Range<Int>) throws(SQLError) -> SQLEdit.Clause {
        let heads: [(words: [String], match: SQLEdit.Match)] = [
            (["WHEN", "MATCHED"], .matched),
            (["WHEN", "NOT", "MATCHED", "BY", "SOURCE"], .targetOnly),
            (["WHEN", "NOT", "MATCHED", "BY", "TARGET"], .sourceOnly),
            (["WHEN", "NOT", "MATCHED"], .sourceOnly),
        ]
        guard
            let (words, match) = heads.first(where: { tokens.areWords(range.lowerBound, $0.words) }
            ),
            let then = keywords("THEN", in: range).first,
            case let next = range.lowerBound + words.count,
            next == then || tokens.isWord(next, "AND")
        else {
            throw .syntax(
                "expected WHEN [NOT] MATCHED, an optional AND and condition, and THEN in MERGE, but found \(tokens.text(range))"
            )
        }
        let action: SQLEdit.Action = try action(then + 1..<range.upperBound)
        guard match != .sourceOnly || !action.removesRow else {
            throw .syntax(
                "WHEN NOT MATCHED has no row to update or delete; use WHEN MATCHED or WHEN NOT MATCHED BY SOURCE"
            )
        }
        guard match != .targetOnly || action.values != .byName && action.values != .byPosition
        else {
            throw .syntax("WHEN NOT MATCHED BY SOURCE has no source row; specify the values")
        }
        return SQLEdit.Clause(
            match: match,
            condition: next == then ? nil : try expression(next + 1..<then).description,
            action: action)
    }

    /// The actions that consist of keywords only.
    private static let fixedActions: [String: SQLEdit.Action] = [
        "DELETE": .delete, "DO NOTHING": .nothing, "ERROR": .error(message: nil),
        "UPDATE": .update(.byPosition), "UPDATE SET *": .update(.byPosition),
        "UPDATE BY POSITION": .update(.byPosition), "UPDATE BY NAME": .update(.byName),
        "INSERT": .insert(.byPosition), "INSERT *": .insert(.byPosition),
        "INSERT BY POSITION": .insert(.byPosition), "INSERT BY POSITION *": .insert(.byPosition),
        "INSERT BY NAME": .insert(.byName), "INSERT BY NAME *": .insert(.byName),
        "INSERT DEFAULT VALUES": .insert(.listed(columns: [], expressions: [])),
    ]

    private func action(_ range: Range<Int>) throws(SQLError) -> SQLEdit.Action {
        let words = range.map { tokens.word($0) ?? tokens.text($0..<$0 + 1) }
        if let action = Self.fixedActions[words.joined(separator: " ")] { return action }
        let start: Int = range.lowerBound
        if range.count > 1, tokens.isWord(start, "ERROR") {
            return .error(message: try expression(start + 1..<range.upperBound).description)
        }
        if range.count > 2, tokens.areWords(start, ["UPDATE", "SET"]) {
            try statement.refuseSetExpressions(range, in: "SET")
            return .update(try statement.values(assignedIn: start + 2..<range.upperBound))
        }
        if range.count > 2, tokens.isWord(start, "INSERT"),
            let values = try inserted(start + 1..<range.upperBound)
        {
            return .insert(values)
        }
        throw .syntax(
            "expected UPDATE, INSERT, DELETE, DO NOTHING or ERROR after THEN in MERGE, but found \(tokens.text(range))"
        )
    }

    /// `(columns) VALUES (…)` or `VALUES (…)`; nil for anything else.
    private func inserted(_ range: Range<Int>) throws(SQLError) -> SQLEdit.Values? {
        guard let word = keywords("VALUES", in: range).first,
            tokens.isParenthesized(word + 1..<range.upperBound)
        else { return nil }
        var columns: [String]?
        if word > range.lowerBound {
            guard tokens.isParenthesized(range.lowerBound..<word) else { return nil }
            let items: [Range<Int>] = tokens.items(range.lowerBound + 1..<word - 1, depth: 1)
            columns = items.compactMap { $0.count == 1 ? tokens.name($0.lowerBound) : nil }
            guard columns?.count == items.count else { return nil }
        }
        var expressions: [SQLText?] = []
        for item in tokens.items(word + 2..<range.upperBound - 1, depth: 1) {
            expressions.append(tokens[item].isDefault ? nil : try expression(item))
        }
        return .listed(columns: columns, expressions: expressions)
    }

    private func expression(_ range: Range<Int>) throws(SQLError) -> SQLText {
        guard !range.isEmpty, !tokens.beginsQuery(range.lowerBound) else {
            throw .syntax(
                "expected an expression in MERGE after \(tokens.text(range.lowerBound - 1..<range.lowerBound))"
            )
        }
        try statement.refuseSetExpressions(range, in: "MERGE")
        return tokens[range]
    }
}
