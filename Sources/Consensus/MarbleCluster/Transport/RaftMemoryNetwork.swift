internal import NIOConcurrencyHelpers
public import NIOCore

/// An in-memory network that connects nodes in one process without sockets, for tests.
///
/// ```swift
/// let network = RaftMemoryNetwork()
/// let server = RaftServer(
///     config: config, transport: network.transport(at: "a:1"), endpoint: "a:1", stateMachine: machine,
///     dataDirectory: directory)
/// network.cutOff("a:1")
/// network.reconnect("a:1")
/// ```
public final class RaftMemoryNetwork: Sendable {
    private struct State {
        var inboxes: [String: TransportInbox] = [:]
        var areCutOff: Set<String> = []
    }

    private static let inboxByteCountMax = 64 << 20
    private let state = NIOLockedValueBox(State())

    /// Creates a network without nodes.
    public init() {}

    /// Creates a node's transport, replacing any earlier transport at the same endpoint.
    public func transport(at endpoint: String) -> RaftMemoryTransport {
        let inbox = TransportInbox(byteCountMax: Self.inboxByteCountMax)
        let earlier = state.withLockedValue { $0.inboxes.updateValue(inbox, forKey: endpoint) }
        earlier?.close()
        return RaftMemoryTransport(network: self, endpoint: endpoint, inbox: inbox)
    }

    /// Partitions a node from the network, blocking all messages to and from it.
    public func cutOff(_ endpoint: String) {
        state.withLockedValue { _ = $0.areCutOff.insert(endpoint) }
    }

    /// Heals a partition created by ``cutOff(_:)``.
    public func reconnect(_ endpoint: String) {
        state.withLockedValue { _ = $0.areCutOff.remove(endpoint) }
    }

    fileprivate func inbox(
        of endpoint: String, from sender: String
    ) throws(RaftError) -> TransportInbox {
        let inbox = state.withLockedValue { state in
            state.areCutOff.isDisjoint(with: [endpoint, sender]) ? state.inboxes[endpoint] : nil
        }
        guard let inbox else {
            throw RaftError(
                .transport, "\(endpoint) can't be reached from \(sender) in this network")
        }
        return inbox
    }
}

/// One node's end of a ``RaftMemoryNetwork``.
public final class RaftMemoryTransport: RaftTransport {
    private let network: RaftMemoryNetwork
    private let endpoint: String
    private let inbox: TransportInbox

    fileprivate init(network: RaftMemoryNetwork, endpoint: String, inbox: TransportInbox) {
        self.network = network
        self.endpoint = endpoint
        self.inbox = inbox
    }

    public func send(_ message: ByteBuffer, to endpoint: String) async throws {
        let inbox = try network.inbox(of: endpoint, from: self.endpoint)
        guard inbox.put(RaftTransportMessage(sender: self.endpoint, bytes: message)) else {
            throw RaftError(
                .transport, "\(endpoint) has stopped, or doesn't read its messages")
        }
    }

    public var messages: RaftTransportMessages { RaftTransportMessages(inbox: inbox) }

    public func receive() -> RaftTransportMessage? { inbox.take() }

    public func connect(to endpoint: String) async throws {
        _ = try network.inbox(of: endpoint, from: self.endpoint)
    }

    public func disconnect(from endpoint: String) async {}

    /// Closes the transport, so that sends to it fail. To restart the node, create a new transport
    /// with ``RaftMemoryNetwork/transport(at:)``.
    public func close() async { inbox.close() }
}
