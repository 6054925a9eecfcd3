internal import Configuration
internal import Logging
internal import MarbleCluster
internal import MarbleConnector
internal import MarbleEnvironment
internal import MarbleJSON

extension NodeConfiguration {
    /// Loads the configuration. `flags` take precedence over the `MARBLE_…` environment variables,
    /// and those over the configuration file. Whitespace around a value is ignored.
    ///
    /// - Parameters:
    ///   - flags: The settings from the command line.
    ///   - environment: The process's environment variables.
    ///   - file: The path of the configuration file; `nil` uses `MARBLE_CONFIG`, if set.
    /// - Throws: A configuration error that names the setting and the remedy.
    public static func load(
        flags: NodeSettings, environment: [String: String], file: String?
    ) async throws(ServerError) -> NodeConfiguration {
        let environment = Self.trimmed(environment)
        let flagValues = flags.values
        var providers: [any ConfigProvider] = [
            InMemoryProvider(name: "command line", values: flagValues),
            EnvironmentVariablesProvider(environmentVariables: environment)
                .prefixKeys(with: "marble"),
        ]
        let path = file ?? environment["MARBLE_CONFIG"]
        var fileValues: [AbsoluteConfigKey: ConfigValue] = [:]
        if let path {
            fileValues = try NodeConfigurationFile(path: path).values
            providers.append(InMemoryProvider(name: "file", values: fileValues))
        }
        var configuration = try await NodeConfigurationLoader(
            reader: ConfigReader(providers: providers)
        ).load()
        var origin = NodeConfigurationOrigin(flags: flags, environment: environment, filePath: path)
        for setting in NodeSetting.allCases {
            let key = AbsoluteConfigKey([setting.rawValue])
            origin.sources[setting] =
                flagValues[key] != nil
                ? .flag
                : environment[setting.environmentName] != nil
                    ? .environment : fileValues[key] != nil ? .file : .default
        }
        configuration.origin = origin
        return configuration
    }

    /// Trims all values but the data directory, which is trimmed later: numbers and booleans are parsed
    /// from the text as it is.
    private static func trimmed(_ environment: [String: String]) -> [String: String] {
        var trimmed = environment.mapValues { SavedText.trimmed($0) }
        let directory = NodeSetting.dataDirectory.environmentName
        trimmed[directory] = environment[directory]
        return trimmed
    }
}

/// Fetches each key from the sources and turns what is missing or malformed into a message.
private struct NodeConfigurationLoader {
    let reader: ConfigReader

    func load() async throws(ServerError) -> NodeConfiguration {
        let endpoint = try Self.endpoint(try await required(.endpoint), .endpoint)
        let joined: Endpoint? = try await self.endpoint(.join)
        let nodes: [Endpoint] = try await endpoints(.nodeEndpoints)
        guard joined != nil || !nodes.isEmpty else { throw missing(.nodeEndpoints) }
        var configuration = try NodeConfiguration(
            endpoint: endpoint,
            advertisedEndpoint: try await self.endpoint(.advertisedEndpoint),
            nodeEndpoints: nodes.isEmpty ? [endpoint] : nodes,
            joinedEndpoint: joined,
            clusterID: try await required(.clusterID),
            dataDirectory: try await dataDirectory(),
            electionTimeout: try await milliseconds(.electionTimeout)
                ?? NodeConfiguration.electionTimeoutDefault,
            heartbeatInterval: try await milliseconds(.heartbeatInterval)
                ?? NodeConfiguration.heartbeatIntervalDefault,
            snapshotDistance: try await number(.snapshotDistance)
                ?? NodeConfiguration.snapshotDistanceDefault,
            enablePreVote: try await boolean(.enablePreVote) ?? true,
            messageByteCountMax: try await number(.messageByteCountMax)
                ?? NodeConfiguration.messageByteCountMaxDefault,
            memoryByteCountMax: try await number(.memoryByteCountMax),
            logLevel: try await choice(.logLevel) ?? .info, logLevels: try await levels(),
            security: try await security())
        configuration.isWitness = try await boolean(.witness) ?? false
        guard !configuration.isWitness || joined != nil || configuration.isMember else {
            throw ServerError(
                .configuration,
                "witness (--witness) needs join (--join): start the data nodes first, then specify the endpoint of one of them"
            )
        }
        configuration.isNewCluster = try await boolean(.newCluster) ?? false
        guard !configuration.isNewCluster || joined == nil else {
            throw ServerError(
                .configuration,
                "new_cluster (--new-cluster) bootstraps a cluster, and join (--join) joins a running cluster; specify only one of them"
            )
        }
        configuration.leaseReads = try await boolean(.leaseReads) ?? false
        guard configuration.enablePreVote || !configuration.leaseReads else {
            throw ServerError(.configuration, "lease_reads needs enable_pre_vote")
        }
        configuration.leaderPriority = try await number(.leaderPriority) ?? 0
        configuration.transferBytesPerSecond = try await number(.transferBytesPerSecond) ?? 0
        configuration.changesByteCountMax =
            try await number(.changesByteCountMax) ?? configuration.changesByteCountMax
        configuration.transactionByteCountMax =
            try await number(.transactionByteCountMax) ?? configuration.transactionByteCountMax
        configuration.shardRefreshByteCountMin =
            try await number(.shardRefreshByteCountMin) ?? configuration.shardRefreshByteCountMin
        configuration.replayByteCountMax =
            try await number(.replayByteCountMax) ?? configuration.replayByteCountMax
        configuration.archiveLogByteCountMax =
            try await number(.archiveLogByteCountMax) ?? configuration.archiveLogByteCountMax
        configuration.stalledReadTimeout =
            try await milliseconds(.stalledReadTimeout) ?? configuration.stalledReadTimeout
        configuration.zone = try await string(.zone) ?? ""
        configuration.leaderZone = try await string(.leaderZone) ?? ""
        configuration.network = try await network()
        configuration.shardReplicaCount =
            try await number(.shardReplicaCount) ?? configuration.shardReplicaCount
        configuration.repairDelay =
            try await milliseconds(.repairDelay) ?? configuration.repairDelay
        configuration.moveBytesPerSecond =
            try await number(.moveBytesPerSecond) ?? configuration.moveBytesPerSecond
        configuration.scrubBytesPerSecond =
            try await number(.scrubBytesPerSecond) ?? configuration.scrubBytesPerSecond
        configuration.scrubInterval =
            try await milliseconds(.scrubInterval) ?? configuration.scrubInterval
        try configuration.validateAssignedSettings()
        configuration.listenHost = try await string(.listenHost)
        configuration.enablePostgres = try await boolean(.enablePostgres) ?? true
        configuration.postgresDialectDatabases = try await strings(.postgresDialectDatabases) ?? []
        configuration.allowedHosts = try await strings(.allowedHosts) ?? []
        if let host = configuration.allowedHosts.first(where: {
            $0.contains(":") || $0.contains("/")
        }) {
            throw ServerError(
                .configuration,
                "allowed_hosts (--allowed-hosts): \"\(host)\" is not a host name; omit the scheme and the port"
            )
        }
        configuration.connectors.hosts = try await strings(.connectorHosts) ?? []
        do { _ = try PermittedHosts(configuration.connectors.hosts) } catch {
            throw ServerError(.configuration, "connector_hosts (--connector-hosts): \(error)")
        }
        configuration.connectors.secretsDirectory = try await path(.secretsDirectory)
        if let byteCount = try await number(.connectorMemoryByteCountMax) {
            configuration.connectors.memoryByteCountMax = byteCount
        }
        configuration.sql.libraryPath = try await path(.sqlLibraryPath)
        if let byteCount = try await number(.sqlMemoryByteCountMax) {
            configuration.sql.memoryByteCountMax = byteCount
            configuration.sql.spillByteCountMax = 4 * min(byteCount, Int.max / 4)
        }
        configuration.sql.spillByteCountMax =
            try await number(.sqlSpillByteCountMax) ?? configuration.sql.spillByteCountMax
        configuration.sql.statementCountMax =
            try await number(.sqlStatementCountMax) ?? configuration.sql.statementCountMax
        configuration.sql.statementTimeout = .milliseconds(
            try await number(.sqlStatementTimeout) ?? 0)
        return configuration
    }

    private func network() async throws(ServerError) -> PeerNetworkSettings {
        var network = PeerNetworkSettings()
        network.addresses = try await endpoints(.peerAddresses)
        network.compression = try await choice(.peerCompression) ?? network.compression
        network.rdma = try await choice(.rdma) ?? network.rdma
        return network
    }

    /// Reads a setting that accepts one of a few words.
    private func choice<Choice: RawRepresentable<String> & CaseIterable>(
        _ key: NodeSetting
    ) async throws(ServerError) -> Choice? {
        guard let text = try await string(key) else { return nil }
        return try Choice(word: text, of: key.rawValue)
    }

    private func security() async throws(ServerError) -> NodeSecurity {
        var security = NodeSecurity()
        security.tls = try await tls()
        security.accessListPath = try await path(.accessListPath)
        security.jwtKeysPath = try await path(.jwtKeysPath)
        security.jwtIssuer = try await string(.jwtIssuer)
        security.jwtAudience = try await string(.jwtAudience)
        security.sessionKeyPath = try await path(.sessionKeyPath)
        security.peerTokenPath = try await path(.peerTokenPath)
        return security
    }

    private func tls() async throws(ServerError) -> NodeSecurity.TLS? {
        guard try await boolean(.enableSSL) ?? false else {
            for key in [
                NodeSetting.tlsCertificatePath, .tlsKeyPath, .tlsRootCertificatesPath,
                .tlsClientAuthentication,
            ] where try await string(key) != nil {
                throw ServerError(
                    .configuration,
                    "\(key.rawValue) is set, but enable_ssl isn't true: set it, or remove"
                        + " \(key.rawValue)")
            }
            return nil
        }
        guard let certificate = try await path(.tlsCertificatePath) else {
            throw missing(.tlsCertificatePath)
        }
        guard let key = try await path(.tlsKeyPath) else { throw missing(.tlsKeyPath) }
        var tls = NodeSecurity.TLS(certificatePath: certificate, keyPath: key)
        tls.rootCertificatesPath = try await path(.tlsRootCertificatesPath)
        tls.clientAuthentication =
            try await choice(.tlsClientAuthentication) ?? tls.clientAuthentication
        return tls
    }

    private func path(_ key: NodeSetting) async throws(ServerError) -> String? {
        let text = try await string(key)
        guard text != "" else {
            throw ServerError(
                .configuration, "\(key.rawValue) is empty; specify the path of a file")
        }
        return text
    }

    private static func endpoint(_ text: String, _ key: NodeSetting) throws(ServerError) -> Endpoint
    {
        let field: String = "\(key.rawValue) (--\(key.flagName))"
        let endpoint: Endpoint
        do {
            endpoint = try Endpoint(text, field: field)
        } catch {
            throw ServerError(.configuration, error.message, cause: error)
        }
        guard endpoint.port > 0 else {
            throw ServerError(
                .configuration, "\(field): \"\(text)\" has no port from 1 to 65535")
        }
        return endpoint
    }

    private func endpoint(_ key: NodeSetting) async throws(ServerError) -> Endpoint? {
        try await string(key).map { text throws(ServerError) in try Self.endpoint(text, key) }
    }

    private func endpoints(_ key: NodeSetting) async throws(ServerError) -> [Endpoint] {
        let texts: [String] = try await strings(key) ?? []
        return try texts.map { text throws(ServerError) in try Self.endpoint(text, key) }
    }

    private func missing(_ key: NodeSetting) -> ServerError {
        let value = key.declaration.placeholder.map { " \($0)" } ?? ""
        return ServerError(
            .configuration,
            "\(key.rawValue) is missing: specify --\(key.flagName)\(value), \(key.environmentName) in the"
                + " environment, or \"\(key.rawValue)\" in the configuration file")
    }

    private func fetch<Value>(_ key: NodeSetting, _ read: (ConfigKey) async throws -> Value?)
        async throws(ServerError) -> Value?
    {
        do { return try await read(ConfigKey([key.rawValue])) } catch {
            // The command line and the file were checked already, so it is the environment's text.
            throw ServerError(
                .configuration,
                "\(key.environmentName) must be \(key.declaration.kind.description)",
                cause: error)
        }
    }

    private func required(_ key: NodeSetting) async throws(ServerError) -> String {
        guard let text = try await string(key) else { throw missing(key) }
        return text
    }

    /// A directory whose name has blanks around it is used if it is there: what a node has written must be found
    /// again.
    private func dataDirectory() async throws(ServerError) -> String {
        guard let text = try await untrimmed(.dataDirectory) else {
            throw missing(.dataDirectory)
        }
        let isThere = (try? PosixFileSystem().exists(text)) ?? false
        return isThere ? text : SavedText.trimmed(text)
    }

    private func string(_ key: NodeSetting) async throws(ServerError) -> String? {
        try await untrimmed(key).map { SavedText.trimmed($0) }
    }

    private func untrimmed(_ key: NodeSetting) async throws(ServerError) -> String? {
        try await fetch(key) { try await reader.fetchString(forKey: $0) }
    }

    private func strings(_ key: NodeSetting) async throws(ServerError) -> [String]? {
        let texts: [String]? = try await fetch(key) {
            try await reader.fetchStringArray(forKey: $0)
        }
        return texts?.map { SavedText.trimmed($0) }
    }

    private func number(_ key: NodeSetting) async throws(ServerError) -> Int? {
        let number: Int? = try await fetch(key) { try await reader.fetchInt(forKey: $0) }
        if let number { try key.check(number) }
        return number
    }

    private func milliseconds(_ key: NodeSetting) async throws(ServerError) -> Duration? {
        try await number(key).map { .milliseconds($0) }
    }

    private func boolean(_ key: NodeSetting) async throws(ServerError) -> Bool? {
        try await fetch(key) { try await reader.fetchBool(forKey: $0) }
    }

    private func levels() async throws(ServerError) -> [LogComponent: Logger.Level] {
        try LogComponent.levels(try await strings(.logLevels) ?? [], of: "log_levels")
    }
}
