internal import MarbleDB

/// Where the SQL process gets the tables of one statement.
enum StatementSource: Sendable {
    /// The tables as they are now. Reads aren't recorded.
    case current
    /// The same without the shards on other nodes, for a statement that is only described.
    case definitions
    /// The snapshot of a scope, which records the reads.
    case scope(StatementScope)
    /// Some shards of one table in a pinned snapshot, for one endpoint of a query.
    case endpoint(ScanRequest)
    /// The tables of a materialized view's refresh.
    case refresh(DatabaseState)

    init(_ scope: StatementScope?) { self = scope.map { .scope($0) } ?? .current }
}
