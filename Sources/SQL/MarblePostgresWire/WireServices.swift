package import Logging
package import MarbleSQLService

/// What a node provides to the sessions of PostgreSQL's clients.
package struct WireServices: Sendable {
    package typealias StatementLog = @Sendable (_ sql: String, any SQLCaller, Duration) -> Void

    let sql: SQLService
    let changes: any ChangeSource
    let activity: SessionActivity
    /// The database names whose connections begin in the dialect `postgresql`; `*` stands for all.
    let dialectDatabases: [String]
    let connectionsMax: @Sendable () -> Int?
    let logger: Logger
    /// Receives each statement that has ended, other than a subscription. `SQLSession` writes the audit log itself.
    let logIfSlow: StatementLog

    package init(
        sql: SQLService, changes: any ChangeSource, dialectDatabases: [String], logger: Logger,
        connectionsMax: @escaping @Sendable () -> Int?, logIfSlow: @escaping StatementLog
    ) {
        self.sql = sql
        self.changes = changes
        activity = SessionActivity()
        self.connectionsMax = connectionsMax
        self.dialectDatabases = dialectDatabases
        self.logger = logger
        self.logIfSlow = logIfSlow
    }
}
