internal import Logging
internal import MarbleArrow
internal import MarbleCluster
internal import MarbleDB
internal import MarbleEngine
internal import MarbleEnvironment
package import MarbleFlight
public import MarbleMetrics
internal import MarblePostgresWire
internal import MarbleStore
internal import NIOConcurrencyHelpers
internal import NIOPosix
public import ServiceLifecycle

/// One node of a cluster: the database, its Raft group, and the endpoint that serves both.
public final class MarbleNode: Service {
    public let configuration: NodeConfiguration
    /// The largest log entry that Raft and its transport take. A batch in it may have `entryOverhead` bytes
    /// less.
    private static let entryByteCountMax = 60 << 20
    private static let entryOverhead = 16 << 10
    /// Connections are kept free for so many other members, as they may come later.
    private static let peerCountExpected = 4

    /// Whether clients and peers can reach the endpoint.
    private let listens: Bool
    private let server: FlightServer
    private let raft: RaftServer
    private let services: NodeServices
    private let credentials: NodeCredentials
    private let limitsOfPort: FlightServerConfiguration

    /// Creates a node. No data is opened and no port is bound until `start()`.
    ///
    /// - Parameters:
    ///   - logging: Creates the loggers of the node's components.
    ///   - metrics: The registry for the node's metrics. All of its metrics are served at `/metrics`.
    /// - Throws: A configuration error that names the unusable credentials file.
    public convenience init(
        configuration: NodeConfiguration, logging: NodeLogging,
        metrics: MetricsRegistry = MetricsRegistry()
    ) throws(ServerError) {
        try self.init(
            configuration: configuration, logging: logging, metrics: metrics, listens: true)
    }

    /// - Parameter listens: false for a node that only this process calls (`makeLocalClient`), without a port. Its
    ///   cluster has no other members.
    package init(
        configuration: NodeConfiguration, logging: NodeLogging, metrics: MetricsRegistry,
        listens: Bool
    ) throws(ServerError) {
        try configuration.validateAssignedSettings()
        self.listens = listens
        credentials = try NodeCredentials(
            configuration.security, clusterID: configuration.clusterID,
            nodeCount: configuration.nodeCount, logger: logging.logger(.node))
        self.configuration = configuration
        var limits = DatabaseConfiguration()
        limits.batchByteCountMax = configuration.messageByteCountMax
        limits.memoryByteCountMax = configuration.memoryByteCountMax
        limits.changesByteCountMax = configuration.changesByteCountMax
        limits.transactionByteCountMax = configuration.transactionByteCountMax
        limits.shardRefreshByteCountMin = configuration.shardRefreshByteCountMin
        limits.effectiveEntriesPath = FilePaths.join(
            configuration.dataDirectory, "effective-entries")
        limits.entryByteCountMax =
            min(configuration.messageByteCountMax, Self.entryByteCountMax) - Self.entryOverhead
        let files: WatchedFileSystem = WatchedFileSystem(
            PosixFileSystem(), dataDirectory: configuration.dataDirectory)
        let database = Database(
            configuration: limits, fileSystem: files,
            directory: FilePaths.join(configuration.dataDirectory, "tables"))
        database.storage.setReplayLimit(byteCount: configuration.replayByteCountMax)
        let group = MultiThreadedEventLoopGroup.singleton
        let network = PeerNetwork(
            settings: configuration.network, eventLoopGroup: group, logger: logging.logger(.raft))
        var peerConfiguration = credentials.peerConfiguration
        network.apply(to: &peerConfiguration)
        services = NodeServices(
            configuration: configuration, database: database,
            peerConfiguration: peerConfiguration, credentials: credentials, metrics: metrics,
            logging: logging, eventLoopGroup: group)
        var serverConfiguration = FlightServerConfiguration()
        serverConfiguration.host = configuration.listenHost ?? configuration.endpoint.host
        serverConfiguration.port = configuration.endpoint.port
        serverConfiguration.messageByteCountMax = configuration.messageByteCountMax
        serverConfiguration.partialMessagesByteCountMax = configuration.partialMessagesByteCountMax
        // Each peer has a few connections to this node, and this node a few to each peer.
        // A multi-path connection counts once itself, and once for each path.
        let addressCount = configuration.network.addresses.count
        let peerConnectionCount =
            8 * max(configuration.nodeCount - 1, Self.peerCountExpected)
            * (addressCount == 0 ? 1 : addressCount + 2)
        serverConfiguration.connectionsReserved += peerConnectionCount
        serverConfiguration.filesReserved += peerConnectionCount
        serverConfiguration.resources = services.resources.pages
        serverConfiguration.upload = services.uploads.route
        serverConfiguration.account = services.account
        // Each connection has buffers, and each paused stream holds its window, so both follow the account's size.
        let accountByteCount: Int = services.account.limitByteCount
        serverConfiguration.connectionsMax = min(
            serverConfiguration.connectionsMax, accountByteCount / (256 << 10))
        serverConfiguration.windowByteCount = min(
            serverConfiguration.windowByteCount, max(accountByteCount / 512, 1 << 20))
        serverConfiguration.metricsFactory = metrics
        serverConfiguration.guest = services.postgres.guest
        credentials.apply(to: &serverConfiguration)
        network.apply(to: &serverConfiguration)
        // A certificate or a token already keeps foreign web pages out.
        if serverConfiguration.tls == nil, serverConfiguration.authenticator == nil,
            !configuration.allowedHosts.contains("*")
        {
            serverConfiguration.browserHosts =
                configuration.allowedHosts
                + [configuration.endpoint, configuration.advertisedEndpoint].compactMap { $0?.host }
        }
        limitsOfPort = serverConfiguration
        MetricCatalog.describe(in: metrics)
        serverConfiguration.health = services.resources.flightHealth
        let transport = ArrowFlightTransport(
            localEndpoint: configuration.endpoint.description,
            advertisedEndpoint: configuration.advertisedEndpoint?.description,
            service: nil, serverConfiguration: serverConfiguration,
            peerConfiguration: credentials.peerConfiguration, network: network,
            eventLoopGroup: group,
            logger: logging.logger(.flightServer),
            clientLogger: logging.logger(.flightClient))
        server = FlightServer(
            configuration: serverConfiguration,
            service: NodePortService(
                transport: transport, clients: DatabaseFlightService(services: services)),
            eventLoopGroup: group, logger: logging.logger(.flightServer))
        raft = RaftServer(
            config: configuration.clusterConfig, transport: transport, stateMachine: database,
            fileSystem: files,
            dataDirectory: configuration.dataDirectory,
            joining: configuration.joinedEndpoint?.description,
            isWitness: configuration.isWitness, logStore: nil, logger: logging.logger(.raft),
            logLogger: logging.logger(.log))
        services.router.peers.raft.attach(raft)
        database.setMemberFeatures { [weak raft] in raft?.memberFeatures ?? RaftFeatures() }
        let logger = logging.logger(.node)
        database.storage.damageReporter.observe { report in
            logger.error("a table is damaged", metadata: ["reason": "\(report)"])
        }
        database.storage.onFilesFailure { failure in
            if let failure {
                logger.error(
                    "failed to write table files; new rows stay in memory",
                    metadata: ["reason": "\(failure.message)"])
            } else {
                logger.notice("writing table files has resumed")
            }
        }
    }

    /// The node's ID in its cluster; 0 before it has started.
    public var nodeID: UInt64 { raft.nodeID ?? configuration.nodeID }

    /// Makes a client that calls this node from within the process, without its port or credentials.
    package func makeLocalClient() -> FlightClient {
        server.makeLocalClient(
            name: "the database in \(configuration.dataDirectory)",
            messageByteCountMax: configuration.messageByteCountMax,
            eventLoopGroup: MultiThreadedEventLoopGroup.singleton)
    }

    /// Binds the port, opens and recovers the data directory, and returns when clients can call. Until then, the port
    /// answers health checks, and refuses other calls.
    ///
    /// - Throws: An error that states why the node can't run and what to do.
    public func start() async throws(ServerError) {
        try DataDirectoryCheck(directory: configuration.dataDirectory).run()
        if listens {
            do {
                try await raft.transport.listen(with: server)
            } catch {
                throw ServerError(.endpoint, error.message, cause: error)
            }
        }
        raft.transport.use(server)
        do {
            try await raft.start()
            services.backups.loadLeases(
                into: raft, byteCountMax: configuration.archiveLogByteCountMax)
            credentials.start(on: MultiThreadedEventLoopGroup.singleton.next())
            services.connectorProcesses.serve(
                DatabaseFlightService(services: services), like: limitsOfPort)
            services.start()
        } catch let error as RaftError {
            throw ServerError(Self.code(of: error), error.message, cause: error)
        } catch {
            throw ServerError(.node, "the node can't start: \(error)", cause: error)
        }
    }

    /// Waits until a linearizable read has succeeded on this node.
    ///
    /// A cluster's first start requires all of its nodes (but see `NodeConfiguration.isNewCluster`); later starts require a
    /// majority. Because nodes may be started one at a time, this method also returns, and logs what the node is waiting for,
    /// if no majority is connected after one election timeout or there is no leader after three.
    ///
    /// - Returns: `false` if the node stops first.
    public func waitUntilReady() async -> Bool {
        await services.readiness.waitUntilReady()
    }

    /// Reads the settings as a start would, and takes those that can change while the node runs. The log says what came
    /// of it.
    ///
    /// - Parameter signal: the name of the signal by which this was asked for.
    package func reloadSettings(signal: String) async {
        await services.settings.reload(signal: signal)
    }

    /// Calls `body` now and after each change of a setting, with the text for `NodeConfiguration.repeatChanges`.
    package func observeChangedSettings(_ body: @escaping @Sendable (String) -> Void) {
        services.settings.observe { body($0.changesText) }
    }

    /// Keeps Arrow buffers and freed memory within the memory budget. Only for a process that runs nothing but this node.
    ///
    /// - Parameter restart: replaces the process after the disk has damaged such buffers, and returns only if it cannot.
    package func limitProcessMemory(restart: @escaping @Sendable () -> Void) {
        let storage = services.engine.node.database.storage
        FreedMemory.limit { storage.budget }
        let files = OverflowFiles(
            directory: configuration.dataDirectory, logger: services.engine.node.logger,
            restart: restart)
        services.settings.observe { _ in
            BufferHeap.shared.setLimit(
                byteCount: storage.budget.bufferByteCountMax, overflow: files)
        }
    }

    /// Declares that the process restarts when `run()` throws an error that a restart repairs. The node then also stops in order to
    /// repair a shard whose copies are all stale.
    package func allowRestarts() { services.router.peers.raft.allowRestarts() }

    /// Lets a write that waits for memory end the process, which it would otherwise keep from stopping.
    package func prepareProcessToStop() { OverflowFiles.prepareToStop() }

    /// Transfers leadership, finishes the open calls, and closes the data directory.
    public func stop() async {
        await services.connectors.leave()
        services.prepareToStop()
        await raft.stop()
        await services.stop()
        credentials.stop()
    }

    /// Runs a started node until a graceful shutdown is requested, the task is cancelled, or the node fails.
    ///
    /// - Throws: The cause of the node's failure, such as a disk error.
    public func run() async throws {
        let failure = await withTaskCancellationOrGracefulShutdownHandler {
            await raft.waitForEnd()
        } onCancelOrGracefulShutdown: {
            Task { await self.stop() }
        }
        guard let failure else { return await services.stop() }
        await stop()
        throw ServerError(Self.code(of: failure), failure.message, cause: failure)
    }

    private static func code(of error: RaftError) -> ServerError.Code {
        switch error.code {
        case .foreignData, .storage: .dataDirectory
        case .transport: .endpoint
        case .invalidConfiguration: .configuration
        default: .node
        }
    }
}

extension NodeConfiguration {
    /// The limit for the messages of replication that have arrived only in part, in bytes. Clients use the account instead.
    var partialMessagesByteCountMax: Int {
        max(512 << 20, 2 * messageByteCountMax)
    }

    /// The part of the configuration that is the Raft group's.
    var clusterConfig: RaftClusterConfig {
        var config = RaftClusterConfig(
            clusterID: clusterID,
            nodeEndpoints: nodeEndpoints.map(\.description),
            electionTimeout: electionTimeout,
            heartbeatInterval: heartbeatInterval,
            snapshotDistance: UInt64(snapshotDistance),
            enablePreVote: enablePreVote)
        config.isNewCluster = isNewCluster
        config.leaseReads = leaseReads
        config.leaderPriority = UInt64(leaderPriority)
        config.transferBytesPerSecond = transferBytesPerSecond
        config.zone = zone
        config.leaderZone = leaderZone
        config.network = network
        return config
    }
}
