/// Reads `ORDER BY`, and the definitions of windows.
struct OrderReader {
    let cursor: Cursor
    let scope: Scope
    /// In a query's `ORDER BY`, a name or number can refer to one of these.
    var columns: [OutputColumn] = []

    private static let frameWords: Set<String> = Keywords.words(
        "rows range groups between and unbounded preceding following current row")

    private var conversions: Conversions { Conversions(cursor: cursor) }

    /// Reads the clause if it follows, and returns its expressions.
    @discardableResult
    func readOrder() throws -> [Operand] {
        guard cursor.take("order", "by") else { return [] }
        return try cursor.list {
            let key: Operand = try readKey()
            cursor.take("asc")
            // PostgreSQL sorts nulls as the largest values, and DuckDB always last.
            if cursor.take("desc"), cursor.key != "nulls", cursor.isWhole {
                cursor.draft.replace(cursor.position - 1, with: "DESC NULLS FIRST")
            }
            _ = cursor.take("nulls", "first") || cursor.take("nulls", "last")
            return key
        }
    }

    private func readKey() throws -> Operand {
        let start: Int = cursor.position
        if cursor.take("all") { return Operand(.other, start..<start + 1) }
        guard let column = try readColumn() else {
            let key: Operand = try ExpressionReader(cursor: cursor, scope: scope).read()
            return cursor.commit(try conversions.ordered(key))
        }
        var key = Operand(column.type, start..<cursor.position)
        guard column.type.is(.jsonb), cursor.isWhole else { return key }
        key.rewritten =
            column.sources.count == 1 ? cursor.enclosed(column.sources[0]) : column.name.quotedName
        return cursor.commit(try conversions.ordered(key))
    }

    /// Reads a name or number that is a whole item, and refers to a column of the result.
    func readColumn() throws -> OutputColumn? {
        let next: Tokens.Token = cursor.tokens[cursor.position + 1]
        guard next.kind != .operator, next.kind != .string,
            ![
                "(", "[", ".", "::", "is", "in", "not", "at", "and", "or", "like", "between",
                "collate",
            ]
            .contains(cursor.peek())
        else { return nil }
        if cursor.kind == .number, let number = Int(cursor.tokens.written(cursor.position)),
            columns.indices.contains(number - 1)
        {
            cursor.position += 1
            return columns[number - 1]
        }
        try cursor.spend(8 * columns.count)
        guard let name = cursor.tokens.name(cursor.position)?.lowercased(),
            cursor.kind == .quotedName || !Keywords.reserved.contains(name),
            let column = columns.first(where: { $0.name.lowercased() == name })
        else { return nil }
        _ = try cursor.name()
        return column
    }

    func readWindow() throws {
        try cursor.parenthesized {
            if !cursor.isAt("partition", "order", "rows", "range", "groups", ")") {
                _ = try cursor.name()
            }
            if cursor.take("partition", "by") {
                _ = try cursor.list {
                    cursor.commit(
                        try conversions.grouped(
                            ExpressionReader(cursor: cursor, scope: scope).read()))
                }
            }
            try readOrder()
            while cursor.isWhole, !cursor.isAtClose, cursor.key != "exclude" {
                if Self.frameWords.contains(cursor.key) {
                    cursor.position += 1
                } else {
                    _ = try ExpressionReader(cursor: cursor, scope: scope).read(.other)
                }
            }
            cursor.skip(to: [])
        }
    }
}
