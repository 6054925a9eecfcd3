public import Logging
public import MarbleCluster
internal import MarbleEnvironment

/// The validated settings of a node.
public struct NodeConfiguration: Sendable {
    /// The address that this node listens on; one of `nodeEndpoints`.
    public var endpoint: Endpoint
    /// The address that clients use, if it differs from `endpoint`, as with NAT or containers.
    public var advertisedEndpoint: Endpoint?
    /// The address to listen on, such as `0.0.0.0`; nil for the host of `endpoint`.
    public var listenHost: String?
    /// Further host names by which browsers may reach a node without TLS and authentication; `*` allows all.
    public var allowedHosts: [String] = []
    /// Whether the node's port also serves PostgreSQL's protocol.
    public var enablePostgres: Bool = true
    /// The database names whose connections begin in the dialect `postgresql`; `*` stands for all.
    public var postgresDialectDatabases: [String] = []
    /// The initial members, in the same order on all nodes. The order determines the node IDs.
    public var nodeEndpoints: [Endpoint]
    /// Whether to bootstrap a new cluster with only a majority of its nodes (`RaftClusterConfig.isNewCluster`).
    public var isNewCluster = false
    /// Any member of the cluster that this node joins when its data directory is new.
    public var joinedEndpoint: Endpoint?
    /// Whether the node joins as a witness, which votes but stores no tables.
    public var isWitness = false
    /// The cluster's name: nodes of other clusters are refused.
    public var clusterID: String
    public var dataDirectory: String
    public var electionTimeout: Duration
    public var heartbeatInterval: Duration
    /// The number of log entries applied between snapshots.
    public var snapshotDistance: Int
    public var enablePreVote: Bool
    /// Whether the leader serves reads under a lease, without contacting a quorum (`RaftClusterConfig.leaseReads`).
    public var leaseReads = false
    /// The election priority, from 0 to 1000. The leader transfers leadership to a node with a higher value.
    public var leaderPriority = 0
    /// The rate limit for sending snapshots and table files, in bytes per second; 0 for no limit.
    public var transferBytesPerSecond = 0
    /// A request larger than this is refused.
    public var messageByteCountMax: Int
    /// The approximate memory budget for writes and view refreshes, in bytes; `nil` for a quarter of the
    /// machine's or container's memory.
    public var memoryByteCountMax: Int?
    /// The approximate memory budget for recent changes that subscribers can resume from, in bytes.
    public var changesByteCountMax = 64 << 20
    /// The maximum size of the rows that one statement or transaction writes, in bytes.
    public var transactionByteCountMax: Int = 64 << 30
    /// The size of a view's pending changes from which the holders of shards refresh it.
    public var shardRefreshByteCountMin: Int = 256 << 10
    /// The maximum size of the log entries that a restart applies again, in bytes.
    public var replayByteCountMax: Int = Self.replayByteCountMaxDefault
    /// The approximate size of the log that is retained for a lagging archiver, in bytes.
    public var archiveLogByteCountMax = Self.archiveLogByteCountMaxDefault
    /// How long a read may wait for its client while obsolete table files are kept for readers; zero for no limit.
    public var stalledReadTimeout = Self.stalledReadTimeoutDefault
    /// The node's failure domain; empty for none. A shard's replicas are placed in different zones.
    public var zone = ""
    /// The zone whose nodes are preferred as leaders; empty for no preference.
    public var leaderZone = ""
    /// How the node connects to other nodes.
    public var network = PeerNetworkSettings()
    /// The number of replicas of each shard, from 1 to 7. The cluster uses the highest value among its live nodes.
    public var shardReplicaCount = Self.shardReplicaCountDefault
    /// How long a node may be unreachable, stalled or out of disk space before its shard replicas are rebuilt on other nodes.
    public var repairDelay = Self.repairDelayDefault
    /// The rate limit for shard data that this node copies from other nodes, in bytes per second; 0 for no limit.
    public var moveBytesPerSecond = Self.moveBytesPerSecondDefault
    /// The rate at which this node reads its files to find damage, in bytes per second; 0 turns scrubbing off.
    public var scrubBytesPerSecond: Int = Self.scrubBytesPerSecondDefault
    /// The pause between two scrubbing passes.
    public var scrubInterval: Duration = Self.scrubIntervalDefault
    public var logLevel: Logger.Level
    /// Per-component log levels, which override `logLevel`.
    public var logLevels: [LogComponent: Logger.Level]
    /// The TLS and authentication settings.
    public var security: NodeSecurity
    /// How the node runs SQL.
    public var sql = NodeSQL()
    /// How the node runs declared sources and sinks.
    public var connectors: NodeConnectors = NodeConnectors()
    /// What the settings were read from; nil where a program has made them.
    var origin: NodeConfigurationOrigin?
    /// The settings that were changed while the node runs.
    var changedSettings: Set<NodeSetting> = []

    public static let electionTimeoutDefault = Duration.milliseconds(1500)
    public static let heartbeatIntervalDefault = Duration.milliseconds(300)
    static let archiveLogByteCountMaxDefault = 1 << 30
    static let stalledReadTimeoutDefault = Duration.seconds(600)
    package static let shardReplicaCountDefault = 3
    static let repairDelayDefault = Duration.seconds(300)
    static let moveBytesPerSecondDefault = 64 << 20
    static let scrubBytesPerSecondDefault: Int = 8 << 20
    static let scrubIntervalDefault: Duration = .seconds(6 * 3600)
    public static let snapshotDistanceDefault = 10_000
    static let replayByteCountMaxDefault: Int = 1 << 30
    public static let messageByteCountMaxDefault = messageByteCountMaxLimit
    /// A batch of 1 GiB, and the rest of its message.
    static let messageByteCountMaxLimit = (1 << 30) + (1 << 20)

    /// The node's position in the list of initial members, starting at 1; 0 if it is not an initial member.
    public var nodeID: UInt64 {
        UInt64((nodeEndpoints.firstIndex(of: endpoint) ?? -1) + 1)
    }

    /// - Throws: a configuration error that names the setting.
    public init(
        endpoint: Endpoint, advertisedEndpoint: Endpoint? = nil, nodeEndpoints: [Endpoint],
        joinedEndpoint: Endpoint? = nil, clusterID: String,
        dataDirectory: String, electionTimeout: Duration = Self.electionTimeoutDefault,
        heartbeatInterval: Duration = Self.heartbeatIntervalDefault,
        snapshotDistance: Int = Self.snapshotDistanceDefault, enablePreVote: Bool = true,
        messageByteCountMax: Int = Self.messageByteCountMaxDefault,
        memoryByteCountMax: Int? = nil,
        logLevel: Logger.Level = .info, logLevels: [LogComponent: Logger.Level] = [:],
        security: NodeSecurity = NodeSecurity()
    ) throws(ServerError) {
        self.endpoint = endpoint
        self.advertisedEndpoint = advertisedEndpoint
        self.nodeEndpoints = nodeEndpoints
        self.joinedEndpoint = joinedEndpoint
        self.clusterID = clusterID
        self.dataDirectory = dataDirectory
        self.electionTimeout = electionTimeout
        self.heartbeatInterval = heartbeatInterval
        self.snapshotDistance = snapshotDistance
        self.enablePreVote = enablePreVote
        self.messageByteCountMax = messageByteCountMax
        self.memoryByteCountMax = memoryByteCountMax
        self.logLevel = logLevel
        self.logLevels = logLevels
        self.security = security
        try validate()
        try security.validate(nodeCount: nodeCount)
    }

    /// How many nodes the cluster has at least.
    var nodeCount: Int { max(nodeEndpoints.count, joinedEndpoint == nil ? 1 : 2) }

    /// Whether the data directory says who this node is. The cluster may have other members by now than the node list.
    var isMember: Bool {
        (try? PosixFileSystem().exists(FilePaths.join(dataDirectory, "identity.json"))) ?? false
    }

    private func validate() throws(ServerError) {
        func check(_ holds: Bool, _ message: @autoclosure () -> String) throws(ServerError) {
            guard holds else { throw ServerError(.configuration, message()) }
        }
        let list = nodeEndpoints.map(\.description).joined(separator: ",")
        try check(
            Set(nodeEndpoints).count == nodeEndpoints.count,
            "node_endpoints (--nodes) lists an endpoint twice: \(list)")
        try check(
            joinedEndpoint != endpoint || isMember,
            "join (--join) names this node itself; specify the endpoint of another running node")
        try check(
            nodeEndpoints.contains(endpoint) || joinedEndpoint != nil || isMember,
            "endpoint \(endpoint) isn't in the node list \(list); specify --endpoint as it is written"
                + " in --nodes, or add this node to --nodes; to add a node to a running cluster, use --join"
        )
        try Self.check(clusterID: clusterID)
        try check(!dataDirectory.isEmpty, "data_dir (--data-dir) is empty")
        // Who makes a configuration in code hasn't passed the checks of its sources.
        try NodeSetting.heartbeatInterval.check(Int(clamping: heartbeatInterval.wholeMilliseconds))
        try NodeSetting.electionTimeout.check(Int(clamping: electionTimeout.wholeMilliseconds))
        try NodeSetting.snapshotDistance.check(snapshotDistance)
        try NodeSetting.messageByteCountMax.check(messageByteCountMax)
        if let memoryByteCountMax {
            try NodeSetting.memoryByteCountMax.check(memoryByteCountMax)
        }
        try check(
            electionTimeout >= heartbeatInterval * 2,
            "election_timeout_ms must be at least twice heartbeat_interval_ms, so that one lost"
                + " heartbeat doesn't start an election")
    }

    /// Checks the placement and network settings, which a program assigns after the initializer has run.
    func validateAssignedSettings() throws(ServerError) {
        try NodeSetting.shardReplicaCount.check(shardReplicaCount)
        try NodeSetting.repairDelay.check(Int(clamping: repairDelay.wholeMilliseconds))
        try NodeSetting.stalledReadTimeout.check(
            Int(clamping: stalledReadTimeout.wholeMilliseconds))
        try NodeSetting.moveBytesPerSecond.check(moveBytesPerSecond)
        try NodeSetting.scrubBytesPerSecond.check(scrubBytesPerSecond)
        try NodeSetting.scrubInterval.check(Int(clamping: scrubInterval.wholeMilliseconds))
        for (setting, name) in [(NodeSetting.zone, zone), (.leaderZone, leaderZone)]
        where !Self.isName(name) {
            throw ServerError(
                .configuration,
                "\(setting.rawValue) (--\(setting.flagName)) must be at most 255 bytes without spaces or control characters"
            )
        }
        do {
            try network.validate(endpoint: endpoint)
        } catch {
            throw ServerError(.configuration, error.message, cause: error)
        }
    }

    private static func isName(_ text: String) -> Bool {
        text.utf8.count <= 255 && text.utf8.allSatisfy { $0 > 0x20 && $0 != 0x7F }
    }

    /// Throws a configuration error for what can't be a cluster's ID.
    package static func check(clusterID: String) throws(ServerError) {
        guard clusterID.isEmpty || !isName(clusterID) else { return }
        throw ServerError(
            .configuration,
            "cluster_id (--cluster-id) must be 1 to 255 bytes without spaces or control characters")
    }
}
