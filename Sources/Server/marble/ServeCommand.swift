import ArgumentParser
import CoreMetrics
import Foundation
import Logging
import MarbleCluster
import MarbleEnvironment
import MarbleMetrics
import MarbleServer
import ServiceLifecycle
import UnixSignals

struct ServeCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "serve",
        abstract: "Runs one node of a cluster.",
        discussion: """
            Every option can also be set in an environment variable (MARBLE_ENDPOINT, \
            MARBLE_NODE_ENDPOINTS, MARBLE_CLUSTER_ID, MARBLE_DATA_DIR, …) or in the JSON file \
            specified by --config or MARBLE_CONFIG ("endpoint", "node_endpoints", "cluster_id", \
            "data_dir", …). Flags take precedence over the environment, and the environment over \
            the file.
            """)

    @Option(help: "A configuration file (JSON).")
    var config: String?

    @Option(.endpoint) var endpoint: String?
    @Option(.nodeEndpoints) var nodes: String?
    @Flag(.newCluster) var isNewCluster: Bool?
    @Option(.join) var join: String?
    @Flag(.witness) var isWitness: Bool?
    @Option(.clusterID) var clusterID: String?
    @Option(.dataDirectory) var dataDirectory: String?
    @Option(.advertisedEndpoint) var advertisedEndpoint: String?
    @Option(.listenHost) var listenHost: String?
    @Option(.allowedHosts) var allowedHosts: String?
    @Option(.connectorHosts) var connectorHosts: String?
    @Option(.secretsDirectory) var secretsDirectory: String?
    @Option(.connectorMemoryByteCountMax) var connectorMemoryByteCountMax: Int?
    @Flag(.enablePostgres) var enablePostgres: Bool?
    @Option(.postgresDialectDatabases) var postgresDialectDatabases: String?
    @Option(.electionTimeout) var electionTimeout: Int?
    @Option(.heartbeatInterval) var heartbeatInterval: Int?
    @Option(.snapshotDistance) var snapshotDistance: Int?
    @Flag(.enablePreVote) var enablePreVote: Bool?
    @Flag(.leaseReads) var leaseReads: Bool?
    @Option(.leaderPriority) var leaderPriority: Int?
    @Option(.transferBytesPerSecond) var transferBytesPerSecond: Int?
    @Option(.messageByteCountMax) var messageByteCountMax: Int?
    @Option(.memoryByteCountMax) var memoryByteCountMax: Int?
    @Option(.changesByteCountMax) var changesByteCountMax: Int?
    @Option(.transactionByteCountMax) var transactionByteCountMax: Int?
    @Option(.shardRefreshByteCountMin) var shardRefreshByteCountMin: Int?
    @Option(.replayByteCountMax) var replayByteCountMax: Int?
    @Option(.archiveLogByteCountMax) var archiveLogByteCountMax: Int?
    @Option(.stalledReadTimeout) var stalledReadTimeoutMilliseconds: Int?
    @Option(.logLevel) var logLevel: String?
    @Option(.logLevels) var logLevels: String?
    @Option(.zone) var zone: String?
    @Option(.leaderZone) var leaderZone: String?
    @Option(.peerAddresses) var peerAddresses: String?
    @Option(.peerCompression) var peerCompression: String?
    @Option(.rdma) var rdma: String?
    @Option(.shardReplicaCount) var shardReplicaCount: Int?
    @Option(.repairDelay) var repairDelayMilliseconds: Int?
    @Option(.moveBytesPerSecond) var moveBytesPerSecond: Int?
    @Option(.scrubBytesPerSecond) var scrubBytesPerSecond: Int?
    @Option(.scrubInterval) var scrubIntervalMilliseconds: Int?
    @Option(.sqlLibraryPath) var sqlLibraryPath: String?
    @Option(.sqlMemoryByteCountMax) var sqlMemoryByteCountMax: Int?
    @Option(.sqlSpillByteCountMax) var sqlSpillByteCountMax: Int?
    @Option(.sqlStatementCountMax) var sqlStatementCountMax: Int?
    @Option(.sqlStatementTimeout) var sqlStatementTimeoutMilliseconds: Int?

    @OptionGroup(title: "TLS and access") var security: SecurityOptions

    @Flag(
        name: .customLong("stop-with-input"),
        help: ArgumentHelp("Stop when standard input ends.", visibility: .hidden))
    var stopsWithInput = false

    private var settings: NodeSettings {
        func items(_ list: String) -> [String] {
            list.split(separator: ",").map { $0.trimmingCharacters(in: .whitespaces) }
        }
        var settings = NodeSettings()
        settings.endpoint = endpoint
        settings.advertisedEndpoint = advertisedEndpoint
        settings.nodeEndpoints = nodes.map(items)
        settings.listenHost = listenHost
        settings.enablePostgres = enablePostgres
        settings.postgresDialectDatabases = postgresDialectDatabases?.split(separator: ",").map(
            String.init)
        settings.allowedHosts = allowedHosts?.split(separator: ",").map(String.init)
        settings.join = join
        settings.isNewCluster = isNewCluster
        settings.isWitness = isWitness
        settings.clusterID = clusterID
        settings.dataDirectory = dataDirectory
        settings.electionTimeoutMilliseconds = electionTimeout
        settings.heartbeatIntervalMilliseconds = heartbeatInterval
        settings.snapshotDistance = snapshotDistance
        settings.enablePreVote = enablePreVote
        settings.leaseReads = leaseReads
        settings.leaderPriority = leaderPriority
        settings.transferBytesPerSecond = transferBytesPerSecond
        settings.messageByteCountMax = messageByteCountMax
        settings.memoryByteCountMax = memoryByteCountMax
        settings.changesByteCountMax = changesByteCountMax
        settings.transactionByteCountMax = transactionByteCountMax
        settings.shardRefreshByteCountMin = shardRefreshByteCountMin
        settings.replayByteCountMax = replayByteCountMax
        settings.archiveLogByteCountMax = archiveLogByteCountMax
        settings.stalledReadTimeoutMilliseconds = stalledReadTimeoutMilliseconds
        settings.logLevel = logLevel
        settings.logLevels = logLevels.map(items)
        settings.zone = zone
        settings.leaderZone = leaderZone
        settings.peerAddresses = peerAddresses.map(items)
        settings.peerCompression = peerCompression
        settings.rdma = rdma
        settings.shardReplicaCount = shardReplicaCount
        settings.repairDelayMilliseconds = repairDelayMilliseconds
        settings.moveBytesPerSecond = moveBytesPerSecond
        settings.scrubBytesPerSecond = scrubBytesPerSecond
        settings.scrubIntervalMilliseconds = scrubIntervalMilliseconds
        settings.sqlLibraryPath = sqlLibraryPath
        settings.sqlMemoryByteCountMax = sqlMemoryByteCountMax
        settings.sqlSpillByteCountMax = sqlSpillByteCountMax
        settings.connectorHosts = connectorHosts?.split(separator: ",").map(String.init)
        settings.secretsDirectory = secretsDirectory
        settings.connectorMemoryByteCountMax = connectorMemoryByteCountMax
        settings.sqlStatementCountMax = sqlStatementCountMax
        settings.sqlStatementTimeoutMilliseconds = sqlStatementTimeoutMilliseconds
        security.apply(to: &settings)
        return settings
    }

    func run() async throws {
        // The log handler prints local times, and the logs of several nodes are read side by side.
        setenv("TZ", "UTC", 1)
        tzset()
        // Connections are files, and the usual limit is for programs with a few of them.
        let fileLimit = OpenFiles.raiseLimit()
        var configuration = try await NodeConfiguration.load(
            flags: settings, environment: ProcessInfo.processInfo.environment, file: config)
        configuration.repeatChanges(ProcessRestart.keptSettings)
        let program: String = Bundle.main.executablePath ?? CommandLine.arguments[0]
        configuration.sql.program = program
        LoggingSystem.bootstrap { StreamLogHandler.standardError(label: $0) }
        let logging = NodeLogging(
            level: configuration.logLevel, levels: configuration.logLevels
        ) { StreamLogHandler.standardError(label: $0) }
        let logger = logging.logger(.node)
        logger.info(
            "marble is starting",
            metadata: [
                "version": "\(MarbleVersion.current)",
                "data_dir": "\(configuration.dataDirectory)",
                "endpoint": "\(configuration.endpoint)",
                "cluster": "\(configuration.clusterID)",
            ])
        logger.info("open file limit", metadata: ["limit": "\(fileLimit)"])
        let metrics = MetricsRegistry()
        MetricsSystem.bootstrap(metrics)
        let node = try MarbleNode(
            configuration: configuration, logging: logging, metrics: metrics)
        let service = NodeService(node: node, configuration: configuration, logger: logger)
        ProcessRestart.prepare(program: program, dataDirectory: configuration.dataDirectory)
        node.allowRestarts()
        node.observeChangedSettings { ProcessRestart.keep(settings: $0) }
        node.limitProcessMemory { ProcessRestart.run() }
        if stopsWithInput { Self.stopWithInput() }
        do {
            // Without a name, the group would describe the node's whole configuration by reflection.
            let group = ServiceGroupConfiguration(
                services: [.init(service: service, serviceName: "node")],
                gracefulShutdownSignals: [.sigterm, .sigint], logger: logger)
            try await ServiceGroup(configuration: group).run()
            logger.info("marble has stopped")
        } catch let error as ServerError {
            throw error
        } catch {
            throw ServerError(.node, "the node failed: \(error)", cause: error)
        }
    }

    /// Whoever started this node holds the other end of its standard input; when that process is
    /// gone, however it ended, so should be the node.
    private static func stopWithInput() {
        Thread.detachNewThread {
            var bytes = [UInt8](repeating: 0, count: 4096)
            while true {
                let count = read(STDIN_FILENO, &bytes, bytes.count)
                if count == 0 || (count < 0 && errno != EINTR) { break }
            }
            StandardOutput.error("marble: standard input was closed; stopping the node")
            kill(getpid(), SIGTERM)
        }
    }
}

/// Says when the node is ready, and keeps it up until the process is told to stop.
private struct NodeService: Service {
    let node: MarbleNode
    let configuration: NodeConfiguration
    let logger: Logger

    func run() async throws {
        try await withGracefulShutdownHandler {
            try await serve()
        } onGracefulShutdown: {
            node.prepareProcessToStop()
        }
    }

    private func serve() async throws {
        async let _ = reloadOnHangup()
        do {
            // A start may wait for other nodes.
            try await cancelWhenGracefulShutdown { try await node.start() }
        } catch  where Task.isShuttingDownGracefully {
            return logger.notice("the node was stopped during startup")
        }
        async let announcement: Void = announce()
        do { try await node.run() } catch let error as ServerError {
            if (error.cause as? RaftError)?.isRepairedByRestart == true,
                !Task.isShuttingDownGracefully
            {
                logger.warning("restarting to repair the data directory")
                ProcessRestart.run()
            }
            throw error
        }
        await announcement
    }

    /// SIGHUP is for services, as which a node has no terminal. A node that has one ends with it, as programs do.
    private func reloadOnHangup() async {
        let terminal = open("/dev/tty", O_RDONLY)
        guard terminal < 0 else {
            close(terminal)
            return
        }
        for await _ in await UnixSignalsSequence(trapping: .sighup) {
            await node.reloadSettings(signal: "SIGHUP")
        }
    }

    private func announce() async {
        guard await node.waitUntilReady() else { return }
        do {
            try StandardOutput.line(
                "ready endpoint=\(configuration.endpoint) node=\(node.nodeID)"
                    + " cluster=\(configuration.clusterID)")
        } catch {
            // Clients need the node, whoever started it.
            logger.error(
                "the node is ready, but can't report it on standard output",
                metadata: ["error": "\(error)"])
        }
    }
}
