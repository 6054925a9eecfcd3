internal import Configuration
internal import Logging
internal import MarbleCluster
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
        let endpoint = try Self.endpoint(try await required(.endpoint), "endpoint (--endpoint)")
        var joined: Endpoint?
        if let text = try await string(.join) {
            joined = try Self.endpoint(text, "join (--join)")
        }
        var nodes: [Endpoint] = []
        for text in try await endpoints(isOptional: joined != nil) {
            nodes.append(try Self.endpoint(text, "node_endpoints (--nodes)"))
        }
        if nodes.isEmpty { nodes = [endpoint] }
        var advertised: Endpoint?
        if let text = try await string(.advertisedEndpoint) {
            advertised = try Self.endpoint(text, "advertised_endpoint (--advertised-endpoint)")
        }
        var configuration = try NodeConfiguration(
            endpoint: endpoint,
            advertisedEndpoint: advertised,
            nodeEndpoints: nodes,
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
            logLevel: try await level(), logLevels: try await levels(),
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
        if let byteCount = try await number(.changesByteCountMax) {
            configuration.changesByteCountMax = byteCount
        }
        if let byteCount = try await number(.archiveLogByteCountMax) {
            configuration.archiveLogByteCountMax = byteCount
        }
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
        try configuration.validateAssignedSettings()
        configuration.listenHost = try await string(.listenHost)
        configuration.allowedHosts = try await strings(.allowedHosts) ?? []
        if let host = configuration.allowedHosts.first(where: {
            $0.contains(":") || $0.contains("/")
        }) {
            throw ServerError(
                .configuration,
                "allowed_hosts (--allowed-hosts): \"\(host)\" is not a host name; omit the scheme and the port"
            )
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
        for text in try await strings(.peerAddresses) ?? [] {
            network.addresses.append(try Self.endpoint(text, "peer_addresses (--peer-addresses)"))
        }
        network.compression = try await choice(.peerCompression) ?? network.compression
        network.rdma = try await choice(.rdma) ?? network.rdma
        return network
    }

    /// Reads a setting that accepts one of a few words.
    private func choice<Choice: RawRepresentable<String> & CaseIterable>(
        _ key: NodeSetting
    ) async throws(ServerError) -> Choice? {
        guard let text = try await string(key) else { return nil }
        guard let choice = Choice(rawValue: text) else {
            let words = Choice.allCases.map(\.rawValue).joined(separator: ", ")
            throw ServerError(
                .configuration, "\(key.rawValue) must be one of \(words), not \"\(text)\"")
        }
        return choice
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
        if let text = try await string(.tlsClientAuthentication) {
            guard let wanted = NodeSecurity.ClientAuthentication(rawValue: text) else {
                throw ServerError(
                    .configuration,
                    "tls_client_auth must be one of none, optional, required, not \"\(text)\"")
            }
            tls.clientAuthentication = wanted
        }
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

    private static func endpoint(
        _ text: String, _ field: String
    ) throws(ServerError) -> Endpoint {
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

    private func missing(_ key: NodeSetting) -> ServerError {
        let value = key.declaration.placeholder.map { " \($0)" } ?? ""
        return ServerError(
            .configuration,
            "\(key.rawValue) is missing: specify --\(key.flagName)\(value), \(key.environmentName) in the"
                + " environment, or \"\(key.rawValue)\" in the configuration file")
    }

    private func malformed(_ key: NodeSetting, _ error: any Error) -> ServerError {
        // The command line and the file were checked already, so it is the environment's text.
        ServerError(
            .configuration, "\(key.environmentName) must be \(key.declaration.kind.description)",
            cause: error)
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
        do {
            return try await reader.fetchString(forKey: ConfigKey([key.rawValue]))
        } catch {
            throw malformed(key, error)
        }
    }

    private func endpoints(isOptional: Bool) async throws(ServerError) -> [String] {
        let texts = try await strings(.nodeEndpoints) ?? []
        guard isOptional || !texts.isEmpty else { throw missing(.nodeEndpoints) }
        return texts
    }

    private func strings(_ key: NodeSetting) async throws(ServerError) -> [String]? {
        do {
            let texts = try await reader.fetchStringArray(forKey: ConfigKey([key.rawValue]))
            return texts?.map { SavedText.trimmed($0) }
        } catch {
            throw malformed(key, error)
        }
    }

    private func number(_ key: NodeSetting) async throws(ServerError) -> Int? {
        let number: Int?
        do {
            number = try await reader.fetchInt(forKey: ConfigKey([key.rawValue]))
        } catch {
            throw malformed(key, error)
        }
        if let number { try key.check(number) }
        return number
    }

    private func milliseconds(_ key: NodeSetting) async throws(ServerError) -> Duration? {
        try await number(key).map { .milliseconds($0) }
    }

    private func boolean(_ key: NodeSetting) async throws(ServerError) -> Bool? {
        do {
            return try await reader.fetchBool(forKey: ConfigKey([key.rawValue]))
        } catch {
            throw malformed(key, error)
        }
    }

    private func level() async throws(ServerError) -> Logger.Level {
        guard let text = try await string(.logLevel) else { return .info }
        return try Logger.Level(name: text, of: "log_level")
    }

    private func levels() async throws(ServerError) -> [LogComponent: Logger.Level] {
        try LogComponent.levels(try await strings(.logLevels) ?? [], of: "log_levels")
    }
}
