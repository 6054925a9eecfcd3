internal import MarbleFlight
package import MarbleSQLService

/// What a node keeps between the calls of its Flight clients.
package final class FlightSQLResources: Sendable {
    let sql: SQLService
    let planner: any EndpointPlanner
    let transactions: ClientTransactions
    let sessions: ClientSessions
    let unreadMarks: UnreadMarks = UnreadMarks()
    let prepared: PreparedStatements
    let returnedRows: ReturnedRows = ReturnedRows()

    package init(_ sql: SQLService, planner: any EndpointPlanner) {
        (self.sql, self.planner) = (sql, planner)
        prepared = PreparedStatements(accountByteCount: sql.resources.account.limitByteCount)
        let holds = ConnectionHolds()
        transactions = ClientTransactions(sql.resources.transactions, holds: holds)
        sessions = ClientSessions(sql.resources.nameSessions, holds: holds)
    }
}
