/// PostgreSQL's `COPY` between the client and a table or query.
package struct SQLCopy: Sendable, Equatable {
    /// A table has the parts of its name, and no columns if the statement lists none.
    package enum Transfer: Sendable, Equatable {
        case intoTable([String], columns: [String])
        case fromTable([String], columns: [String])
        case fromQuery(String)
        case fromSubscription(SQLSubscribe)
    }

    package internal(set) var transfer: Transfer
    /// Those of the old syntax have the names of the new one.
    package let options: [SQLStreamOption]

    init(_ tokens: SQLTokens) throws(SQLError) {
        let cursor = DefinitionCursor(tokens, path: SQLSearchPath())
        guard !cursor.tokens.isUnbalanced else {
            throw .syntax("COPY has an unmatched quote or parenthesis")
        }
        cursor.position = 1
        var reader = StreamOptionReader(cursor)
        if cursor.skip("BINARY") { try reader.add("format", .text("binary")) }
        transfer = try Self.takeTransfer(cursor)
        guard !cursor.isAtEnd else { throw .syntax("expected STDIN or STDOUT") }
        guard cursor.skip("STDIN") || cursor.skip("STDOUT") else {
            throw .unsupported(
                "COPY with a file or program on the server",
                "use STDIN or STDOUT, as psql's \\copy does")
        }
        if cursor.skip("USING", "DELIMITERS") || cursor.skip("DELIMITERS") {
            try reader.add("delimiter", reader.takeValue())
        }
        _ = cursor.skip("WITH")
        if try !reader.readList() {
            while let (name, value) = try Self.takeOldOption(reader) { try reader.add(name, value) }
        }
        guard !cursor.isAt("WHERE") else {
            throw .unsupported(
                "COPY with WHERE", "copy into a temporary table, and use INSERT … SELECT")
        }
        options = try reader.finish()
    }

    private static func takeTransfer(_ cursor: DefinitionCursor) throws(SQLError) -> Transfer {
        if let query = cursor.takeGroup() {
            guard !query.isEmpty, cursor.skip("TO") else {
                throw .syntax("expected COPY (query) TO STDOUT")
            }
            return .fromQuery(cursor.tokens.text(query))
        }
        let table = try cursor.takeTableName()
        let columns = try cursor.takeNames { "expected a column name at \($0)" }
        if cursor.skip("FROM") { return .intoTable(table, columns: columns) }
        guard cursor.skip("TO") else { throw .syntax("expected FROM STDIN or TO STDOUT") }
        return .fromTable(table, columns: columns)
    }

    private static func takeOldOption(_ reader: StreamOptionReader) throws(SQLError)
        -> (String, SQLStreamOption.Value)?
    {
        let cursor = reader.cursor
        if cursor.skip("FORCE", "QUOTE") { return ("force_quote", try reader.takeColumns()) }
        if cursor.skip("FORCE", "NULL") { return ("force_null", try reader.takeColumns()) }
        if cursor.skip("FORCE", "NOT", "NULL") {
            return ("force_not_null", try reader.takeColumns())
        }
        guard let word = cursor.tokens.word(cursor.position)?.lowercased() else { return nil }
        if cursor.skip("BINARY") || cursor.skip("CSV") { return ("format", .text(word)) }
        if cursor.skip("HEADER") || cursor.skip("FREEZE") { return (word, .omitted) }
        guard cursor.isAt("DELIMITER", "NULL", "QUOTE", "ESCAPE", "ENCODING") else { return nil }
        cursor.position += 1
        _ = cursor.skip("AS")
        return (word, try reader.takeValue())
    }
}
