/// `SUBSCRIBE [TO] name [WITH (options)]`.
package struct SQLSubscribe: Sendable {
    /// The parts of the name.
    package let table: [String]
    package let options: [SQLStreamOption]

    /// Nil for any other statement.
    package init?(_ sql: SQLText) throws(SQLError) {
        guard sql.whole.isWord(sql.range.lowerBound, "SUBSCRIBE") else { return nil }
        let cursor = DefinitionCursor(
            PostgresSpellings.replacingEscapes(in: sql.tokens), path: SQLSearchPath())
        guard !cursor.tokens.isUnbalanced else {
            throw .syntax("SUBSCRIBE has an unmatched quote or parenthesis")
        }
        cursor.position = 1
        _ = cursor.skip("TO")
        guard !cursor.isAtQuery else {
            throw .unsupported(
                "SUBSCRIBE to a query", "create a materialized view, and subscribe to its name")
        }
        table = try cursor.takeTableName()
        var reader = StreamOptionReader(cursor)
        let hasWith = cursor.skip("WITH")
        guard try reader.readList() || !hasWith else {
            throw .syntax("expected options in parentheses after WITH")
        }
        options = try reader.finish()
    }
}
