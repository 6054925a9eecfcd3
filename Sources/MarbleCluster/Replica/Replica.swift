internal import Foundation
public import Logging
internal import MarbleRaft
internal import NIOCore
public import ServiceLifecycle

/// One of the nodes that hold a ``ReplicatedState``. A majority of them is enough to change it.
///
/// ```swift
/// let replica = Replica(
///     KeyValues(), endpoint: "a:6001", nodes: ["a:6001", "b:6001", "c:6001"], directory: "data")
/// try await replica.start()
/// let before = try await replica.propose(.set("colour", to: "red"))
/// let colour = try await replica.read { $0.values["colour"] }
/// await replica.stop()
/// ```
public final class Replica<State: ReplicatedState>: Sendable {
    /// The node underneath: who leads, members, health, metrics.
    public let server: RaftServer
    private let machine: ReplicatedMachine<State>

    /// Makes a node; nothing is opened before ``start()``.
    /// - Parameters:
    ///   - initial: The state before the first command, the same on all nodes.
    ///   - endpoint: `host:port`, where this node listens and the others reach it.
    ///   - nodes: The endpoints of all nodes, in the same order on each.
    ///   - directory: What this node keeps; made where it is missing.
    ///   - logger: Is told what the node does; `nil` for errors alone, to where this program's loggers write.
    public convenience init(
        _ initial: State, endpoint: String, nodes: [String], directory: String,
        logger: Logger? = nil
    ) {
        let logger = logger ?? Self.quietLogger
        self.init(
            initial, config: RaftClusterConfig(clusterID: "replicas", nodeEndpoints: nodes),
            transport: ArrowFlightTransport(localEndpoint: endpoint, logger: logger),
            directory: directory, logger: logger)
    }

    /// Says nothing of peers that come and go.
    private static var quietLogger: Logger {
        var logger = Logger(label: "marble.raft")
        logger.logLevel = .error
        return logger
    }

    /// Makes a node with settings of its own: TLS, times, the cluster's name.
    public init(
        _ initial: State, config: RaftClusterConfig, transport: ArrowFlightTransport,
        directory: String, logger: Logger? = nil
    ) {
        machine = ReplicatedMachine(initial)
        server = RaftServer(
            config: config, transport: transport, stateMachine: machine, dataDirectory: directory,
            logger: logger ?? Self.quietLogger)
    }

    /// Makes a node that reaches the others by any transport, such as that of a ``RaftMemoryNetwork``.
    public init(
        _ initial: State, config: RaftClusterConfig, transport: any RaftTransport,
        endpoint: String, directory: String, logger: Logger? = nil
    ) {
        machine = ReplicatedMachine(initial)
        server = RaftServer(
            config: config, transport: transport, endpoint: endpoint, stateMachine: machine,
            dataDirectory: directory, logger: logger ?? Self.quietLogger)
    }

    /// Opens the directory and connects to the others. The first start needs all nodes (but see `RaftClusterConfig.isNewCluster`),
    /// later ones a majority, which may be started one after the other.
    public func start() async throws(RaftError) {
        try await Self.typed { try await server.start() }
    }

    /// Lets another node lead, and closes the directory.
    public func stop() async {
        await server.stop()
    }

    /// Has a command take effect on all nodes, whichever of them leads, and returns its outcome.
    ///
    /// - Throws: `RaftError` with the code `outcomeUnknown` if the command may take effect or not: look at the state before
    ///   you propose it again. After all others it has none: `unavailable` without a majority, `tooLarge`, `malformed` if
    ///   the leader's program doesn't know it, `stopped`.
    public func propose(_ command: State.Command) async throws(RaftError) -> State.Outcome {
        let payload: ByteBuffer
        do {
            payload = try ReplicatedBytes.encode(command)
        } catch {
            throw RaftError(.malformed, "the command can't be encoded: \(error)", cause: error)
        }
        let outcome = try await server.proposeToLeader(payload)
        guard case .value(let value) = ReplicatedBytes.decode(State.Outcome.self, from: outcome)
        else {
            throw RaftError(
                .malformed,
                "the command has taken effect, and its outcome can't be read: run the same version on all nodes"
            )
        }
        return value
    }

    /// Reads the state with everything that took effect before, on whatever node.
    ///
    /// - Throws: `RaftError` with the code `unavailable` without a majority.
    public func read<Value: Sendable>(
        _ body: @Sendable (State) -> Value
    ) async throws(RaftError) -> Value {
        try await server.readIndexPatiently()
        return body(machine.state)
    }

    /// The state as this node has it, which may lag behind the others.
    public var state: State { machine.state }

    private static func typed(_ body: () async throws -> Void) async throws(RaftError) {
        do {
            try await body()
        } catch let error as RaftError {
            throw error
        } catch {
            throw RaftError(.stopped, "the call was ended: \(error)", cause: error)
        }
    }
}

extension Replica: Service {
    /// Starts, and serves until the surrounding service group shuts down, the task is cancelled, or the node fails.
    public func run() async throws {
        try await server.run()
    }
}
