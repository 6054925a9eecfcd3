package import MarbleDB
internal import MarbleSQLProcess
internal import MarbleViews
internal import NIOConcurrencyHelpers

/// What a node keeps for its clients' SQL.
package final class SQLResources: Sendable {
    /// The service from which the SQL process reads.
    package let tables: SQLTables
    package let running: RunningStatements
    package let transactions: SQLTransactions
    package let nameSessions: NameSessions
    let statements = StatementCache<ParsedStatement>()
    let descriptions = StatementCache<StatementDescription>()
    let reboundViews: ReboundViews = ReboundViews()
    let functions: NIOLockedValueBox<FunctionCatalog?> = NIOLockedValueBox(nil)

    package init(
        _ database: Database, running: RunningStatements, nodeID: @escaping @Sendable () -> UInt64
    ) {
        self.running = running
        tables = SQLTables(database)
        transactions = SQLTransactions(database)
        nameSessions = NameSessions(nodeID: nodeID)
    }

    /// The oldest first.
    package var openTransactions: [TransactionSummary] { transactions.summaries }

    /// Returns false if no open transaction has the ID. One that is already committing isn't open.
    package func rollBackTransaction(id: UInt64) -> Bool { transactions.end(id: id) }

    /// Rolls back abandoned transactions, whose snapshots keep obsolete files. To be called regularly.
    package func endIdleTransactions() { transactions.endIdle(now: .now) }
}
