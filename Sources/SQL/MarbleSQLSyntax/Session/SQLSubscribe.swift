/// `SUBSCRIBE [TO] name [WITH (options)]`.
package struct SQLSubscribe: Sendable, Equatable {
    /// The parts of the name.
    package let table: [String]
    package let options: [SQLStreamOption]

    init(_ tokens: SQLTokens) throws(SQLError) {
        let cursor = DefinitionCursor(tokens, path: SQLSearchPath())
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
