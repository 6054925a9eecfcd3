/// The only parser of `INSERT`, `UPDATE`, `DELETE` and `MERGE`. Their tables must have stored names.
struct RowChangeReader {
    private typealias Target = (
        table: String, alias: String, text: String, returning: SQLText?, end: Int
    )

    let tokens: SQLTokens
    /// The position of the statement's keyword, after its `WITH`.
    private let start: Int
    private var position: Int
    /// Where the unread part of the statement ends.
    private var end: Int

    init(_ tokens: SQLTokens, at start: Int) {
        (self.tokens, self.start, position, end) = (tokens, start, start + 1, tokens.tokens.count)
    }

    private var prefix: String { start > 0 ? tokens.text(0..<start) + " " : "" }

    private mutating func skip(_ words: String...) -> Bool { tokens.skip(words, at: &position) }

    private mutating func name() throws(SQLError) -> String {
        try SQLSearchPath().existing(tokens.takeTableName(at: &position))
    }

    /// Clauses that only queries have. A change is run as a query, where they would silently take effect.
    private static let queryClauses = [
        "GROUP", "HAVING", "WINDOW", "QUALIFY", "ORDER", "LIMIT", "OFFSET", "FETCH", "FOR", "UNION",
        "INTERSECT", "EXCEPT", "SELECT",
    ]

    /// Refuses query clauses in the rest of the statement.
    private func refuseQueryClauses(in statement: String) throws(SQLError) {
        let sample = (position..<end).first {
            tokens.tokens[$0].depth == 0 && tokens.areWords($0, ["USING", "SAMPLE"])
                && tokens.first(["WHERE"], from: position) ?? end < $0
        }
        guard let clause = tokens.first(Self.queryClauses, from: position) ?? sample, clause < end
        else { return }
        throw .unsupported(
            "\(statement) with \(tokens.text(clause..<clause + 1).uppercased())",
            "select the rows with WHERE, using a subquery if necessary")
    }

    /// Refuses expressions that are only valid in a select list, and that depend on or multiply other rows.
    func refuseSetExpressions(_ range: Range<Int>, in clause: String) throws(SQLError) {
        func isRefused(_ position: Int) -> Bool {
            tokens.isWord(position, "OVER") && tokens.isSymbol(position - 1, ")")
                || tokens.isWord(position, "UNNEST", "UNLIST") && tokens.isSymbol(position + 1, "(")
        }
        let candidates = range.filter(isRefused)
        guard !candidates.isEmpty else { return }
        let subqueries = tokens.subqueries
        for position in candidates where !subqueries.contains(where: { $0.contains(position) }) {
            throw .unsupported(
                "\(tokens.isWord(position, "OVER") ? "a window function" : "UNNEST") in \(clause)",
                "compute the value in a subquery")
        }
    }

    /// Takes the statement's end from `RETURNING` on, and returns what it wants of the rows.
    private mutating func takeReturning() throws(SQLError) -> SQLText? {
        guard let start = tokens.first(["RETURNING"], from: position) else { return nil }
        guard start + 1 < end,
            tokens.first(Self.queryClauses + ["FROM", "WHERE"], from: start) == nil
        else { throw .syntax("RETURNING takes a list of expressions, and ends the statement") }
        try refuseSetExpressions(start..<end, in: "RETURNING")
        defer { end = start }
        return tokens[start + 1..<end]
    }

    // MARK: Statements

    mutating func insert() throws(SQLError) -> SQLInsert {
        let isReplacing = skip("OR", "REPLACE")
        var isIgnoring = !isReplacing && skip("OR", "IGNORE")
        guard skip("INTO") else {
            throw .syntax("expected INTO and a table name after INSERT")
        }
        let table = try name()
        let alias = try tokens.isWord(position, "AS") ? alias() : nil
        guard !isReplacing || !tokens.areWords(position, ["BY", "NAME"]) else {
            throw .unsupported(
                "INSERT OR REPLACE … BY NAME",
                "name the columns in parentheses after the table name")
        }
        let returning = try takeReturning()
        var conflict: SQLConflictClause?
        let conflictStart = (position..<end).first {
            tokens.isWord($0, "ON") && tokens.isWord($0 + 1, "CONFLICT")
                && tokens.tokens[$0].depth == 0
        }
        if let conflictStart {
            guard !isReplacing, !isIgnoring else {
                throw .syntax("OR REPLACE and OR IGNORE can't be combined with ON CONFLICT")
            }
            conflict = try SQLConflictClause(tokens, conflictStart..<end)
            if let set = tokens.first(["SET"], from: conflictStart), set < end {
                let valuesEnd = tokens.first(["WHERE"], from: set) ?? end
                conflict?.hasCondition = valuesEnd < end
                for item in tokens.items(set + 1..<min(valuesEnd, end)) {
                    for (column, value) in try assignments(item) {
                        if isExcluded(column, value) {
                            conflict?.copiedColumns.append(column)
                        } else {
                            conflict?.computedColumns.append(column)
                        }
                    }
                }
            }
            isIgnoring = tokens.isWord(end - 2, "DO") && tokens.isWord(end - 1, "NOTHING")
            end = conflictStart
        }
        let isByName = skip("BY", "NAME")
        if !isByName { _ = skip("BY", "POSITION") }
        let columns = try takeColumns()
        let overrides = skip("OVERRIDING", "SYSTEM", "VALUE")
        guard position < end else { throw .syntax("expected VALUES or a query in INSERT") }
        return SQLInsert(
            prefix: prefix, table: table, alias: alias, columns: columns, isByName: isByName,
            overridesIdentity: overrides, source: tokens[position..<end],
            values: start == 0 && !isByName ? SQLLiteralRows(tokens[position..<end]) : nil,
            isReplacing: isReplacing,
            isIgnoring: isIgnoring, conflict: conflict, returning: returning)
    }

    mutating func update() throws(SQLError) -> SQLEdit {
        let target = try takeTarget(before: ["SET"])
        guard skip("SET") else { throw .syntax("expected SET after the table name in UPDATE") }
        try refuseQueryClauses(in: "UPDATE")
        let valuesEnd = tokens.first(["FROM", "WHERE"], from: position) ?? end
        try refuseSetExpressions(position..<valuesEnd, in: "SET")
        let clause = SQLEdit.Clause(action: .update(try values(assignedIn: position..<valuesEnd)))
        return edit(of: target, try filter(from: valuesEnd), [clause])
    }

    mutating func delete() throws(SQLError) -> StatementTree {
        guard skip("FROM") else { throw .syntax("expected FROM and a table name after DELETE") }
        if start == 0, tokens.dottedName(at: position)?.end == end {
            return .truncate(table: try name(), isDelete: true)
        }
        let target = try takeTarget(before: ["WHERE", "USING"] + Self.queryClauses)
        try refuseQueryClauses(in: "DELETE")
        guard position == end || tokens.isWord(position, "WHERE", "USING") else {
            throw .syntax(
                "expected USING or WHERE in DELETE at \(tokens.text(position..<position + 1))")
        }
        return .rows(
            .edit(edit(of: target, try filter(from: position), [SQLEdit.Clause(action: .delete)])))
    }

    /// Its parameters must have numbers.
    mutating func merge() throws(SQLError) -> SQLEdit {
        guard skip("INTO") else { throw .syntax("expected INTO and a table name after MERGE") }
        let target = try takeTarget(before: ["USING"])
        guard skip("USING") else {
            throw .syntax("expected USING and a source after the table name in MERGE")
        }
        if let clause = tokens.first(Self.queryClauses + ["FROM", "WHERE"], from: position),
            clause < end
        {
            throw .unsupported(
                "MERGE with \(tokens.text(clause..<clause + 1).uppercased())",
                "use a subquery as the source, or add a condition to WHEN with AND")
        }
        let (rows, clauses) = try MergeReader(self).read(position..<end)
        return edit(of: target, .merge(rows), clauses)
    }

    // MARK: Parts

    /// Takes the changed table with its alias, and `RETURNING`.
    private mutating func takeTarget(before words: [String]) throws(SQLError) -> Target {
        let nameStart = position
        let (table, returning) = try (name(), takeReturning())
        let alias = try alias(before: words) ?? table.sqlName
        // A common table expression with the table's name must not hide it.
        let mayBeHidden = (0..<start).contains {
            tokens.tokens[$0].depth == 0 && tokens.name($0)?.sqlKey == table.sqlKey
        }
        let text =
            mayBeHidden
            ? "temp.main.\(table.sqlName) AS \(alias)" : tokens.text(nameStart..<position)
        return (table, alias, text, returning, position)
    }

    private func edit(
        of target: Target, _ selection: SQLEdit.Selection, _ clauses: [SQLEdit.Clause]
    ) -> SQLEdit {
        SQLEdit(
            table: target.table, alias: target.alias, target: target.text, prefix: prefix,
            selection: selection,
            clauses: clauses, returning: target.returning, body: tokens[target.end..<end])
    }

    /// The rest of an `UPDATE` or `DELETE`, from its `FROM`, `USING` or `WHERE` on.
    private func filter(from start: Int) throws(SQLError) -> SQLEdit.Selection {
        func clause(_ range: Range<Int>) throws(SQLError) -> SQLText? {
            guard range.count != 1 else {
                throw .syntax("the \(tokens.text(range).uppercased()) clause is empty")
            }
            return range.isEmpty ? nil : tokens[range.dropFirst()]
        }
        let condition = tokens.first(["WHERE"], from: start) ?? end
        return try .filter(joined: clause(start..<condition), condition: clause(condition..<end))
    }

    /// Steps over another name for the table, with `AS` or without, and returns it as it is written.
    private mutating func alias(before words: [String] = []) throws(SQLError) -> String? {
        let isExpected = skip("AS")
        guard position < end, tokens.name(position) != nil,
            !words.contains(where: { tokens.isWord(position, $0) })
        else {
            guard isExpected else { return nil }
            throw .syntax("expected an alias after AS")
        }
        position += 1
        return tokens.text(position - 1..<position)
    }

    /// Steps over the column list of an `INSERT`; nil if there is none.
    private mutating func takeColumns() throws(SQLError) -> [String]? {
        guard tokens.isSymbol(position, "("), !tokens.isSymbol(position + 1, "("),
            !tokens.beginsQuery(position + 1), let close = tokens.closing(position), close < end
        else { return nil }
        let columns: [String] = try tokens.names(between: position, and: close) {
            SQLError.syntax("expected a column name in INSERT, but found \($0)")
        }
        position = close + 1
        return columns
    }

    private typealias Assignment = (column: String, value: Range<Int>)

    /// What follows `SET`.
    func values(assignedIn range: Range<Int>) throws(SQLError) -> SQLEdit.Values {
        var all: [Assignment] = []
        for item in tokens.items(range) { all += try assignments(item) }
        return .listed(
            columns: all.map(\.column),
            expressions: all.map { tokens[$1].isDefault ? nil : tokens[$1] })
    }

    /// `a = 1`, `(a, b) = (1, 2)`, or `(a, b) = 1` for the same value in each column.
    private func assignments(_ item: Range<Int>) throws(SQLError) -> [Assignment] {
        let unreadable = SQLError.syntax(
            "expected a column, = and a value in SET, but found \(tokens.text(item))")
        guard let equals = item.first(where: { isSymbol("=", at: $0) }), equals > item.lowerBound,
            equals + 1 < item.upperBound
        else { throw unreadable }
        let names: Range<Int> = item.lowerBound..<equals
        var values: Range<Int> = equals + 1..<item.upperBound
        guard isSymbol("(", at: names.lowerBound) else {
            guard isName(names) else { throw unreadable }
            return [assignment(names.lowerBound, values)]
        }
        guard tokens.closing(names.lowerBound) == names.upperBound - 1, names.count > 2 else {
            throw unreadable
        }
        let columns = tokens.items(names.lowerBound + 1..<names.upperBound - 1, depth: 1)
        guard columns.allSatisfy(isName) else { throw unreadable }
        let open: Int = values.lowerBound + (tokens.isWord(values.lowerBound, "ROW") ? 1 : 0)
        guard tokens.isSymbol(open, "("), tokens.closing(open) == values.upperBound - 1 else {
            // A repeated `?` would be another parameter.
            guard !values.contains(where: { tokens.isSymbol($0, "?") }) else { throw unreadable }
            return columns.map { assignment($0.lowerBound, values) }
        }
        values = open..<values.upperBound
        guard !tokens.beginsQuery(values.lowerBound + 1) else {
            throw .unsupported(
                "SET of a column list from a subquery", "assign each column separately")
        }
        let parts = tokens.items(values.lowerBound + 1..<values.upperBound - 1, depth: 1)
        guard parts.count == columns.count,
            parts.allSatisfy({ !$0.isEmpty })
        else { throw unreadable }
        return zip(columns, parts).map { assignment($0.lowerBound, $1) }
    }

    private func isName(_ range: Range<Int>) -> Bool {
        range.count == 1 && tokens.name(range.lowerBound) != nil
            && Int(tokens.text(range).prefix(1)) == nil
    }

    private func isSymbol(_ symbol: Character, at position: Int) -> Bool {
        tokens.isSymbol(position, symbol) && tokens.tokens[position].depth == 0
    }

    private func assignment(_ column: Int, _ value: Range<Int>) -> Assignment {
        (tokens.name(column) ?? tokens.text(column..<column + 1), value)
    }

    /// Whether a value is `excluded.` and the column.
    private func isExcluded(_ column: String, _ value: Range<Int>) -> Bool {
        value.count == 3 && tokens.name(value.lowerBound)?.sqlKey == "excluded".sqlKey
            && tokens.isSymbol(value.lowerBound + 1, ".")
            && tokens.name(value.lowerBound + 2)?.sqlKey == column.sqlKey
    }
}
