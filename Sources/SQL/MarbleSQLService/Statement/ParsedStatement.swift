internal import MarbleDB
internal import MarbleFlight
internal import MarbleSQLProcess
internal import MarbleSQLSyntax

/// What a statement does, and the ways in which it may run without the SQL process.
final class ParsedStatement: Sendable {
    private enum Source {
        case text(String)
        /// The tree of a change of rows retains these tokens anyway, and a long text would be a further copy.
        case tokens(SQLResolvedText)
    }

    private let source: Source
    let names: StatementNames
    /// See `SQLResolvedText.isQualified`.
    let isQualified: Bool
    /// The version of the catalog in which the names were resolved; nil for that of a snapshot.
    let catalogVersion: Int?
    let change: StatementTree
    let kind: StatementKind
    /// False if it only describes or plans a query.
    let readsRows: Bool
    /// For an `EXPLAIN`, which counts as a query: its words, and what the explained statement does.
    let explained: (explanation: SQLExplanation, change: StatementTree)?
    /// Set if its first words rule it out.
    let refusal: SQLError?
    let pointQuery: SQLPointQuery?
    let countedTable: (table: String, column: String)?
    let tableQuery: SQLTableQuery?
    /// If set, `text` only describes the query.
    let backendCalls: BackendCalls?
    /// Whether it needs no read barrier, and so also runs on a node that lags or has no leader.
    let readsOnlyActivity: Bool

    /// With stored names.
    var text: String {
        switch source {
        case .text(let text): text
        case .tokens(let sql): sql.text
        }
    }

    init(_ sql: SQLResolvedText, change: StatementTree, names: StatementNames, catalogVersion: Int?)
    {
        let calls = change == .query ? BackendCalls(sql) : nil
        source = change.changesRows ? .tokens(sql) : .text(calls?.describedText ?? sql.text)
        isQualified = sql.isQualified
        backendCalls = sql.isDescription ? nil : calls
        readsOnlyActivity = change == .query && sql.readsOnlyActivity(with: calls)
        self.names = names
        self.catalogVersion = catalogVersion
        self.change = change
        kind = change == .query && sql.isShow ? .show : change.kind
        readsRows = !sql.isDescription
        explained = nil
        guard change == .query, names.views.isEmpty else {
            (refusal, pointQuery, countedTable, tableQuery) = (nil, nil, nil, nil)
            return
        }
        refusal = UnsupportedStatement.refusal(of: sql)
        (pointQuery, countedTable) = (SQLPointQuery(sql), SQLPointQuery.countedTable(sql))
        tableQuery = calls == nil ? SQLTableQuery(sql) : nil
    }

    /// - Parameter text: the `EXPLAIN` of the query that finds the statement's rows.
    init(text: String, explaining statement: ParsedStatement, by explanation: SQLExplanation) {
        (source, names, catalogVersion) = (.text(text), statement.names, statement.catalogVersion)
        isQualified = statement.isQualified
        readsRows = explanation.isAnalyzed
        backendCalls = nil
        readsOnlyActivity = false
        (refusal, pointQuery, countedTable, tableQuery) = (nil, nil, nil, nil)
        kind = .explain
        (change, explained) = (.query, (explanation, statement.change))
    }
}

extension StatementTree {
    /// The role that a caller needs, where nodes ask for credentials.
    var requiredRole: FlightRole {
        switch isReplacing ? .admin : kind.traits.role {
        case .reader: .reader
        case .writer: .writer
        case .admin: .admin
        }
    }

    var effect: StatementTraits.Effect { kind.traits.effect }

    /// Whether it creates a temporary table, view or type.
    var createsTemporary: Bool {
        switch self {
        case .create, .object(.createView): table.map(QualifiedName.isTemporary) ?? false
        case .object(.sequence(let change)):
            change.creates && QualifiedName.isTemporary(change.name)
        case .type(let change): !change.isDrop && QualifiedName.isTemporary(change.name)
        case .object, .drop, .alter, .index, .query, .rows, .truncate: false
        case .session, .setting, .configuration, .copy, .subscribe, .empty: false
        }
    }

    /// Whether it gives a session a temporary object, a default schema or a setting.
    var setsUpSession: Bool { effect == .changesSetting || createsTemporary }

    /// Whether it is a statement that changes rows, even if it finds none.
    var changesRows: Bool { effect == .changesRows }

    /// The table whose columns it defines by their types.
    var definedTable: String? {
        switch self {
        case .create(let creation): creation.query == nil ? creation.table : nil
        case .alter(let alteration): alteration.table
        case .object, .type, .drop, .index, .query, .rows, .truncate: nil
        case .session, .setting, .configuration, .copy, .subscribe, .empty: nil
        }
    }

    /// Whether it begins or ends a transaction.
    var controlsTransaction: Bool { effect == .beginsOrEnds }
}
