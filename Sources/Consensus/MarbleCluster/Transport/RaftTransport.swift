public import NIOCore

/// A received message and its sender.
public struct RaftTransportMessage: Sendable {
    /// The endpoint that the sender advertises.
    public var sender: String
    /// The message's payload.
    public var bytes: ByteBuffer

    /// Creates a message. Use this initializer to implement a custom transport.
    public init(sender: String, bytes: ByteBuffer) {
        self.sender = sender
        self.bytes = bytes
    }
}

/// Carries messages between nodes, which are identified by their endpoints (`host:port`).
///
/// You can use a transport on its own for arbitrary bytes, or as the transport of a `RaftServer`.
/// The server sends through this interface unless the transport is an `ArrowFlightTransport`, which
/// provides dedicated streams.
public protocol RaftTransport: Sendable {
    /// Sends a message and returns when the peer has accepted it.
    ///
    /// - Throws: `RaftError` with code `.transport` and a message that identifies the peer, the
    ///   cause, and what to check. The message may still have been delivered.
    func send(_ message: ByteBuffer, to endpoint: String) async throws
    /// The incoming messages, in order for each sender. Each message is delivered to one reader.
    var messages: RaftTransportMessages { get }
    /// The next message if there is one; never waits.
    func receive() -> RaftTransportMessage?
    /// Verifies that the peer is reachable by opening a connection, which later messages reuse.
    func connect(to endpoint: String) async throws
    /// Closes the connection to a peer, if there is one.
    func disconnect(from endpoint: String) async
    /// Closes the transport after its server has stopped. Peers should find this node unreachable
    /// from then on. The default implementation does nothing.
    func close() async
}

extension RaftTransport {
    /// Does nothing.
    public func close() async {}
}

/// An asynchronous sequence of incoming messages.
public struct RaftTransportMessages: AsyncSequence, Sendable {
    private let take: @Sendable () async -> RaftTransportMessage?

    init(inbox: TransportInbox) { take = { await inbox.next() } }

    /// Creates a message sequence for a custom transport.
    ///
    /// - Parameter next: Waits for the next message. Returns nil when the transport has stopped or
    ///   the task is cancelled.
    public init(next: @escaping @Sendable () async -> RaftTransportMessage?) { take = next }

    public func makeAsyncIterator() -> AsyncIterator { AsyncIterator(take: take) }

    public struct AsyncIterator: AsyncIteratorProtocol {
        let take: @Sendable () async -> RaftTransportMessage?

        /// The next message; nil when the transport has stopped, or the task is cancelled.
        public mutating func next() async -> RaftTransportMessage? { await take() }

        /// Returns the next message, running on the given actor.
        public mutating func next(
            isolation actor: isolated (any Actor)?
        ) async throws(Never) -> RaftTransportMessage? {
            await take()
        }
    }
}
