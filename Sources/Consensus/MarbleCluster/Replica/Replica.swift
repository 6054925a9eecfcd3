internal import Foundation
public import Logging
internal import MarbleRaft
internal import NIOCore
public import ServiceLifecycle

/// One of the nodes that replicate a ``ReplicatedState``. Changing the state requires only a
/// majority of the nodes.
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
    /// The underlying Raft server, which reports leadership, membership, health and metrics.
    public let server: RaftServer
    private let machine: ReplicatedMachine<State>

    /// Creates a node. Nothing is opened until you call ``start()``.
    /// - Parameters:
    ///   - initial: The state before the first command, which must be the same on all nodes.
    ///   - endpoint: The `host:port` that this node listens on and that its peers connect to.
    ///   - nodes: The endpoints of all nodes, in the same order on every node.
    ///   - directory: The node's data directory, which is created if necessary.
    ///   - logger: The node's logger, or `nil` to log only errors to this program's logging
    ///     backend.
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

    /// Creates a node with a custom configuration, such as TLS, timeouts or the cluster name.
    public init(
        _ initial: State, config: RaftClusterConfig, transport: ArrowFlightTransport,
        directory: String, logger: Logger? = nil
    ) {
        machine = ReplicatedMachine(initial)
        server = RaftServer(
            config: config, transport: transport, stateMachine: machine, dataDirectory: directory,
            logger: logger ?? Self.quietLogger)
    }

    /// Creates a node with a custom transport, such as one from a ``RaftMemoryNetwork``.
    public init(
        _ initial: State, config: RaftClusterConfig, transport: any RaftTransport,
        endpoint: String, directory: String, logger: Logger? = nil
    ) {
        machine = ReplicatedMachine(initial)
        server = RaftServer(
            config: config, transport: transport, endpoint: endpoint, stateMachine: machine,
            dataDirectory: directory, logger: logger ?? Self.quietLogger)
    }

    /// Opens the data directory and connects to the other nodes. The first start requires all nodes
    /// (but see `RaftClusterConfig.isNewCluster`), and later starts require a majority. The nodes
    /// may be started one at a time.
    public func start() async throws(RaftError) {
        try await Self.typed { try await server.start() }
    }

    /// Transfers leadership to another node if this node is the leader, and closes the data
    /// directory.
    public func stop() async {
        await server.stop()
    }

    /// Replicates a command through the current leader and returns its outcome.
    ///
    /// - Throws: `RaftError` with the code `outcomeUnknown` if the command may or may not take
    ///   effect; check the state before you propose it again. With other codes the command has no
    ///   effect: `unavailable` if there is no quorum, `tooLarge`, `stopped`, or `malformed` if the
    ///   leader can't decode the command. The exception is a `malformed` error whose message
    ///   reports that the command took effect but its outcome couldn't be decoded.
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
                "the command has taken effect, but its outcome can't be decoded; run the same version on all nodes"
            )
        }
        return value
    }

    /// Performs a linearizable read, which sees every command that previously took effect on any
    /// node.
    ///
    /// - Throws: `RaftError` with the code `unavailable` if there is no quorum.
    public func read<Value: Sendable>(
        _ body: @Sendable (State) -> Value
    ) async throws(RaftError) -> Value {
        try await server.readIndexPatiently()
        return body(machine.state)
    }

    /// This node's local state, which may lag behind the other nodes.
    public var state: State { machine.state }

    private static func typed(_ body: () async throws -> Void) async throws(RaftError) {
        do {
            try await body()
        } catch let error as RaftError {
            throw error
        } catch {
            throw RaftError(.stopped, "the call was interrupted: \(error)", cause: error)
        }
    }
}

extension Replica: Service {
    /// Starts the node and runs until the enclosing service group shuts down, the task is
    /// cancelled, or the node fails.
    public func run() async throws {
        try await server.run()
    }
}
