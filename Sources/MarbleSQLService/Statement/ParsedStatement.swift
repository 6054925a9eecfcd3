internal import MarbleFlight
internal import MarbleSQL

/// What a statement does, and the ways in which it may run without the SQL process.
struct ParsedStatement: Sendable {
    let change: SQLChange
    private(set) var pointChange: SQLPointChange?
    private(set) var pointQuery: SQLPointQuery?
    private(set) var countedTable: (table: String, column: String)?

    init(_ sql: String, change: SQLChange) {
        self.change = change
        switch change {
        case .update, .delete: pointChange = SQLPointChange(sql)
        case .query:
            pointQuery = SQLPointQuery(sql)
            guard pointQuery == nil else { return }
            countedTable = SQLPointQuery.countedTable(sql)
        default: break
        }
    }
}

extension SQLChange {
    /// The role that a caller needs, where nodes ask for credentials.
    var requiredRole: FlightRole {
        switch self {
        case .query, .begin, .rollback: .reader
        case .insert, .update, .delete, .edit, .commit: .writer
        case .create(let creation): creation.isReplacing ? .admin : .writer
        case .truncate(_, let isDelete): isDelete ? .writer : .admin
        case .drop, .alter, .rename, .partition, .options: .admin
        }
    }

    /// Whether it begins or ends a transaction.
    var controlsTransaction: Bool { self == .begin || self == .commit || self == .rollback }
}
