internal import Logging
internal import MarbleCluster
internal import MarbleDB
internal import MarbleEngine
internal import MarbleFlight
internal import MarbleFlightSQL
internal import MarbleMetrics
internal import MarblePostgresWire
internal import MarbleSQLProcess
internal import MarbleSQLService
internal import MarbleStore
internal import NIOConcurrencyHelpers
internal import NIOCore

/// Creates and connects the components that serve a node's clients. Each depends only on those created before it.
final class NodeServices: Sendable {
    let account: MemoryAccount
    let callLog: CallLog
    let router: LeaderRouter
    let engine: Engine
    let settings: LiveSettings
    let readiness: NodeReadiness
    let resources: NodeResources
    let backups: BackupMonitor
    let stalledReads = StalledReads()
    let admin: AdminService
    let activity: NodeActivity
    let uploads: UploadService
    let pins: FlightPins
    let flightSQL: FlightSQLResources
    let reads: ReadService
    let postgres: PostgresServer
    let connectorProcesses: ConnectorProcesses
    let connectors: ConnectorSupervisor
    private let sqlProcesses: SQLProcesses
    private let sql: SQLResources
    private let viewEvaluator: SQLViewEvaluator

    init(
        configuration: NodeConfiguration, database: Database,
        peerConfiguration: FlightClientConfiguration, credentials: NodeCredentials,
        metrics: MetricsRegistry,
        logging: NodeLogging, eventLoopGroup: any EventLoopGroup
    ) {
        let logger = logging.logger(.node)
        account = MemoryAccount(limitByteCount: database.storage.budget.accountByteCount)
        callLog = CallLog(logging, catalog: database.catalog)
        let raft = ServerRaft(nodeID: configuration.nodeID)
        let peers = FlightPeers(
            peerConfiguration, raft: raft, group: eventLoopGroup,
            messageByteCountMax: configuration.messageByteCountMax,
            electionTimeout: configuration.electionTimeout, metrics: metrics,
            logger: logging.logger(.flightClient))
        let sqlMetrics = SQLMetrics(factory: metrics)
        let statements = RunningStatements(timeout: configuration.sql.timeout) {
            sqlMetrics.record($0, $1)
        }
        sql = SQLResources(database, account: account, running: statements) { [weak raft] in
            raft?.nodeID ?? 0
        }
        sqlProcesses = SQLProcesses(
            configuration.sql, dataDirectory: configuration.dataDirectory, sql: sql,
            logger: logger)

        let running = NIOLockedValueBox(configuration)
        let ports = EnginePorts(
            runtime: SystemRuntime(), raft: raft, peers: peers,
            replicas: ServerReplicas(raft: raft, settings: running),
            expressions: SQLExpressionEvaluator(tables: sql.tables, process: sqlProcesses),
            sessions: sql.nameSessions,
            shardQueries: ShardQueries(
                runner: HolderQueryRunner(tables: sql.tables, process: sqlProcesses)))
        let node = NodeContext(
            database: database, ports: ports, electionTimeout: configuration.electionTimeout,
            messageByteCountMax: configuration.messageByteCountMax, logger: logger)
        engine = Engine(node)
        router = LeaderRouter(configuration: configuration, peers: peers, node: node)
        connectorProcesses = ConnectorProcesses(
            configuration, catalog: database.catalog, logger: logger)
        connectors = ConnectorSupervisor(engine, launcher: connectorProcesses)

        settings = LiveSettings(
            running, router: router, sqlProcesses: sqlProcesses, statements: statements,
            logging: logging, callLog: callLog, account: account)
        readiness = NodeReadiness(router)
        backups = BackupMonitor(dataDirectory: configuration.dataDirectory, logger: logger)
        activity = NodeActivity(backends: sql.backends, views: engine.views, router: router)
        let observations = NodeObservations(
            database: database, router: router, readiness: readiness, metrics: metrics,
            backups: backups,
            tableReads: engine.scans, statements: statements, sql: sql, settings: settings,
            stalledReads: stalledReads, scrubber: engine.scrubber, views: engine.views,
            activity: ClusterActivity(activity, callLog: callLog))
        resources = NodeResources(readiness: readiness, observations: observations)
        let diagnostics = DiagnosticActions(
            router: router, readiness: readiness, observations: observations, settings: settings,
            logging: logging, statements: statements, credentials: credentials)
        pins = FlightPins(engine: engine)
        let host = NodeSQLHost(
            access: .denyingAll(database), engine: engine, router: router, settings: settings,
            sqlProcesses: sqlProcesses, callLog: callLog,
            systemTables: SystemTables(observations: observations))
        let widener = TableWidener(
            engine: engine, converter: ColumnConverter(host: host, resources: sql))
        admin = AdminService(
            engine: engine, router: router, diagnostics: diagnostics, backups: backups,
            callLog: callLog, widener: widener)
        uploads = UploadService(
            engine: engine, router: router, callLog: callLog, widener: widener,
            refusals: UploadRefusals(engine.node, factory: metrics))
        let service = SQLService(host: host, resources: sql)
        flightSQL = FlightSQLResources(
            service,
            planner: FlightPlanner(router: router, pins: pins))
        viewEvaluator = SQLViewEvaluator(host: host, resources: sql)
        reads = ReadService(
            engine: engine, pins: pins, observations: observations, flightSQL: flightSQL,
            callLog: callLog)
        postgres = PostgresServer(
            isEnabled: configuration.enablePostgres,
            services: WireServices(
                sql: service, changes: NodeChangeSource(engine: engine, stalledReads: stalledReads),
                dialectDatabases: configuration.postgresDialectDatabases, logger: logger,
                connectionsMax: { (try? raft.started())?.transport.connections?.max }
            ) { [callLog] sql, caller, duration in
                callLog.logIfSlow(statement: sql, by: (caller.identity, caller.address), duration)
            }, metrics: metrics
        ) { [router] in
            router.isWitness ? await WitnessProxy(router: router).needsTables("SQL").message : nil
        }
    }

    /// Starts the background work, once Raft is running.
    func start() {
        engine.start()
        (try? router.raft())?.shards?.prepareJoin = { [setup = engine.shardSetup] in
            await setup.prepareJoin(to: $0)
        }
        engine.views.start(viewEvaluator, analysis: ExpiryAnalysis.exposure, in: engine.jobs)
        engine.views.correctLagsAfterReplay()
        postgres.start()
        engine.jobs.start(
            "measuring memory and disk", every: ResourceUsage.interval, after: .zero,
            with: readiness.usage
        ) { $0.measure() }
        connectors.start(in: engine.jobs)
        engine.jobs.start("warm-up", every: LeaderWarmup.checkInterval, with: LeaderWarmup()) {
            $0.check(self.router)
        }
        RetainedRows.startLimiting(in: engine, account: account)
        engine.jobs.start("review of reads", every: .seconds(1), with: RetiredFiles()) { [self] in
            sql.transactions.endIdle()
            stalledReads.review(
                &$0, on: engine.node, connections: postgres.blocked,
                timeout: settings.read(\.stalledReadTimeout))
        }
        Task {
            await readiness.becomeReady()
            await engine.shardSetup.ensureShardsOfExistingTables()
        }
    }

    /// The node isn't ready from now on, and its subscriptions and write streams end soon.
    func prepareToStop() {
        readiness.prepareToStop()
        engine.stop()
        engine.node.database.changes.endSubscriptions("node \(router.nodeID) is stopping")
    }

    /// Ends the SQL processes, and closes the connections to other nodes.
    func stop() async {
        engine.stop()
        await connectors.leave()
        connectorProcesses.stop()
        await sqlProcesses.stop()
        await router.peers.close()
    }
}

extension NameSessions: SessionPort {}
