/// The membership and timing of a Raft group, which must be the same on all of its nodes unless
/// noted otherwise.
///
/// Configuration files use the keys `cluster_id`, `node_endpoints`, `election_timeout_ms`,
/// `heartbeat_interval_ms`, `snapshot_distance`, `enable_pre_vote` and `enable_ssl`.
public struct RaftClusterConfig: Sendable, Equatable {
    /// The cluster's name. Nodes of another cluster are rejected.
    public var clusterID: String
    /// The initial members' endpoints, as `host:port` (`[address]:port` for IPv6). A node's ID is
    /// the position of its endpoint in this list, starting at 1.
    public var nodeEndpoints: [String]
    /// Whether a new cluster bootstraps with a majority of `nodeEndpoints` instead of waiting for
    /// all of them.
    ///
    /// Set this on one node, for its first start only: among nodes that have lost their data
    /// directories, it would bootstrap a second, empty cluster. Nodes that start later must run the
    /// same version.
    public var isNewCluster = false
    /// A follower that hears nothing from a leader for this long, or up to twice as long
    /// (randomised), starts an election.
    public var electionTimeout: Duration
    /// The interval between the leader's heartbeats. Less than a third of `electionTimeout` is
    /// recommended.
    public var heartbeatInterval: Duration
    /// The number of entries applied between snapshots.
    public var snapshotDistance: UInt64
    /// Whether a node runs a pre-vote before it starts an election (Raft thesis §9.6), so that a
    /// partitioned node doesn't depose a healthy leader when it rejoins.
    public var enablePreVote: Bool
    /// Whether the leader serves linearizable reads under a lease, without contacting a quorum
    /// (Raft thesis §6.4.1).
    ///
    /// This setting takes effect only if all nodes enable it. The nodes' clock rates must differ by
    /// at most 10%, and no machine may be suspended and resumed.
    public var leaseReads = false
    /// This node's priority for leadership. A leader transfers leadership to an up-to-date member
    /// with a higher priority. May differ between nodes.
    public var leaderPriority: UInt64 = 0
    /// The rate limit for sending snapshots and their files to all members combined, in bytes per
    /// second, or 0 for no limit. May differ between nodes.
    public var transferBytesPerSecond = 0
    /// The TLS configuration between nodes, or nil for plaintext. A transport created with its own
    /// TLS configuration keeps it. A transport that has no service for clients requires a
    /// certificate on every connection.
    public var tls: RaftTLS?
    /// This node's zone; empty for none.
    package var zone: String = ""
    /// The zone whose nodes are preferred as leaders; empty for no preference.
    package var leaderZone: String = ""
    /// How this node connects to other nodes.
    package var network: PeerNetworkSettings = PeerNetworkSettings()

    /// Creates a configuration. Set the remaining properties after initialization.
    public init(
        clusterID: String,
        nodeEndpoints: [String],
        electionTimeout: Duration = .milliseconds(1500),
        heartbeatInterval: Duration = .milliseconds(300),
        snapshotDistance: UInt64 = 10_000,
        enablePreVote: Bool = true,
        tls: RaftTLS? = nil
    ) {
        self.clusterID = clusterID
        self.nodeEndpoints = nodeEndpoints
        self.electionTimeout = electionTimeout
        self.heartbeatInterval = heartbeatInterval
        self.snapshotDistance = snapshotDistance
        self.enablePreVote = enablePreVote
        self.tls = tls
    }

    /// Checks every field.
    ///
    /// - Throws: `RaftError` with code `.invalidConfiguration`, whose message names the field.
    public func validate() throws(RaftError) {
        try Self.check(!clusterID.isEmpty, "cluster_id is empty; give the cluster a name")
        try Self.check(
            clusterID.utf8.count <= 255 && !clusterID.unicodeScalars.contains { $0.value < 32 },
            "cluster_id must be at most 255 bytes without control characters")
        try Self.check(
            !nodeEndpoints.isEmpty, "node_endpoints is empty; list every node's host:port")
        var seen: Set<String> = []
        for endpoint in nodeEndpoints {
            _ = try Endpoint(endpoint, field: "node_endpoints")
            try Self.check(
                seen.insert(endpoint).inserted,
                "node_endpoints lists \(endpoint) twice; each node needs its own host:port")
        }
        try Self.check(
            electionTimeout >= .milliseconds(10) && electionTimeout <= .seconds(3600),
            "election_timeout_ms must be from 10 to 3600000 (an hour)")
        try Self.check(
            heartbeatInterval >= .milliseconds(1),
            "heartbeat_interval_ms must be at least 1")
        try Self.check(
            heartbeatInterval * 2 <= electionTimeout,
            """
            heartbeat_interval_ms must be at most half of election_timeout_ms; \
            otherwise followers start elections while the leader is healthy
            """
        )
        try Self.check(snapshotDistance >= 1, "snapshot_distance must be at least 1")
        try Self.check(
            !leaseReads || enablePreVote,
            """
            lease_reads needs enable_pre_vote: without pre-vote, a rejoining node can \
            start an election while a lease is valid
            """)
        guard let tls else { return }
        for (key, path) in [
            ("tls_cert_path", tls.certificatePath), ("tls_key_path", tls.keyPath),
            ("tls_root_certs_path", tls.rootCertificatesPath),
        ] {
            try Self.check(
                !path.isEmpty, "\(key) is empty; enable_ssl needs the path of a PEM file")
        }
    }

    /// Returns the ID of the node with the given endpoint: its position in `nodeEndpoints`,
    /// starting at 1.
    public func nodeID(of endpoint: String) -> UInt64? {
        nodeEndpoints.firstIndex(of: endpoint).map { UInt64($0) + 1 }
    }

    private static func check(_ holds: Bool, _ message: String) throws(RaftError) {
        if !holds { throw RaftError(.invalidConfiguration, message) }
    }
}

extension RaftClusterConfig: Codable {
    private enum CodingKeys: String, CodingKey {
        case clusterID = "cluster_id"
        case nodeEndpoints = "node_endpoints"
        case isNewCluster = "new_cluster"
        case electionTimeout = "election_timeout_ms"
        case heartbeatInterval = "heartbeat_interval_ms"
        case snapshotDistance = "snapshot_distance"
        case enablePreVote = "enable_pre_vote"
        case leaseReads = "lease_reads"
        case leaderPriority = "leader_priority"
        case transferBytesPerSecond = "transfer_bytes_per_second"
        case enableSSL = "enable_ssl"
        case tlsCertificatePath = "tls_cert_path"
        case tlsKeyPath = "tls_key_path"
        case tlsRootCertificatesPath = "tls_root_certs_path"
    }

    public init(from decoder: any Decoder) throws {
        let values = try decoder.container(keyedBy: CodingKeys.self)
        self.init(
            clusterID: try values.decode(String.self, forKey: .clusterID),
            nodeEndpoints: try values.decode([String].self, forKey: .nodeEndpoints))
        if let milliseconds = try values.decodeIfPresent(Int64.self, forKey: .electionTimeout) {
            electionTimeout = .milliseconds(milliseconds)
        }
        if let milliseconds = try values.decodeIfPresent(Int64.self, forKey: .heartbeatInterval) {
            heartbeatInterval = .milliseconds(milliseconds)
        }
        if let distance = try values.decodeIfPresent(UInt64.self, forKey: .snapshotDistance) {
            snapshotDistance = distance
        }
        if let enabled = try values.decodeIfPresent(Bool.self, forKey: .enablePreVote) {
            enablePreVote = enabled
        }
        isNewCluster = try values.decodeIfPresent(Bool.self, forKey: .isNewCluster) ?? false
        leaseReads = try values.decodeIfPresent(Bool.self, forKey: .leaseReads) ?? false
        leaderPriority = try values.decodeIfPresent(UInt64.self, forKey: .leaderPriority) ?? 0
        transferBytesPerSecond =
            try values.decodeIfPresent(Int.self, forKey: .transferBytesPerSecond) ?? 0
        if try values.decodeIfPresent(Bool.self, forKey: .enableSSL) ?? false {
            func path(_ key: CodingKeys) throws -> String {
                try values.decodeIfPresent(String.self, forKey: key) ?? ""
            }
            tls = RaftTLS(
                certificatePath: try path(.tlsCertificatePath), keyPath: try path(.tlsKeyPath),
                rootCertificatesPath: try path(.tlsRootCertificatesPath))
        } else {
            for key in [CodingKeys.tlsCertificatePath, .tlsKeyPath, .tlsRootCertificatesPath] {
                try Self.check(
                    !values.contains(key),
                    "\(key.rawValue) is set, but enable_ssl isn't true: set it, or remove \(key.rawValue)"
                )
            }
        }
        try validate()
    }

    public func encode(to encoder: any Encoder) throws {
        var values = encoder.container(keyedBy: CodingKeys.self)
        try values.encode(clusterID, forKey: .clusterID)
        try values.encode(nodeEndpoints, forKey: .nodeEndpoints)
        try values.encode(electionTimeout.wholeMilliseconds, forKey: .electionTimeout)
        try values.encode(heartbeatInterval.wholeMilliseconds, forKey: .heartbeatInterval)
        try values.encode(snapshotDistance, forKey: .snapshotDistance)
        try values.encode(enablePreVote, forKey: .enablePreVote)
        if isNewCluster { try values.encode(true, forKey: .isNewCluster) }
        if leaseReads { try values.encode(true, forKey: .leaseReads) }
        if leaderPriority > 0 { try values.encode(leaderPriority, forKey: .leaderPriority) }
        if transferBytesPerSecond > 0 {
            try values.encode(transferBytesPerSecond, forKey: .transferBytesPerSecond)
        }
        try values.encode(tls != nil, forKey: .enableSSL)
        try values.encodeIfPresent(tls?.certificatePath, forKey: .tlsCertificatePath)
        try values.encodeIfPresent(tls?.keyPath, forKey: .tlsKeyPath)
        try values.encodeIfPresent(tls?.rootCertificatesPath, forKey: .tlsRootCertificatesPath)
    }
}

extension Duration {
    package var wholeMilliseconds: Int64 {
        let (seconds, attoseconds) = components
        return seconds * 1000 + attoseconds / 1_000_000_000_000_000
    }

    package var wholeNanoseconds: Int64 {
        let (seconds, attoseconds) = components
        return seconds * 1_000_000_000 + attoseconds / 1_000_000_000
    }
}

extension MemberSettings {
    init(_ config: RaftClusterConfig, endpoint: String, isJoining: Bool) {
        self.init(
            clusterID: config.clusterID, founders: RaftMembers(founding: config.nodeEndpoints),
            endpoint: endpoint)
        self.isJoining = isJoining
        isNewCluster = config.isNewCluster
        leaseReads = config.leaseReads
        leaderPriority = config.leaderPriority
        zone = config.zone
        leaderZone = config.leaderZone
        addresses = config.network.addresses.map(\.description)
    }
}
