internal import Logging
internal import MarbleCluster
internal import MarbleDB
internal import MarbleEngine
internal import MarbleFlight
internal import MarbleSQLService
internal import NIOConcurrencyHelpers

/// The settings of a running node. It passes changes on to the node's components.
final class LiveSettings: Sendable {
    private let runningConfiguration: NIOLockedValueBox<NodeConfiguration>
    private let database: Database
    private let router: LeaderRouter
    private let sqlProcesses: SQLProcesses
    private let statements: RunningStatements
    private let logging: NodeLogging
    private let callLog: CallLog
    let account: MemoryAccount
    private let logger: Logger
    private let observers: NIOLockedValueBox<[@Sendable (NodeConfiguration) -> Void]> =
        NIOLockedValueBox([])

    init(
        _ running: NIOLockedValueBox<NodeConfiguration>, router: LeaderRouter,
        sqlProcesses: SQLProcesses,
        statements: RunningStatements, logging: NodeLogging, callLog: CallLog,
        account: MemoryAccount
    ) {
        self.account = account
        runningConfiguration = running
        database = router.node.database
        self.router = router
        self.sqlProcesses = sqlProcesses
        self.statements = statements
        self.logging = logging
        self.callLog = callLog
        logger = logging.logger(.node)
    }

    /// One setting, without the cost of `current`. It doesn't reflect changes of log levels.
    func read<Value: Sendable>(_ setting: (NodeConfiguration) -> Value) -> Value {
        runningConfiguration.withLockedValue { setting($0) }
    }

    /// The settings that the node goes by now.
    var current: NodeConfiguration {
        noting(runningConfiguration.withLockedValue { $0 })
    }

    /// Adds the levels of the log, which others change as well.
    private func noting(_ configuration: NodeConfiguration) -> NodeConfiguration {
        var configuration = configuration
        let (level, levels) = logging.levels
        if configuration.logLevel != level {
            configuration.logLevel = level
            configuration.changedSettings.insert(.logLevel)
        }
        if configuration.logLevels != levels {
            configuration.logLevels = levels
            configuration.changedSettings.insert(.logLevels)
        }
        return configuration
    }

    /// Calls `body` now and after each `change`, one call at a time.
    func observe(_ body: @escaping @Sendable (NodeConfiguration) -> Void) {
        runningConfiguration.withLockedValue { running in
            observers.withLockedValue { $0.append(body) }
            body(running)
        }
    }

    /// Changes settings, and has the node's parts go by them. Nothing changes if `body` throws.
    func change<Result>(
        _ body: (inout NodeConfiguration) throws -> Result
    ) throws -> Result {
        // Parts are told in the order of the changes.
        try runningConfiguration.withLockedValue { running in
            var configuration = noting(running)
            let result = try body(&configuration)
            running = configuration
            logging.setLevels(configuration.logLevel, ofComponents: configuration.logLevels)
            database.storage.setMemoryLimit(byteCount: configuration.memoryByteCountMax)
            account.setLimit(byteCount: database.storage.budget.accountByteCount)
            for observer in observers.withLockedValue({ $0 }) { observer(configuration) }
            database.storage.setReplayLimit(byteCount: configuration.replayByteCountMax)
            database.changes.setChangesLimit(byteCount: configuration.changesByteCountMax)
            database.drafting.setLimit(byteCount: configuration.transactionByteCountMax)
            database.drafting.shardRefreshByteCountMin = configuration.shardRefreshByteCountMin
            sqlProcesses.change(configuration.sql)
            statements.setTimeout(configuration.sql.timeout)
            try? router.raft().change(
                snapshotDistance: UInt64(configuration.snapshotDistance),
                leaderPriority: UInt64(configuration.leaderPriority),
                transferBytesPerSecond: configuration.transferBytesPerSecond)
            return result
        }
    }

    /// Reads the settings as a start would, and takes those that can change while the node runs.
    ///
    /// - Returns: the settings that a start would have, those that have changed, and those that need a restart.
    func reload() async throws -> (
        new: NodeConfiguration, changed: [NodeSetting], waiting: [NodeSetting]
    ) {
        guard let origin = router.configuration.origin else {
            throw FlightError(
                .failedPrecondition,
                "this node's settings come from the program that embeds it and can't be reloaded; change them individually"
            )
        }
        let new = try await NodeConfiguration.load(
            flags: origin.flags, environment: origin.environment, file: origin.filePath)
        let (changed, waiting) = try change { try $0.take(new) }
        return (new, changed, waiting)
    }

    /// Reloads the settings since the process was sent a signal, and logs what came of it.
    func reload(signal: String) async {
        do {
            let (_, changed, waiting) = try await reload()
            callLog.audit(.reloadSettings, signal: signal, error: nil)
            logger.notice(
                "settings reloaded",
                metadata: [
                    "changed": "\(changed.map(\.rawValue).joined(separator: ","))",
                    "need_restart": "\(waiting.map(\.rawValue).joined(separator: ","))",
                ])
        } catch {
            let message = FlightError(answering: error).message
            callLog.audit(.reloadSettings, signal: signal, error: message)
            logger.error(
                "failed to reload the settings; the previous settings remain in effect",
                metadata: ["error": "\(message)"])
        }
    }
}
