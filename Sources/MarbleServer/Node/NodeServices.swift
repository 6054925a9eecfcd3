internal import Logging
internal import MarbleDB
internal import MarbleFlight
internal import MarbleMetrics
internal import MarbleSQL
internal import MarbleSQLService
internal import NIOCore

/// Creates and connects the components that serve a node's clients. Each depends only on those created before it.
final class NodeServices: Sendable {
    let callLog: CallLog
    let router: LeaderRouter
    let writes: WriteService
    let settings: LiveSettings
    let readiness: NodeReadiness
    let resources: NodeResources
    let backups: BackupMonitor
    let upkeep: TableUpkeep
    let admin: AdminService
    let pins: FlightPins
    let commits: CommitRouter
    let flightSQL: FlightSQLService
    let reads: ReadService
    let shardReads: ShardReadService
    private let sqlProcess: SQLProcess
    private let temporaryUpkeep: Task<Void, Never>

    init(
        configuration: NodeConfiguration, database: Database,
        peerConfiguration: FlightClientConfiguration, metrics: MetricsRegistry,
        logging: NodeLogging, eventLoopGroup: any EventLoopGroup
    ) {
        let logger = logging.logger(.node)
        callLog = CallLog(logging)
        let clients = LeaderClients(
            peerConfiguration, group: eventLoopGroup,
            messageByteCountMax: configuration.messageByteCountMax,
            electionTimeout: configuration.electionTimeout, metrics: metrics,
            logger: logging.logger(.flightClient))
        router = LeaderRouter(configuration: configuration, clients: clients)
        let barrier = ReadBarrier(router)
        let sqlMetrics = SQLMetrics(factory: metrics)
        let statements = RunningStatements(timeout: configuration.sql.timeout) {
            sqlMetrics.record($0, $1)
        }
        let sql = SQLResources(database, running: statements) { [weak router] in router?.nodeID ?? 0
        }
        sqlProcess = SQLProcess(
            configuration.sql, dataDirectory: configuration.dataDirectory, tables: sql.tables,
            logger: logger)

        writes = WriteService(
            database, router: router, barrier: barrier,
            expressions: SQLExpressionEngine(tables: sql.tables, process: sqlProcess),
            logger: logger)
        let clusterReads = ClusterReads(database: database, router: router, barrier: barrier)
        let tableReads = TableReads(clusterReads)
        shardReads = ShardReadService(clusterReads, tables: tableReads)

        settings = LiveSettings(
            database, router: router, sqlProcess: sqlProcess, statements: statements,
            logging: logging, callLog: callLog)
        readiness = NodeReadiness(database, router: router, logger: logger)
        backups = BackupMonitor(dataDirectory: configuration.dataDirectory, logger: logger)
        upkeep = TableUpkeep(writes: writes, sql: sql, settings: settings, logger: logger)
        let observations = NodeObservations(
            database: database, router: router, metrics: metrics, backups: backups,
            tableReads: tableReads, statements: statements, settings: settings,
            stalledReads: upkeep.stalledReads)
        resources = NodeResources(router: router, readiness: readiness, observations: observations)
        let diagnostics = DiagnosticActions(
            router: router, readiness: readiness, observations: observations, settings: settings,
            logging: logging, statements: statements)
        admin = AdminService(
            writes: writes, diagnostics: diagnostics, backups: backups, callLog: callLog)

        pins = FlightPins(database: database, barrier: barrier, admin: admin)
        commits = CommitRouter(writes: writes, admin: admin)
        temporaryUpkeep = Task { [commits] in
            var upkeep = TemporaryUpkeep(router: commits, sessions: sql.nameSessions)
            await upkeep.run()
        }
        let host = NodeSQLHost(
            router: commits, settings: settings, sqlProcess: sqlProcess, callLog: callLog)
        flightSQL = FlightSQLService(sql: SQLService(host: host, resources: sql))
        let system = SystemFlightSources(
            database: database, router: router, barrier: barrier, observations: observations,
            statements: statements)
        reads = ReadService(
            tables: tableReads, pins: pins, system: system, flightSQL: flightSQL, callLog: callLog)
    }

    /// The node isn't ready from now on, and its subscriptions and write streams end soon.
    func prepareToStop() {
        readiness.prepareToStop()
        writes.prepareToStop()
        upkeep.stop()
        writes.database.endSubscriptions("node \(router.nodeID) is stopping")
    }

    /// Ends the SQL process, and closes the connections to other nodes.
    func stop() async {
        upkeep.stop()
        temporaryUpkeep.cancel()
        await sqlProcess.stop()
        await router.stop()
    }
}
