/// The options that SQL accepts for one kind of source or sink. Those that the commands have are their flags in `snake_case`.
///
/// A node runs a definition with its own files and network, so everything that isn't listed here is refused.
package struct ConnectorSpecification: Sendable {
    package struct Option: Sendable {
        package enum Kind: Sendable {
            /// The other system's address, which is the command's argument.
            case address
            /// A flag of the command, with a value or without one.
            case text, boolean
            /// A setting of the client library, by its name there.
            case setting(String)
            /// The same for a value in a secret.
            case secret(String)
            /// The same for the path of a secret's file. Without a name, the command has a flag for it.
            case secretFile(String?)
        }

        package let name: String
        package let kind: Kind
        let isRequired: Bool

        init(_ name: String, _ kind: Kind = .text, isRequired: Bool = false) {
            (self.name, self.kind, self.isRequired) = (name, kind, isRequired)
        }

        package var isSecret: Bool {
            switch kind {
            case .secret, .secretFile: true
            case .address, .text, .boolean, .setting: false
            }
        }

        package var flag: String { "--" + name.replacing("_", with: "-") }
    }

    package let options: [Option]
    private let isKafka: Bool

    /// They identify what is read or written, or apply only at the start. Only a paused sink can change them.
    package static let fixedOptions: [String] = [
        "topic", "progress_topic", "target", "start", "partitions",
    ]
    private static let valueByteCountMax: Int = 4096
    private static let postgres: [Option] = [
        Option("url", .address, isRequired: true), Option("password", .secret("password")),
        Option("ssl_ca", .secretFile("sslrootcert")),
        Option("ssl_certificate", .secretFile("sslcert")),
        Option("ssl_key", .secretFile("sslkey")),
    ]
    private static let kafka: [Option] = [
        Option("brokers", .address, isRequired: true), Option("topic", isRequired: true),
        Option("format"),
        Option("schema_registry"), Option("envelope"), Option("key"),
        Option("properties", .secretFile(nil)),
        Option("security_protocol", .setting("security.protocol")),
        Option("sasl_mechanism", .setting("sasl.mechanism")),
        Option("username", .setting("sasl.username")), Option("password", .secret("sasl.password")),
        Option("ssl_ca", .secretFile("ssl.ca.location")),
        Option("ssl_certificate", .secretFile("ssl.certificate.location")),
        Option("ssl_key", .secretFile("ssl.key.location")),
    ]

    /// - Parameter system: `postgres` or `kafka`.
    package init(system: String, isSource: Bool) {
        func flags(_ names: String...) -> [Option] { names.map { Option($0, .boolean) } }
        isKafka = system == "kafka"
        options =
            switch (isKafka, isSource) {
            case (false, true):
                Self.postgres + [Option("publication", isRequired: true), Option("schema")]
            case (false, false): Self.postgres + [Option("target"), Option("key")]
            case (true, true):
                Self.kafka
                    + ["metadata", "start", "error_table", "date_format", "timezone", "epoch"].map {
                        Option($0)
                    }
                    + flags(
                        "ignore_unknown_fields", "skip_expired", "stop_on_rejections",
                        "round_floats")
            case (true, false):
                Self.kafka + [Option("progress_topic"), Option("partitions")]
                    + flags("append_to_existing", "ignore_deletes", "append_rewrites")
            }
    }

    /// Throws for an unknown name.
    package func option(_ name: String) throws -> Option {
        guard let option = options.first(where: { $0.name == name }) else {
            throw ConnectorError(
                "there is no option \"\(name)\"; the options are \(options.map(\.name).joined(separator: ", "))"
            )
        }
        return option
    }

    /// Throws unless a definition may be stored. No message repeats a value, which may be a misplaced password.
    ///
    /// - Parameter secrets: by option, the names of secrets.
    package func check(_ values: [String: String], secrets: [String: String]) throws {
        for (name, value) in values.sorted(by: <) {
            let option = try option(name)
            guard !option.isSecret else {
                throw ConnectorError(
                    "the option \(name) must name a secret, as in \(name) = SECRET name; an operator stores the value in that file in the secrets_dir of each node"
                )
            }
            guard (1...Self.valueByteCountMax).contains(value.utf8.count), !value.utf8.contains(0)
            else {
                throw ConnectorError(
                    "the option \(name) must have 1 to \(Self.valueByteCountMax) bytes, and no null character"
                )
            }
            if case .boolean = option.kind, !["true", "false"].contains(value) {
                throw ConnectorError("the option \(name) must be true or false")
            }
        }
        for (name, secret) in secrets.sorted(by: <) {
            guard try option(name).isSecret else {
                throw ConnectorError("the option \(name) can't be a secret")
            }
            guard (1...100).contains(secret.utf8.count), secret.utf8.first != UInt8(ascii: "."),
                secret.allSatisfy({
                    $0.isASCII && ($0.isLetter || $0.isNumber || "._-".contains($0))
                })
            else {
                throw ConnectorError(
                    "the secret of the option \(name) needs a name of up to 100 letters, digits, dots, underscores and hyphens, which doesn't begin with a dot"
                )
            }
        }
        if let missing = options.first(where: { $0.isRequired && values[$0.name] == nil }) {
            throw ConnectorError("the option \(missing.name) is required")
        }
        _ = try addresses(in: values)
        // librdkafka would ignore them. A file of properties may have the protocol.
        if let name = ["username", "password", "sasl_mechanism"].first(where: {
            values[$0] != nil || secrets[$0] != nil
        }), isKafka,
            secrets["properties"] == nil,
            values["security_protocol"]?.lowercased().hasPrefix("sasl_") != true
        {
            throw ConnectorError(
                "the option \(name) requires security_protocol = 'sasl_ssl' or 'sasl_plaintext'")
        }
    }

    /// The servers that some options name.
    package func addresses(in values: [String: String]) throws -> [ServerAddress] {
        guard isKafka else { return try ServerAddress.list(inPostgresURL: values["url"] ?? "") }
        return try ServerAddress.list(ofBrokers: values["brokers"] ?? "")
            + [values["schema_registry"]].compactMap(\.self).map(ServerAddress.init(registry:))
    }
}
