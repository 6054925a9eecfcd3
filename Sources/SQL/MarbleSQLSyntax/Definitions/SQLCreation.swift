/// A `CREATE TABLE`.
package struct SQLCreation: Sendable, Equatable {
    package let table: String
    package let ifExists: SQLObjectChange.IfExists
    /// The parts after the name that DuckDB interprets: all but the partition key, the options and the declarations.
    package let definition: [SQLText]
    /// The query after `AS`, without `WITH [NO] DATA`.
    package private(set) var query: SQLText?
    /// Nil for an ordinary table.
    package let partitionKey: SQLPartitionKey?
    package let options: [SQLTableOption]
    /// The names of its `CHECK` and `UNIQUE` constraints in order, which DuckDB discards; empty for one without a name.
    package let checkNames: [String]
    package let uniqueNames: [String]
    package let primaryKeyName: String
    package private(set) var declarations: SQLDeclarations = SQLDeclarations()

    package var isReplacing: Bool { ifExists == .replace }

    /// Reads what follows `TABLE`.
    init(_ input: DefinitionCursor, isTemporary: Bool) throws(SQLError) {
        ifExists = try input.takeIfExists()
        let parts = try input.takeTableName()
        table = try input.path.created(parts, isTemporary: isTemporary)
        let start = input.position
        if !input.tokens.isUnbalanced, let list = input.takeGroup() {
            declarations = try SQLDeclarations(
                removingFrom: input.tokens.items(list, depth: 1),
                by: ForeignKeyReader(input: input, table: table, createdAs: parts))
            input.position = start
        }
        let clauses = ColumnClauses(tokens: input.tokens)
        if let list = input.takeGroup() { try clauses.check(list, depth: 1) }
        let columns = start..<input.position
        checkNames = clauses.names(of: "CHECK", in: columns)
        uniqueNames = clauses.names(of: "UNIQUE", in: columns)
        primaryKeyName = clauses.names(of: "PRIMARY", in: columns).first ?? ""
        (partitionKey, options) = try TableClauses(input: input).take(SQLTableOption.names)
        definition = (clauses.unqualified(columns, table: table) + [input.rest]).filter {
            !$0.range.isEmpty
        }
        if input.skip("AS") {
            query = try readQuery(input)
        } else {
            try input.expectEnd(
                of: "CREATE TABLE",
                "specify column definitions or AS and a query, and optionally PARTITIONED BY (…)")
        }
    }

    private func readQuery(_ input: DefinitionCursor) throws(SQLError) -> SQLText {
        let tokens = input.tokens
        let clause = tokens.first(
            ["COLLATE", "FROM", "WHERE", "GROUP", "ORDER"], from: input.position)
        // A collation in the select list would become that of a column.
        if let clause { try ColumnClauses(tokens: tokens).check(clause..<clause + 1, depth: 0) }
        guard declarations.isEmpty else {
            throw .syntax("CREATE TABLE … AS takes only the names of columns")
        }
        for position in input.rest.range
        where tokens.tokens[position].depth == 0
            && tokens.areWords(position, ["PARTITIONED", "BY"])
        {
            throw .syntax("PARTITIONED BY follows the query; move it before AS")
        }
        if case .columns? = partitionKey {
            throw SQLError(
                .invalid,
                "CREATE TABLE … AS creates a table without a primary key, which can't be partitioned by columns; use PARTITIONED BY (*), or create the table with a PRIMARY KEY and fill it with INSERT … SELECT"
            )
        }
        return input.rest(before: "WITH", "DATA") ?? input.rest(before: "WITH", "NO", "DATA")
            ?? input.rest
    }
}

/// The partition key that a `CREATE TABLE` or `ALTER TABLE` specifies.
package enum SQLPartitionKey: Sendable, Equatable {
    /// `*`, for a table without a primary key.
    case keyless
    /// Column names as the statement spells them, without quotes.
    case columns([String])
}
