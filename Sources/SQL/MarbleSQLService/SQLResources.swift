package import MarbleDB
package import MarbleFlight
internal import MarbleSQLProcess
internal import MarbleViews
internal import NIOConcurrencyHelpers

/// What a node keeps for its clients' SQL.
package final class SQLResources: Sendable {
    /// The service from which the SQL process reads.
    package let tables: SQLTables
    package let account: MemoryAccount
    package let running: RunningStatements
    package let transactions: SQLTransactions
    package let nameSessions: NameSessions
    package let backends: Backends
    let statements = StatementCache<ParsedStatement>()
    let descriptions = StatementCache<StatementDescription>()
    /// For the callers with `hasExactResults`.
    let exactDescriptions = StatementCache<StatementDescription>()
    let lookups: StatementCache<PointLookup?> = StatementCache()
    let reboundViews: ReboundViews = ReboundViews()
    /// By the ID of a materialized view and one of its sources: the column lists by which it looks up rows.
    let viewLookups: BoundedCache<[String], [[String]]> = BoundedCache(costMax: 10_000)
    /// By the ID of a view's program, and by its tables.
    let viewChoices: BoundedCache<[String], ViewPlacer.Choices> = BoundedCache(costMax: 10_000)
    /// By `programID`: the programs of the views with renamed sources, as JSON.
    let renamedPrograms: BoundedCache<String, String> = BoundedCache(costMax: 16 << 20)
    let functions: NIOLockedValueBox<FunctionCatalog?> = NIOLockedValueBox(nil)

    package init(
        _ database: Database, account: MemoryAccount, running: RunningStatements,
        nodeID: @escaping @Sendable () -> UInt64
    ) {
        self.account = account
        self.running = running
        tables = SQLTables(database)
        transactions = SQLTransactions(database)
        nameSessions = NameSessions(nodeID: nodeID)
        backends = Backends(statements: running, transactions: transactions, nodeID: nodeID)
    }
}
