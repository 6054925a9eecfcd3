internal import Logging
internal import MarbleCluster
internal import MarbleDB
internal import MarbleJSON

/// Where a setting's value comes from.
enum NodeSettingSource: String, Sendable {
    case flag, environment, file, `default`
    /// The program that runs the node has made its configuration.
    case program
    /// It was changed while the node runs.
    case changed
}

/// What a configuration was read from, so that it can be read again.
struct NodeConfigurationOrigin: Sendable {
    var flags: NodeSettings
    var environment: [String: String]
    /// The configuration file; nil where there is none.
    var filePath: String?
    var sources: [NodeSetting: NodeSettingSource] = [:]
}

/// What becomes of a node's settings while it runs.
extension NodeConfiguration {
    func source(of setting: NodeSetting) -> NodeSettingSource {
        changedSettings.contains(setting) ? .changed : startSource(of: setting)
    }

    /// Where the next start has the setting from.
    private func startSource(of setting: NodeSetting) -> NodeSettingSource {
        origin.map { $0.sources[setting] ?? .default } ?? .program
    }

    /// How an operator changes the setting for the next start.
    func remedy(for setting: NodeSetting) -> String {
        switch startSource(of: setting) {
        case .flag: "change the flag --\(setting.flagName)"
        case .environment: "change \(setting.environmentName) in its environment"
        case .program: "change it in the program that runs the node"
        case .file, .default, .changed:
            origin?.filePath.map { "write it to \($0)" }
                ?? "start the node with --\(setting.flagName)"
        }
    }

    /// Changes a setting while the node runs, by the rules of its start.
    ///
    /// - Parameter text: the value as an environment variable has it.
    /// - Throws: a configuration error: the value breaks a rule, or the setting needs a restart.
    mutating func change(_ setting: NodeSetting, to text: String) throws(ServerError) {
        switch setting {
        case .snapshotDistance: snapshotDistance = try setting.number(text)
        case .leaderPriority: leaderPriority = try setting.number(text)
        case .transferBytesPerSecond: transferBytesPerSecond = try setting.number(text)
        case .memoryByteCountMax: memoryByteCountMax = try setting.number(text)
        case .changesByteCountMax: changesByteCountMax = try setting.number(text)
        case .transactionByteCountMax: transactionByteCountMax = try setting.number(text)
        case .shardRefreshByteCountMin: shardRefreshByteCountMin = try setting.number(text)
        case .replayByteCountMax: replayByteCountMax = try setting.number(text)
        case .archiveLogByteCountMax: archiveLogByteCountMax = try setting.number(text)
        case .stalledReadTimeout: stalledReadTimeout = .milliseconds(try setting.number(text))
        case .shardReplicaCount: shardReplicaCount = try setting.number(text)
        case .repairDelay: repairDelay = .milliseconds(try setting.number(text))
        case .moveBytesPerSecond: moveBytesPerSecond = try setting.number(text)
        case .scrubBytesPerSecond: scrubBytesPerSecond = try setting.number(text)
        case .scrubInterval: scrubInterval = .milliseconds(try setting.number(text))
        case .logLevel: logLevel = try Logger.Level(word: text, of: setting.rawValue)
        case .logLevels:
            let texts = text.split(separator: ",").map { SavedText.trimmed(String($0)) }
            logLevels = try LogComponent.levels(texts, of: setting.rawValue)
        case .sqlMemoryByteCountMax:
            sql.memoryByteCountMax = try setting.number(text)
            if source(of: .sqlSpillByteCountMax) == .default {
                sql.spillByteCountMax = 4 * min(sql.memoryByteCountMax, Int.max / 4)
            }
        case .sqlSpillByteCountMax: sql.spillByteCountMax = try setting.number(text)
        case .sqlStatementCountMax: sql.statementCountMax = try setting.number(text)
        case .sqlStatementTimeout: sql.statementTimeout = .milliseconds(try setting.number(text))
        default:
            throw ServerError(
                .configuration,
                "\(setting.rawValue) can't change while a node runs: \(remedy(for: setting)), and restart the node"
            )
        }
        changedSettings.insert(setting)
    }

    /// The settings that were changed while the node runs, as `name=value;…`.
    var changesText: String {
        NodeSetting.allCases.filter(changedSettings.contains)
            .map { "\($0.rawValue)=\(value(of: $0).settingText ?? "")" }.joined(separator: ";")
    }

    /// Repeats the changes of a `changesText`. It skips invalid ones, because the program may have been replaced since.
    package mutating func repeatChanges(_ text: String) {
        for item in text.split(separator: ";") {
            let name: Substring = item.prefix { $0 != "=" }
            guard let setting = NodeSetting(rawValue: String(name)) else { continue }
            try? change(setting, to: String(item.dropFirst(name.count + 1)))
        }
    }

    /// Takes what can change while the node runs from the settings that a start would have now.
    ///
    /// - Returns: the settings that have other values since, and those that will have them after a restart.
    mutating func take(
        _ new: NodeConfiguration
    ) throws(ServerError) -> (changed: [NodeSetting], waiting: [NodeSetting]) {
        let different = NodeSetting.allCases.filter { value(of: $0) != new.value(of: $0) }
        let changed = different.filter(\.declaration.canChange)
        for setting in changed { try change(setting, to: new.value(of: setting).settingText ?? "") }
        for setting in NodeSetting.allCases where setting.declaration.canChange {
            origin?.sources[setting] = new.origin?.sources[setting]
        }
        changedSettings = []
        return (changed, different.filter { !$0.declaration.canChange })
    }

    /// The memory for new rows, whether it is given or not.
    private var memoryByteCount: Int {
        var limits = DatabaseConfiguration()
        limits.memoryByteCountMax = memoryByteCountMax
        return limits.memoryByteCount
    }

    /// A setting's value as the configuration file would have it; null where it has none. Secrets are in files of their
    /// own, which the settings only name.
    func value(of setting: NodeSetting) -> JSONValue {
        func text(_ text: String?) -> JSONValue { text.map { .string($0) } ?? .null }
        func number(_ number: Int) -> JSONValue { .integer(Int64(number)) }
        func milliseconds(_ time: Duration) -> JSONValue {
            number(Int(clamping: time.wholeMilliseconds))
        }
        return switch setting {
        case .endpoint: text(endpoint.description)
        case .nodeEndpoints: .array(nodeEndpoints.map { .string($0.description) })
        case .join: text(joinedEndpoint?.description)
        case .newCluster: .bool(isNewCluster)
        case .witness: .bool(isWitness)
        case .clusterID: text(clusterID)
        case .dataDirectory: text(dataDirectory)
        case .advertisedEndpoint: text((advertisedEndpoint ?? endpoint).description)
        case .listenHost: text(listenHost ?? endpoint.host)
        case .allowedHosts: .array(allowedHosts.map { .string($0) })
        case .enablePostgres: .bool(enablePostgres)
        case .postgresDialectDatabases: .array(postgresDialectDatabases.map { .string($0) })
        case .connectorHosts: .array(connectors.hosts.map { .string($0) })
        case .secretsDirectory: text(connectors.secretsDirectory)
        case .connectorMemoryByteCountMax: number(connectors.memoryByteCountMax)
        case .archiveLogByteCountMax: number(archiveLogByteCountMax)
        case .stalledReadTimeout: milliseconds(stalledReadTimeout)
        case .electionTimeout: milliseconds(electionTimeout)
        case .heartbeatInterval: milliseconds(heartbeatInterval)
        case .snapshotDistance: number(snapshotDistance)
        case .enablePreVote: .bool(enablePreVote)
        case .leaseReads: .bool(leaseReads)
        case .leaderPriority: number(leaderPriority)
        case .transferBytesPerSecond: number(transferBytesPerSecond)
        case .messageByteCountMax: number(messageByteCountMax)
        case .memoryByteCountMax: number(memoryByteCount)
        case .changesByteCountMax: number(changesByteCountMax)
        case .transactionByteCountMax: number(transactionByteCountMax)
        case .shardRefreshByteCountMin: number(shardRefreshByteCountMin)
        case .replayByteCountMax: number(replayByteCountMax)
        case .logLevel: text(logLevel.rawValue)
        case .logLevels:
            .array(logLevels.map { "\($0.key.rawValue)=\($0.value)" }.sorted().map { .string($0) })
        case .zone: text(zone.isEmpty ? nil : zone)
        case .leaderZone: text(leaderZone.isEmpty ? nil : leaderZone)
        case .peerAddresses: .array(network.addresses.map { .string($0.description) })
        case .peerCompression: text(network.compression.rawValue)
        case .rdma: text(network.rdma.rawValue)
        case .shardReplicaCount: number(shardReplicaCount)
        case .repairDelay: milliseconds(repairDelay)
        case .moveBytesPerSecond: number(moveBytesPerSecond)
        case .scrubBytesPerSecond: number(scrubBytesPerSecond)
        case .scrubInterval: milliseconds(scrubInterval)
        case .sqlLibraryPath: text(sql.libraryPath)
        case .sqlMemoryByteCountMax: number(sql.memoryByteCountMax)
        case .sqlSpillByteCountMax: number(sql.spillByteCountMax)
        case .sqlStatementCountMax: number(sql.statementCountMax)
        case .sqlStatementTimeout: milliseconds(sql.statementTimeout)
        case .enableSSL: .bool(security.tls != nil)
        case .tlsCertificatePath: text(security.tls?.certificatePath)
        case .tlsKeyPath: text(security.tls?.keyPath)
        case .tlsRootCertificatesPath: text(security.tls?.rootCertificatesPath)
        case .tlsClientAuthentication: text(security.tls?.clientAuthentication.rawValue)
        case .accessListPath: text(security.accessListPath)
        case .jwtKeysPath: text(security.jwtKeysPath)
        case .jwtIssuer: text(security.jwtIssuer)
        case .jwtAudience: text(security.jwtAudience)
        case .sessionKeyPath: text(security.sessionKeyPath)
        case .peerTokenPath: text(security.peerTokenPath)
        }
    }
}

extension NodeSetting {
    /// Throws a configuration error for what is no whole number, or one outside the setting's limits.
    fileprivate func number(_ text: String) throws(ServerError) -> Int {
        guard let number = Int(text) else {
            throw ServerError(
                .configuration,
                "\(rawValue) must be \(declaration.kind.description), not \"\(text)\"")
        }
        try check(number)
        return number
    }
}

extension JSONValue {
    /// A setting's value as an environment variable has it; nil for what no setting takes.
    var settingText: String? {
        switch self {
        case .bool(let flag): return "\(flag)"
        case .integer(let number): return "\(number)"
        case .string(let text): return SavedText.trimmed(text)
        case .array(let elements):
            let texts = elements.compactMap(\.stringValue)
            return texts.count == elements.count ? texts.joined(separator: ",") : nil
        case .null, .largeInteger, .number, .object: return nil
        }
    }
}
