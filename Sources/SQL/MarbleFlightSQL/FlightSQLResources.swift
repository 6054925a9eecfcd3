package import MarbleFlight
package import MarbleSQLService
package import NIOCore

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

    /// The error for a call that is refused before its request is parsed.
    ///
    /// - Parameter body: the request, if it has arrived.
    package func status(
        of refusal: FlightError, beforeParsing body: ByteBuffer?, _ context: FlightCallContext
    ) -> FlightError {
        let caller = CallOrigin(context)
        let named: [String?] = [
            transactions.transaction(of: caller), transactions.driverTransaction(of: caller),
        ]
        let request = UnreadRequest(
            user: caller.user, address: context.remoteAddress, clients: caller.owners,
            transactions: named.compactMap { $0 }, body: body)
        return request.status(of: refusal, in: sql)
    }
}
