internal import Foundation
public import Logging
public import MarbleClient
internal import MarbleCluster
internal import MarbleEnvironment
internal import MarbleMetrics
internal import MarbleServer

extension MarbleDatabase {
    /// The cluster's name where none is given.
    private static let clusterIDDefault = "marble"
    /// The endpoint of a node that listens nowhere; never connected to.
    private static let noEndpoint = "localhost:0"

    /// Opens a data directory and runs a MarbleDB node on it in this process until ``close()`` is
    /// called.
    ///
    /// ```swift
    /// let db = try await MarbleDatabase.open("data")
    /// ```
    /// Without an endpoint, only this process can access the data. With an endpoint, other programs
    /// such as pyarrow can connect too. With `nodes`, the node is a member of a cluster, whose
    /// first start requires all nodes.
    /// - Parameters:
    ///   - directory: The data directory, which is created if necessary. Only one process can open
    ///     it at a time. `marble serve` uses the same format.
    ///   - endpoint: The `host:port` to listen on, or `nil` to accept no connections.
    ///   - nodes: The endpoints of all nodes in the cluster, including this one, in the same order
    ///     on every node.
    ///   - clusterID: The cluster's name, or `nil` to use the name stored in the directory
    ///     (`marble` for a new directory).
    ///   - marbleProgram: The path of the `marble` executable, which ``query(_:_:)`` runs as a
    ///     separate process.
    ///   - logLevel: The minimum level of the node's log messages, which go to this program's
    ///     logging backend.
    /// - Throws: `directoryInUse`, `unusableDirectory` or `invalidConfiguration`. The message
    ///   describes the remedy.
    public static func open(
        _ directory: String, endpoint: String? = nil, nodes: [String] = [],
        clusterID: String? = nil, marbleProgram: String? = nil, logLevel: Logger.Level = .warning
    ) async throws(MarbleDatabaseError) -> MarbleDatabase {
        do {
            let known = try RaftDirectory.read(directory)
            if endpoint == nil, !nodes.isEmpty || known?.members.count ?? 1 > 1 {
                let members = nodes.isEmpty ? known?.members ?? [] : nodes
                throw MarbleDatabaseError(
                    .invalidConfiguration,
                    "\(directory) belongs to a node of a cluster (\(members.joined(separator: ", "))); specify the node's endpoint and the list of all nodes"
                )
            }
            let own = try Endpoint(endpoint ?? known?.endpoint ?? noEndpoint)
            var configuration = try NodeConfiguration(
                endpoint: own,
                nodeEndpoints: nodes.isEmpty
                    ? [own] : nodes.map { try Endpoint($0, field: "nodes") },
                clusterID: clusterID ?? known?.clusterID ?? clusterIDDefault,
                dataDirectory: directory, logLevel: logLevel)
            configuration.sql.program = marbleProgram
            return try await start(configuration, listens: endpoint != nil)
        } catch {
            throw MarbleDatabaseError(opening: error)
        }
    }

    /// Opens the data directory specified in a `marble serve` configuration file and applies all of
    /// the file's settings, including TLS, credentials and limits.
    /// - Parameters:
    ///   - configurationFile: The path of the configuration file.
    ///   - marbleProgram: The path of the `marble` executable, which ``query(_:_:)`` runs as a
    ///     separate process.
    public static func open(
        configurationFile: String, marbleProgram: String? = nil
    ) async throws(MarbleDatabaseError) -> MarbleDatabase {
        do {
            var configuration = try await NodeConfiguration.load(
                flags: NodeSettings(), environment: [:], file: configurationFile)
            configuration.sql.program = marbleProgram
            return try await start(configuration, listens: true)
        } catch {
            throw MarbleDatabaseError(opening: error)
        }
    }

    private static func start(
        _ configuration: NodeConfiguration, listens: Bool
    ) async throws -> MarbleDatabase {
        let logging = NodeLogging(
            level: configuration.logLevel, levels: configuration.logLevels
        ) { Logger(label: $0).handler }
        let node = try MarbleNode(
            configuration: configuration, logging: logging, metrics: MetricsRegistry(),
            listens: listens)
        try await node.start()
        // For a node that has failed, this closes the directory and throws the cause.
        if await !node.waitUntilReady(), !Task.isCancelled { try await node.run() }
        return MarbleDatabase(EmbeddedNode(node))
    }
}

extension MarbleDatabaseError {
    fileprivate init(opening error: any Error) {
        switch error {
        case let error as MarbleDatabaseError: self = error
        case let error as ServerError:
            let code: Code =
                switch error.code {
                case .configuration, .endpoint: .invalidConfiguration
                case .dataDirectory: Self.isLocked(error) ? .directoryInUse : .unusableDirectory
                case .unreachable, .protocolViolation, .process, .node: .failed
                }
            self.init(code, error.message, cause: error)
        case let error as RaftError:
            guard error.code != .invalidConfiguration else {
                self.init(.invalidConfiguration, error.message, cause: error)
                return
            }
            self.init(
                .unusableDirectory,
                "the directory can't be used as a database: \(error.message)", cause: error)
        default: self.init(.failed, "the database can't be opened: \(error)", cause: error)
        }
    }

    private static func isLocked(_ error: ServerError) -> Bool {
        let cause = (error.cause as? RaftError)?.cause ?? error.cause
        return (cause as? FileSystemError)?.code == .locked
    }
}
