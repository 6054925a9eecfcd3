internal import Configuration

/// The settings from one source, such as the command line. A `nil` value defers to the next source.
public struct NodeSettings: Sendable {
    public var endpoint: String?
    public var advertisedEndpoint: String?
    public var listenHost: String?
    public var allowedHosts: [String]?
    public var enablePostgres: Bool?
    public var postgresDialectDatabases: [String]?
    public var nodeEndpoints: [String]?
    public var isNewCluster: Bool?
    public var join: String?
    public var isWitness: Bool?
    public var clusterID: String?
    public var dataDirectory: String?
    public var electionTimeoutMilliseconds: Int?
    public var heartbeatIntervalMilliseconds: Int?
    public var snapshotDistance: Int?
    public var enablePreVote: Bool?
    public var leaseReads: Bool?
    public var leaderPriority: Int?
    public var transferBytesPerSecond: Int?
    public var messageByteCountMax: Int?
    public var memoryByteCountMax: Int?
    public var changesByteCountMax: Int?
    /// The maximum size of the rows that one statement or transaction writes, in bytes.
    public var transactionByteCountMax: Int?
    /// The size of a view's pending changes from which the holders of shards refresh it, in bytes.
    public var shardRefreshByteCountMin: Int?
    public var replayByteCountMax: Int?
    public var archiveLogByteCountMax: Int?
    public var stalledReadTimeoutMilliseconds: Int?
    public var logLevel: String?
    /// Log levels per component, each in the form `component=level`.
    public var logLevels: [String]?
    public var zone: String?
    public var leaderZone: String?
    public var peerAddresses: [String]?
    public var peerCompression: String?
    public var rdma: String?
    public var shardReplicaCount: Int?
    public var repairDelayMilliseconds: Int?
    public var moveBytesPerSecond: Int?
    public var scrubBytesPerSecond: Int?
    public var scrubIntervalMilliseconds: Int?
    public var sqlLibraryPath: String?
    public var sqlMemoryByteCountMax: Int?
    public var sqlSpillByteCountMax: Int?
    public var sqlStatementCountMax: Int?
    public var sqlStatementTimeoutMilliseconds: Int?
    public var connectorHosts: [String]?
    public var secretsDirectory: String?
    public var connectorMemoryByteCountMax: Int?
    public var enableSSL: Bool?
    public var tlsCertificatePath: String?
    public var tlsKeyPath: String?
    public var tlsRootCertificatesPath: String?
    public var tlsClientAuthentication: String?
    public var accessListPath: String?
    public var jwtKeysPath: String?
    public var jwtIssuer: String?
    public var jwtAudience: String?
    public var sessionKeyPath: String?
    public var peerTokenPath: String?

    public init() {}

    /// The settings under their keys, for a configuration reader.
    var values: [AbsoluteConfigKey: ConfigValue] {
        var values: [AbsoluteConfigKey: ConfigValue] = [:]
        func set(_ key: NodeSetting, _ content: ConfigContent?) {
            guard let content else { return }
            values[AbsoluteConfigKey([key.rawValue])] = ConfigValue(content, isSecret: false)
        }
        set(.endpoint, endpoint.map { .string($0) })
        set(.advertisedEndpoint, advertisedEndpoint.map { .string($0) })
        set(.listenHost, listenHost.map { .string($0) })
        set(.allowedHosts, allowedHosts.map { .stringArray($0) })
        set(.connectorHosts, connectorHosts.map { .stringArray($0) })
        set(.secretsDirectory, secretsDirectory.map { .string($0) })
        set(.connectorMemoryByteCountMax, connectorMemoryByteCountMax.map { .int($0) })
        set(.enablePostgres, enablePostgres.map { .bool($0) })
        set(.postgresDialectDatabases, postgresDialectDatabases.map { .stringArray($0) })
        set(.nodeEndpoints, nodeEndpoints.map { .stringArray($0) })
        set(.join, join.map { .string($0) })
        set(.newCluster, isNewCluster.map { .bool($0) })
        set(.witness, isWitness.map { .bool($0) })
        set(.clusterID, clusterID.map { .string($0) })
        set(.dataDirectory, dataDirectory.map { .string($0) })
        set(.electionTimeout, electionTimeoutMilliseconds.map { .int($0) })
        set(.heartbeatInterval, heartbeatIntervalMilliseconds.map { .int($0) })
        set(.snapshotDistance, snapshotDistance.map { .int($0) })
        set(.enablePreVote, enablePreVote.map { .bool($0) })
        set(.leaseReads, leaseReads.map { .bool($0) })
        set(.leaderPriority, leaderPriority.map { .int($0) })
        set(.transferBytesPerSecond, transferBytesPerSecond.map { .int($0) })
        set(.messageByteCountMax, messageByteCountMax.map { .int($0) })
        set(.memoryByteCountMax, memoryByteCountMax.map { .int($0) })
        set(.changesByteCountMax, changesByteCountMax.map { .int($0) })
        set(.transactionByteCountMax, transactionByteCountMax.map { .int($0) })
        set(.shardRefreshByteCountMin, shardRefreshByteCountMin.map { .int($0) })
        set(.replayByteCountMax, replayByteCountMax.map { .int($0) })
        set(.archiveLogByteCountMax, archiveLogByteCountMax.map { .int($0) })
        set(.stalledReadTimeout, stalledReadTimeoutMilliseconds.map { .int($0) })
        set(.logLevel, logLevel.map { .string($0) })
        set(.logLevels, logLevels.map { .stringArray($0) })
        set(.zone, zone.map { .string($0) })
        set(.leaderZone, leaderZone.map { .string($0) })
        set(.peerAddresses, peerAddresses.map { .stringArray($0) })
        set(.peerCompression, peerCompression.map { .string($0) })
        set(.rdma, rdma.map { .string($0) })
        set(.shardReplicaCount, shardReplicaCount.map { .int($0) })
        set(.repairDelay, repairDelayMilliseconds.map { .int($0) })
        set(.moveBytesPerSecond, moveBytesPerSecond.map { .int($0) })
        set(.scrubBytesPerSecond, scrubBytesPerSecond.map { .int($0) })
        set(.scrubInterval, scrubIntervalMilliseconds.map { .int($0) })
        set(.sqlLibraryPath, sqlLibraryPath.map { .string($0) })
        set(.sqlMemoryByteCountMax, sqlMemoryByteCountMax.map { .int($0) })
        set(.sqlSpillByteCountMax, sqlSpillByteCountMax.map { .int($0) })
        set(.sqlStatementCountMax, sqlStatementCountMax.map { .int($0) })
        set(.sqlStatementTimeout, sqlStatementTimeoutMilliseconds.map { .int($0) })
        set(.enableSSL, enableSSL.map { .bool($0) })
        for (key, text) in [
            (.tlsCertificatePath, tlsCertificatePath), (.tlsKeyPath, tlsKeyPath),
            (.tlsRootCertificatesPath, tlsRootCertificatesPath),
            (.tlsClientAuthentication, tlsClientAuthentication),
            (.accessListPath, accessListPath), (.jwtKeysPath, jwtKeysPath),
            (.jwtIssuer, jwtIssuer), (.jwtAudience, jwtAudience),
            (.sessionKeyPath, sessionKeyPath), (.peerTokenPath, peerTokenPath),
        ] as [(NodeSetting, String?)] {
            set(key, text.map { .string($0) })
        }
        return values
    }
}
