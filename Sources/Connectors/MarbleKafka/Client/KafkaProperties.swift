internal import Foundation
internal import MarbleConnector

/// A file of `name=value` lines, for librdkafka and the schema registry. Errors name lines, because any text may be a secret.
struct KafkaProperties: Sendable {
    enum Registry: String {
        case userInfo = "basic.auth.user.info"
        case authority = "schema.registry.ssl.ca.location"
        case certificate = "schema.registry.ssl.certificate.location"
        case key = "schema.registry.ssl.key.location"
    }

    /// What exactly-once delivery depends on.
    static let fixed: [String: String] = [
        "isolation.level": "read_committed", "auto.offset.reset": "error",
        "enable.partition.eof": "true",
        "enable.auto.commit": "false", "enable.auto.offset.store": "false",
        "allow.auto.create.topics": "false",
    ]
    /// The defaults of consumers and producers.
    static let common: [String: String] = [
        "client.id": "marble", "socket.keepalive.enable": "true", "socket.nagle.disable": "true",
    ]
    /// The sizes limit the memory of prefetched messages, which are decompressed a whole response at a time.
    static let defaults: [String: String] = [
        "check.crcs": "true", "fetch.wait.max.ms": "100", "fetch.max.bytes": "524288",
        "queued.max.messages.kbytes": "16384",
        "queued.min.messages": "100000",
        // It must not exceed fetch.max.bytes, and does not limit received messages.
        "message.max.bytes": "524288",
    ]
    private static let unused: Set<String> = [
        "bootstrap.servers", "metadata.broker.list", "group.id", "auto.commit.enable", "debug",
        "log_level",
    ]
    /// The properties of a declared connector. Others can load libraries, run programs or call further servers.
    private static let confinedPrefixes: [String] = [
        "security.protocol", "sasl.mechanism", "sasl.username", "sasl.password", "ssl.ca.",
        "ssl.certificate.", "ssl.key.",
        "ssl.keystore.", "ssl.crl.location", "ssl.cipher.suites",
        "ssl.endpoint.identification.algorithm",
        "enable.ssl.certificate.verification", "client.id", "client.rack", "broker.address.family",
        "compression.", "fetch.",
        "queued.", "batch.", "linger.ms", "message.max.bytes", "receive.message.max.bytes",
        "socket.timeout.ms",
        "transaction.timeout.ms", "partitioner",
    ]
    private static let secretWords: [String] = [
        "password", "passphrase", "secret", ".pem", ".config",
    ]

    private(set) var client: [(name: String, value: String, place: String)] = []
    private(set) var registry: [Registry: String] = [:]

    /// - Parameter controlled: further properties that can have only the given value.
    init(path: String?, controlled: [String: String] = [:]) throws {
        let declared = try Confinement.current?.settings()
        try read(path, controlled: controlled, isConfined: declared != nil)
        guard let declared else { return }
        // The options of a definition override its file. Kerberos, which is librdkafka's default, would use the node's tickets.
        client =
            [("sasl.mechanism", "PLAIN", "a default")] + client
            + declared.sorted(by: <).map { ($0.key, $0.value, "an option") }
        for property in client
        where property.name.hasPrefix("sasl.mechanism")
            && !["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"].contains(property.value)
        {
            throw ConnectorError(
                "a declared source or sink requires the SASL mechanism PLAIN, SCRAM-SHA-256 or SCRAM-SHA-512"
            )
        }
    }

    private mutating func read(_ path: String?, controlled: [String: String], isConfined: Bool)
        throws
    {
        guard let path else { return }
        guard let text = try? String(contentsOfFile: path, encoding: .utf8) else {
            throw ConnectorError(
                "\(path) can't be read as UTF-8 text; check --properties and the file's permissions"
            )
        }
        for (index, line) in text.split(
            omittingEmptySubsequences: false, whereSeparator: \.isNewline
        ).enumerated() {
            let parts: [String] = line.split(
                separator: "=", maxSplits: 1, omittingEmptySubsequences: false
            )
            .map { $0.trimmingCharacters(in: .whitespaces) }
            guard parts != [""], !parts[0].hasPrefix("#") else { continue }
            let place: String = "\(path), line \(index + 1)"
            guard parts.count == 2 else {
                throw ConnectorError("\(place): name=value was expected")
            }
            // librdkafka accepts this prefix for the properties of topics.
            let name: String = String(parts[0].trimmingPrefix("topic."))
            guard (Self.fixed[name] ?? controlled[name] ?? parts[1]) == parts[1],
                !Self.unused.contains(name)
            else {
                throw ConnectorError("\(place): the command controls \(name); remove the line")
            }
            if let known = Registry(rawValue: name) {
                registry[known] = parts[1]
            } else if isConfined, !Self.confinedPrefixes.contains(where: name.hasPrefix) {
                throw ConnectorError(
                    "\(place): a declared source or sink can't have this property; remove the line")
            } else {
                client.append((parts[0], parts[1], place))
            }
        }
    }

    func without(_ name: String) -> KafkaProperties {
        var rest = self
        rest.client.removeAll { $0.name == name }
        return rest
    }

    /// Removes secrets from a message of librdkafka, which may quote single words of a value.
    func redacted(_ text: String) -> String {
        client.filter { property in Self.secretWords.contains { property.name.contains($0) } }
            .flatMap { $0.value.split(separator: " ") }.sorted { $0.count > $1.count }
            .reduce(text) { $0.replacingOccurrences(of: $1, with: "***") }
    }
}
