import ArgumentParser
import Foundation
import MarbleConnector
import MarbleDB
import MarbleKafka
import MarblePostgres
import MarbleServer
import MarbleSink

/// Turns a definition into the connector of the equivalent command, so that both have the same checks and guarantees.
struct DeclaredConnector: Sendable {
    let order: ConnectorOrder

    private static let secretByteCountMax: Int = 1 << 20

    private var definition: ConnectorDefinition { order.connector }
    private var specification: ConnectorSpecification {
        ConnectorSpecification(system: definition.system, isSource: definition.isSource)
    }

    /// Throws unless this node may and can run it. It contacts no server.
    func check() throws {
        try specification.check(definition.options, secrets: definition.secrets)
        _ = try make(log: { _ in })
        let hosts = try PermittedHosts(order.hosts)
        try specification.addresses(in: definition.options).forEach(hosts.check)
        _ = try settings()
        if definition.system == "kafka" {
            try KafkaLibraries.check(
                hasRegistry: definition.options["schema_registry"] != nil,
                isSource: definition.isSource,
                propertiesPath: definition.secrets["properties"].map(path))
        }
    }

    func make(log: @escaping @Sendable (String) -> Void) throws -> any Connector {
        switch (definition.isSource, definition.system) {
        case (true, "postgres"): return try parsed(PostgresCommand.self).postgres()
        case (true, _): return KafkaSource(try parsed(KafkaCommand.self).options())
        case (false, "postgres"):
            let command = try parsed(PostgresSinkCommand.self)
            // The target keeps its name if the table is renamed.
            let destination = try PostgresSink(
                name: definition.name, url: command.url, table: definition.table,
                target: command.target, formerTarget: formerTarget)
            return Sink(request(of: command.sink), to: destination, log: log)
        case (false, _):
            let command = try parsed(KafkaSinkCommand.self)
            let destination = KafkaDestination(command.options)
            return Sink(request(of: command.sink), to: destination, log: log)
        }
    }

    private func request(of options: SinkOptions) -> SinkRequest {
        var request: SinkRequest = options.request
        request.recopyID = definition.recopyID
        return request
    }

    /// Nil if the URL has changed too, because a table of that name in another database may be another sink's.
    private var formerTarget: String? {
        guard let former = definition.formerOptions, former["url"] == definition.options["url"]
        else { return nil }
        return former["target"] ?? definition.table.map(PostgresSink.defaultTarget)
    }

    /// See `Confinement.settings`.
    func settings() throws -> [String: String] {
        try specification.options.reduce(into: [:]) { settings, option in
            switch (option.kind, definition.secrets[option.name]) {
            case (.setting(let name), _): settings[name] = definition.options[option.name]
            case (.secret(let name), let secret?): settings[name] = try value(of: secret)
            case (.secretFile(let name?), let secret?): settings[name] = try path(of: secret)
            default: break
            }
        }
    }

    /// A message in the terms of SQL, and without the password.
    func reworded(_ message: String, isNew: Bool = false) -> String {
        var text = message
        // A shorter password would garble the message, and thereby be revealed.
        if let password = try? definition.secrets["password"].map(value), password.count >= 8 {
            text = text.replacing(password, with: "***")
        }
        return StatementWording(
            name: definition.name, system: definition.system, isSource: definition.isSource,
            isNew: isNew
        ).applied(to: text)
    }

    /// Each value is joined with its flag, so that none can be read as another flag.
    private func parsed<Command: ParsableCommand>(_ type: Command.Type) throws -> Command {
        var flags =
            ["--name=\(definition.name)"] + [order.table].compactMap { $0.map { "--table=\($0)" } }
        var address: [String] = []
        if definition.recopies { flags.append("--recopy") }
        for option in specification.options {
            switch (option.kind, definition.options[option.name]) {
            case (.address, let value?): address = ["--", value]
            case (.text, let value?): flags.append("\(option.flag)=\(value)")
            case (.boolean, "true"): flags.append(option.flag)
            case (.secretFile(nil), _):
                if let secret = definition.secrets[option.name] {
                    flags.append("\(option.flag)=\(try path(of: secret))")
                }
            default: break
            }
        }
        do { return try type.parse(flags + address) } catch {
            throw ConnectorError(type.message(for: error))
        }
    }

    private func path(of secret: String) throws -> String {
        guard let directory = order.secretsDirectory else {
            throw ConnectorError(
                "the node has no secrets; an operator must set secrets_dir, and store the secret in its file \(secret)"
            )
        }
        let path = "\(directory)/\(secret)"
        // Kubernetes mounts each secret as a symbolic link.
        let target = URL(fileURLWithPath: path).resolvingSymlinksInPath().path
        guard let attributes = try? FileManager.default.attributesOfItem(atPath: target),
            attributes[.type] as? FileAttributeType == .typeRegular,
            let byteCount = attributes[.size] as? UInt64, byteCount <= Self.secretByteCountMax,
            FileManager.default.isReadableFile(atPath: path)
        else {
            throw ConnectorError(
                "the node can't read the secret \(secret); an operator must store it in the file \(path)"
            )
        }
        return path
    }

    /// Editors end a file with a line break, and some begin it with a byte order mark. Neither belongs to the value.
    private func value(of secret: String) throws -> String {
        guard let bytes = FileManager.default.contents(atPath: try path(of: secret)),
            !bytes.contains(0),
            var text = String(validating: bytes.trimmingPrefix([0xEF, 0xBB, 0xBF]), as: UTF8.self)
        else { throw ConnectorError("the secret \(secret) is not UTF-8 text") }
        if text.last == "\n" || text.last == "\r\n" { text.removeLast() }
        return text
    }
}
