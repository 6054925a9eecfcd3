/// The settings of a node: names, values that they take, defaults, and what they do. Command line, environment,
/// configuration file, checks and `docs/reference/configuration.md` have them from here.
///
/// The raw value is the key in the configuration file.
package enum NodeSetting: String, CaseIterable, Sendable {
    case endpoint
    case nodeEndpoints = "node_endpoints"
    case newCluster = "new_cluster"
    case join
    case witness
    case clusterID = "cluster_id"
    case dataDirectory = "data_dir"
    case advertisedEndpoint = "advertised_endpoint"
    case listenHost = "listen_host"
    case allowedHosts = "allowed_hosts"
    case enablePostgres = "enable_postgres"
    case postgresDialectDatabases = "postgres_dialect_databases"

    case electionTimeout = "election_timeout_ms"
    case heartbeatInterval = "heartbeat_interval_ms"
    case snapshotDistance = "snapshot_distance"
    case enablePreVote = "enable_pre_vote"
    case leaseReads = "lease_reads"
    case leaderPriority = "leader_priority"
    case transferBytesPerSecond = "transfer_bytes_per_second"
    case messageByteCountMax = "max_message_bytes"
    case memoryByteCountMax = "memory_budget_bytes"
    case changesByteCountMax = "changes_memory_bytes"
    case transactionByteCountMax = "max_transaction_bytes"
    case shardRefreshByteCountMin = "shard_refresh_min_bytes"
    case replayByteCountMax = "max_replay_bytes"
    case archiveLogByteCountMax = "archive_log_bytes"
    case stalledReadTimeout = "stalled_read_timeout_ms"
    case scrubBytesPerSecond = "scrub_bytes_per_second"
    case scrubInterval = "scrub_interval_ms"
    case logLevel = "log_level"
    case logLevels = "log_levels"

    case zone
    case leaderZone = "leader_zone"
    case peerAddresses = "peer_addresses"
    case peerCompression = "peer_compression"
    case rdma

    case shardReplicaCount = "shard_replicas"
    case repairDelay = "repair_after_ms"
    case moveBytesPerSecond = "move_bytes_per_second"

    case sqlLibraryPath = "sql_library_path"
    case sqlMemoryByteCountMax = "sql_memory_bytes"
    case sqlSpillByteCountMax = "sql_spill_bytes"
    case sqlStatementCountMax = "sql_statements_max"
    case sqlStatementTimeout = "sql_statement_timeout_ms"

    case connectorHosts = "connector_hosts"
    case secretsDirectory = "secrets_dir"
    case connectorMemoryByteCountMax = "connector_memory_bytes"

    case enableSSL = "enable_ssl"
    case tlsCertificatePath = "tls_cert_path"
    case tlsKeyPath = "tls_key_path"
    case tlsRootCertificatesPath = "tls_root_certs_path"
    case tlsClientAuthentication = "tls_client_auth"
    case accessListPath = "auth_tokens_path"
    case jwtKeysPath = "auth_jwt_keys_path"
    case jwtIssuer = "auth_jwt_issuer"
    case jwtAudience = "auth_jwt_audience"
    case sessionKeyPath = "auth_session_key_path"
    case peerTokenPath = "auth_peer_token_path"

    /// What a setting takes.
    package enum Kind: Sendable, Equatable {
        case text
        case list
        /// A whole number in these limits.
        case number(ClosedRange<Int>)
        case boolean

        var description: String {
            switch self {
            case .text: "a string"
            case .list: "an array of strings"
            case .number: "an integer"
            case .boolean: "true or false"
            }
        }
    }

    package struct Declaration: Sendable {
        package var kind = Kind.text
        /// What stands for the value in messages and in the command line's help.
        package var placeholder: String?
        /// The default, as people read it; empty where there is none.
        package var standard = ""
        /// What it is for, in a sentence or two. `{key}` names another setting.
        package var text: String
        /// What only the manual has room for, in Markdown.
        package var details = ""
        /// Whether it can change while a node runs, as `NodeConfiguration.change(_:to:)` does it.
        package var canChange = false
    }
}

/// Its names.
extension NodeSetting {
    package var environmentName: String { "MARBLE_" + rawValue.uppercased() }

    /// The flag's name, without hyphens in front.
    package var flagName: String {
        guard self != .nodeEndpoints else { return "nodes" }
        let bytes = rawValue.utf8.map { $0 == UInt8(ascii: "_") ? UInt8(ascii: "-") : $0 }
        return String(decoding: bytes, as: UTF8.self)
    }

    /// What the setting is for, with the flags of others.
    package var help: String {
        let text = filled { "--\($0.flagName)" }
        let standard = declaration.standard.filter { $0 != "`" }
        guard !standard.isEmpty, !standard.contains("required") else { return text }
        return "\(text.dropLast()) (default: \(standard))."
    }

    /// The tables in `docs/reference/configuration.md`, in the order of the settings.
    static var manualTables: [ManualTable] {
        var tables: [ManualTable] = []
        for setting in allCases {
            if let name = setting.beginningTable {
                tables.append(
                    ManualTable(name: name, columns: ["key", "default", "meaning"], rows: []))
            }
            tables[tables.count - 1].rows.append(setting.manualRow)
        }
        return tables
    }

    /// The table that begins with this setting.
    private var beginningTable: String? {
        switch self {
        case .endpoint: "settings of the cluster"
        case .electionTimeout: "settings of limits and logs"
        case .zone: "settings of the network"
        case .shardReplicaCount: "settings of shard placement"
        case .sqlLibraryPath: "settings of SQL"
        case .enableSSL: "settings of TLS and credentials"
        default: nil
        }
    }

    /// Key, default, meaning.
    private var manualRow: [String] {
        let details = declaration.details
        var text = filled { "`\($0.rawValue)`" }
        if !details.isEmpty { text += " \(details)." }
        if declaration.canChange { text += " Can change while the node runs." }
        return ["`\(rawValue)`", declaration.standard, String(text.dropLast())]
    }

    private func filled(_ name: (NodeSetting) -> String) -> String {
        // Every start of a node generates the help of all its flags, so the text is scanned only once.
        var (result, rest) = ("", declaration.text[...])
        while let open = rest.utf8.firstIndex(of: UInt8(ascii: "{")),
            let close = rest.utf8[open...].firstIndex(of: UInt8(ascii: "}"))
        {
            let key = String(rest[open..<close].dropFirst())
            result += rest[..<open] + (NodeSetting(rawValue: key).map(name) ?? "{\(key)}")
            rest = rest[close...].dropFirst()
        }
        return result + rest
    }
}

/// Its rules.
extension NodeSetting {
    /// Those of which all nodes should have the same value.
    static let common: [NodeSetting] = [
        .electionTimeout, .heartbeatInterval, .snapshotDistance, .messageByteCountMax,
        .enablePreVote, .leaseReads, .shardReplicaCount, .repairDelay, .leaderZone,
    ]

    /// Throws where a number is outside the setting's limits.
    func check(_ number: Int) throws(ServerError) {
        guard case .number(let limits) = declaration.kind, !limits.contains(number) else { return }
        let rule =
            limits.upperBound == .max
            ? "at least \(limits.lowerBound)"
            : "from \(limits.lowerBound) to \(limits.upperBound)"
        throw ServerError(.configuration, "\(rawValue) must be \(rule), not \(number)")
    }
}
