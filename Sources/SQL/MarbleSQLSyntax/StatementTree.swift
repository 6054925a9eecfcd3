/// The tree of a statement. Queries and expressions are opaque, so this is no full grammar.
package enum StatementTree: Sendable, Equatable {
    /// Reads only, or is for DuckDB to refuse.
    case query
    case rows(RowChange)
    /// All rows go, by `TRUNCATE`, or by a `DELETE` without `WHERE`.
    case truncate(table: String, isDelete: Bool)
    case create(SQLCreation)
    /// With `isCascading`, the foreign keys that refer to the table are dropped too.
    case drop(table: String, ifExists: Bool, isCascading: Bool = false)
    case alter(SQLAlteration)
    case index(SQLIndexChange)
    case object(SQLObjectChange)
    case type(SQLTypeChange)
    case session(SessionStatement)
    case setting(SQLSessionChange)
    // Only a connection with PostgreSQL's protocol has the remaining ones.
    case configuration(SQLSettingStatement)
    case copy(SQLCopy)
    case subscribe(SQLSubscribe)
    case empty

    /// A query is a `SELECT` here, whatever its first word is.
    package var kind: StatementKind {
        switch self {
        case .query, .empty: .select
        case .rows(.insert): .insert
        case .rows(.edit(let edit)):
            edit.isMerge ? .merge : edit.clauses.first?.action == .delete ? .delete : .update
        case .truncate(_, let isDelete): isDelete ? .delete : .truncate
        case .create(let creation): creation.query == nil ? .createTable : .createTableAs
        case .drop: .dropTable
        case .alter: .alterTable
        case .index(.create): .createIndex
        case .index(.drop): .dropIndex
        case .object(let change): change.kind
        case .type(let change): change.isDrop ? .dropType : .createType
        case .session(let statement): statement.kind
        case .setting: .set
        case .configuration(let statement): statement.kind
        case .copy(let copy): if case .intoTable = copy.transfer { .copyFrom } else { .copyTo }
        case .subscribe: .subscribe
        }
    }

    /// Whether it has `OR REPLACE`.
    package var isReplacing: Bool {
        switch self {
        case .create(let creation): creation.isReplacing
        case .object(let change): change.isReplacing
        case .type(let change): change.isReplacing
        case .query, .rows, .truncate, .drop, .alter, .index: false
        case .session, .setting, .configuration, .copy, .subscribe, .empty: false
        }
    }

    /// The table, view or type that changes; nil if the statement changes none.
    package var table: String? {
        switch self {
        case .query, .session, .setting, .configuration, .copy, .subscribe, .empty: nil
        case .alter(let alteration): alteration.table
        case .rows(let change): change.table
        case .truncate(let table, _), .drop(let table, _, _): table
        case .create(let creation): creation.table
        case .index(let change): change.table
        case .object(let change): change.view
        case .type(let change): change.name
        }
    }

    /// Whether it may make the materialized views that depend on `table` compute their rows again.
    package var rebuildsViews: Bool {
        switch self {
        case .truncate, .object(.createView(_, .replace)),
            .object(.createMaterializedView(_, .replace)), .object(.alterMaterializedView):
            true
        case .create(let creation): creation.ifExists == .replace
        case .alter(let alteration):
            switch alteration.action {
            case .retype, .partition, .addPrimaryKey, .addCheck, .dropConstraint: true
            default: false
            }
        default: false
        }
    }

    /// The list after `RETURNING`; nil without one.
    package var returning: SQLText? {
        if case .rows(let change) = self { change.returning } else { nil }
    }

    package var isBegin: Bool { if case .session(.begin) = self { true } else { false } }

    /// The temporary table that takes the rows.
    package static let target = "marble_target"

    /// Reads a statement that is not translated, because it has no expressions of its own; nil for any other statement.
    package init?(session sql: SQLText, dialect: SQLDialect, objects: some SQLOwnObjects)
        throws(SQLError)
    {
        guard let tree = try SessionReader(dialect: dialect, objects: objects).read(sql.tokens)
        else { return nil }
        self = tree
    }

    /// The same in DuckDB's dialect.
    package init?(session sql: SQLText) throws(SQLError) {
        try self.init(session: sql, dialect: .duckdb, objects: NoObjects())
    }

    /// Reads a statement in DuckDB's dialect.
    ///
    /// - Parameter path: resolves the names that `text` hasn't: those of DDL.
    package init(_ text: SQLResolvedText, path: SQLSearchPath) throws(SQLError) {
        let tokens: SQLTokens = text.tokens
        try Self.checkShape(tokens)
        try StreamingSyntax.check(tokens)
        if let tree = try StatementTree(session: SQLText(tokens)) {
            self = tree
            return
        }
        var start = 0
        if tokens.isWord(0, "WITH") {
            let words = ["SELECT", "INSERT", "UPDATE", "DELETE", "MERGE", "FROM", "VALUES"]
            start = tokens.first(words, from: 1) ?? 0
        }
        var rows = RowChangeReader(tokens, at: start)
        switch tokens.tokens.indices.contains(start) ? tokens.kind(start) : nil {
        case .word("INSERT"): self = .rows(.insert(try rows.insert()))
        case .word("UPDATE"): self = .rows(.edit(try rows.update()))
        case .word("DELETE"): self = try rows.delete()
        case .word("MERGE"):
            rows = RowChangeReader(MergeReader.numberingParameters(tokens), at: start)
            self = .rows(.edit(try rows.merge()))
        default:
            self =
                try DefinitionReader(WatermarkClause.replaced(in: tokens), path: path).read()
                ?? .query
        }
        // DuckDB reports this for a query. A change is cut into pieces, which could hide it.
        guard self == .query || !tokens.isUnbalanced else {
            throw .syntax("the statement has an unbalanced quote, comment or parenthesis")
        }
    }

    /// Refuses several statements in one text, several actions or objects in one statement, locks, and changes inside `WITH`.
    private static func checkShape(_ tokens: SQLTokens) throws(SQLError) {
        for position in tokens.tokens.indices {
            guard !tokens.isSymbol(position, ";") else {
                throw .syntax("the text has several statements; run them one by one")
            }
            try UnsupportedStatement.checkNoLock(at: position, in: tokens)
            guard tokens.isSymbol(position, "("), tokens.isWord(position - 1, "AS", "MATERIALIZED"),
                tokens.isWord(position + 1, "INSERT", "UPDATE", "DELETE", "MERGE")
            else { continue }
            throw .unsupported(
                "\(tokens.text(position + 1..<position + 2).uppercased()) inside WITH",
                "run it as a statement of its own, in a transaction if necessary")
        }
        guard tokens.isWord(0, "ALTER", "DROP"), !tokens.isUnbalanced,
            tokens.items(0..<tokens.tokens.count).count > 1
        else { return }
        if tokens.areWords(0, ["ALTER", "TABLE"]) {
            throw .unsupported(
                "ALTER TABLE with several actions",
                "a statement has one action, so run them as separate statements")
        }
        // The readers of the other kinds of objects name this reason themselves.
        if tokens.isWord(0, "DROP"), tokens.isWord(1, "VIEW", "MATERIALIZED", "SCHEMA", "INDEX") {
            throw .unsupported("DROP of several objects", "specify one object per statement")
        }
    }
}
