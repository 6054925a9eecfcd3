internal import CoreMetrics
internal import Foundation
internal import Logging
internal import MarbleDB
internal import MarbleEngine
internal import MarbleFlight
internal import MarbleSQLService
internal import NIOConcurrencyHelpers

/// Runs connectors as child processes. Each reaches the node through a private socket, with only the roles that it needs.
final class ConnectorProcesses: ConnectorLauncher {
    private let program: String?
    private let nodeID: UInt64
    private let settings: NodeConnectors
    private let catalog: SharedCatalog
    private let logger: Logger
    /// The node's service for clients, and the limits of its port. Nil unless the node is running.
    private let served:
        NIOLockedValueBox<(service: any FlightService, configuration: FlightServerConfiguration)?> =
            NIOLockedValueBox(nil)

    init(_ configuration: NodeConfiguration, catalog: SharedCatalog, logger: Logger) {
        (program, settings, self.catalog, self.logger) = (
            configuration.sql.program, configuration.connectors, catalog, logger
        )
        nodeID = configuration.nodeID
    }

    func serve(_ service: any FlightService, like configuration: FlightServerConfiguration) {
        served.withLockedValue { $0 = (service, configuration) }
    }

    /// Releases the service, which refers to this object.
    func stop() { served.withLockedValue { $0 = nil } }

    func obstacle(to connector: ConnectorDefinition) async -> String? {
        let failure = NIOLockedValueBox<String?>(nil)
        do {
            let ending = try await launch(connector, socketPath: nil).follow {
                switch $0 {
                case .obstacle(let message), .event(.failed(let message)):
                    failure.withLockedValue { $0 = message }
                case .event, .log, .heartbeat: break
                }
            }
            return failure.withLockedValue { $0 } ?? ending
        } catch { return Self.message(of: error) }
    }

    func versions(ofSecrets names: Set<String>) async -> [String: String] {
        guard let directory = settings.secretsDirectory else { return [:] }
        return await withCheckedContinuation { continuation in
            // The directory may be on a slow file system.
            DispatchQueue.global().async {
                var versions: [String: String] = [:]
                for name in names { versions[name] = Self.version(ofFile: "\(directory)/\(name)") }
                continuation.resume(returning: versions)
            }
        }
    }

    /// A change of the file's permissions leaves its stamp as it is.
    private static func version(ofFile path: String) -> String? {
        FileManager.default.isReadableFile(atPath: path) ? "\(WatchedFile.stamp(path))" : nil
    }

    func run(
        _ connector: ConnectorDefinition,
        report: @escaping @Sendable (ConnectorDefinition.Event) -> Void
    ) async -> String? {
        var logger = logger
        logger[metadataKey: connector.noun] = "\(connector.name)"
        let origin = NIOLockedValueBox(ErrorOrigin(of: connector, on: nodeID))
        let obstacle = NIOLockedValueBox<String?>(nil)
        var ending: String?
        do {
            let directory = try ChildPipes.makeDirectory(for: "connector")
            defer { try? FileManager.default.removeItem(atPath: directory) }
            let server = try await listen(at: directory + "/node", for: connector)
            do {
                let child = try launch(connector, socketPath: directory + "/node")
                logger.info("a connector has started")
                ending = await child.follow { [logger] output in
                    switch output {
                    case .event(let event): report(origin.withLockedValue { $0.added(to: event) })
                    case .obstacle(let message): obstacle.withLockedValue { $0 = message }
                    case .log(let line):
                        logger.notice("a connector reports", metadata: ["message": "\(line)"])
                    case .heartbeat: break
                    }
                }
            } catch { ending = Self.message(of: error) }
            await server.stop(gracefully: .zero)
        } catch { ending = Self.message(of: error) }
        guard !Task.isCancelled else { return nil }
        if let reason = obstacle.withLockedValue({ $0 }) {
            logger.warning(
                "this node can no longer run a connector", metadata: ["reason": "\(reason)"])
            return reason
        }
        guard let ending else { return nil }
        logger.warning("a connector has crashed", metadata: ["reason": "\(ending)"])
        report(origin.withLockedValue { $0.added(to: .crashed(ending)) })
        return nil
    }

    private func launch(_ connector: ConnectorDefinition, socketPath: String?) throws
        -> ConnectorChild
    {
        guard let program else {
            throw FlightError(
                .unimplemented,
                "the path of the marble executable is not configured (marbleProgram)")
        }
        return try ConnectorChild(
            program: program,
            ConnectorOrder(
                connector: connector,
                table: connector.table == nil ? nil : catalog.tables(of: connector).first,
                hosts: settings.hosts,
                secretsDirectory: settings.secretsDirectory,
                memoryByteCountMax: settings.memoryByteCountMax, socketPath: socketPath))
    }

    private func listen(at path: String, for connector: ConnectorDefinition) async throws
        -> FlightServer
    {
        guard let (service, limits) = served.withLockedValue({ $0 }) else {
            throw FlightError(.unavailable, "the node is stopping")
        }
        var configuration = FlightServerConfiguration(unixSocketPath: path)
        (configuration.messageByteCountMax, configuration.windowByteCount) = (
            limits.messageByteCountMax, limits.windowByteCount
        )
        configuration.account = limits.account
        configuration.authenticator = ConnectorAuthenticator(connector: connector, catalog: catalog)
        // Each socket would have series of its own.
        configuration.metricsFactory = NOOPMetricsHandler.instance
        var quiet = logger
        quiet.logLevel = .warning
        let server = FlightServer(configuration: configuration, service: service, logger: quiet)
        try await server.start()
        return server
    }

    private static func message(of error: any Error) -> String {
        "its process can't be started: \((error as? FlightError)?.message ?? "\(error)")"
    }
}
