internal import MarbleFlight
internal import NIOConcurrencyHelpers
internal import NIOCore

/// Lets nodes call each other over any `RaftTransport`: what a call sends travels in the transport's messages.
///
/// A message is a connection's: whether its server sends it (1 byte), the connection's number (8 bytes), the message's
/// number in it, from 0 (8 bytes), and frames (``CarriedFrame``). Where one is missing, the connection ends.
final class MessageCarrier: Sendable {
    private struct Key: Hashable {
        var peer: String
        var number: UInt64
        /// Whether this node has begun the connection.
        var isOwn: Bool
    }

    private struct Link {
        var connection: CarriedConnection
        var receivedCount: UInt64 = 0
    }

    private struct Outgoing: Sendable {
        var bytes: ByteBuffer
        var connection: CarriedConnection
    }

    private struct State {
        var links: [Key: Link] = [:]
        var outboxes: [String: AsyncStream<Outgoing>.Continuation] = [:]
        var clients: [String: FlightClient] = [:]
        var server: FlightServer?
        var reading: Task<Void, Never>?
        var isStopped = false
    }

    private static let dataByteCountMax = 1 << 20
    private let transport: any RaftTransport
    private let state = NIOLockedValueBox(State())

    init(_ transport: any RaftTransport) { self.transport = transport }

    // MARK: Calls of this node

    /// Has the calls of a client go to a peer.
    func carry(_ configuration: inout FlightClientConfiguration, to peer: String) {
        configuration.host = peer
        configuration.tls = nil
        configuration.carrier = { [self] eventLoop in
            let connection = CarriedConnection(
                to: peer, on: eventLoop, dataByteCountMax: Self.dataByteCountMax)
            open(
                connection,
                Key(peer: peer, number: .random(in: .min ... .max), isOwn: true))
            return connection
        }
    }

    /// The client for a peer; nil once this has stopped.
    func client(_ peer: String, _ make: () -> FlightClient) -> FlightClient? {
        state.withLockedValue { state in
            if let client = state.clients[peer] { return client }
            guard !state.isStopped else { return nil }
            let client = make()
            state.clients[peer] = client
            return client
        }
    }

    // MARK: Messages

    private func open(_ connection: CarriedConnection, _ key: Key) {
        state.withLockedValue { $0.links[key] = Link(connection: connection) }
        var sentCount: UInt64 = 0
        connection.start { [self] frames in
            var frames = frames[...]
            while !frames.isEmpty {
                var bytes = Self.head(isServers: !key.isOwn, key.number, sentCount)
                sentCount += 1
                while bytes.readableBytes < Self.dataByteCountMax, let frame = frames.popFirst() {
                    frame.write(to: &bytes)
                    if case .close = frame {
                        state.withLockedValue { _ = $0.links.removeValue(forKey: key) }
                    }
                }
                send(Outgoing(bytes: bytes, connection: connection), to: key.peer)
            }
        }
    }

    private static func head(isServers: Bool, _ number: UInt64, _ count: UInt64) -> ByteBuffer {
        var bytes = ByteBuffer()
        bytes.writeMultipleIntegers(UInt8(isServers ? 1 : 0), number, count)
        return bytes
    }

    /// Queues a message: each peer gets its messages one after the other.
    private func send(_ message: Outgoing, to peer: String) {
        let outbox = state.withLockedValue { state in
            if let outbox = state.outboxes[peer] { return outbox }
            let (messages, outbox) = AsyncStream<Outgoing>.makeStream()
            state.outboxes[peer] = outbox
            Task { [transport] in
                for await message in messages {
                    do {
                        try await transport.send(message.bytes, to: peer)
                    } catch {
                        message.connection.end(
                            FlightError(
                                .unavailable, "\(peer) can't be reached: \(error)", cause: error))
                    }
                }
            }
            return outbox
        }
        outbox.yield(message)
    }

    /// Hands the messages that come in to their connections, and new ones to the server.
    func start(_ server: FlightServer, on eventLoopGroup: any EventLoopGroup) {
        state.withLockedValue { $0.server = server }
        let reading = Task { [transport, weak self] in
            for await message in transport.messages {
                self?.take(message, eventLoopGroup)
            }
        }
        state.withLockedValue { $0.reading = reading }
    }

    private func take(_ message: RaftTransportMessage, _ eventLoopGroup: any EventLoopGroup) {
        var bytes = message.bytes
        guard
            let (isServers, number, count) = bytes.readMultipleIntegers(
                as: (UInt8, UInt64, UInt64).self)
        else { return }
        let key = Key(peer: message.sender, number: number, isOwn: isServers == 1)
        if count == 0, !key.isOwn { accept(key, eventLoopGroup) }
        let (connection, isNext) = state.withLockedValue { state in
            let isNext = state.links[key]?.receivedCount == count
            state.links[key]?.receivedCount += 1
            return (state.links[key]?.connection, isNext)
        }
        guard let connection else {
            // Of an earlier run of this node: the peer is to begin again.
            if !key.isOwn { refuse(key) }
            return
        }
        guard isNext, let frames = CarriedFrame.read(bytes) else {
            return connection.end(
                FlightError(.unavailable, "messages from \(message.sender) were lost or damaged"))
        }
        connection.eventLoop.execute { connection.receive(frames) }
    }

    private func accept(_ key: Key, _ eventLoopGroup: any EventLoopGroup) {
        let server = state.withLockedValue { $0.isStopped ? nil : $0.server }
        guard let server else { return }
        open(
            server.accept(
                from: key.peer, on: eventLoopGroup.next(),
                dataByteCountMax: Self.dataByteCountMax), key)
    }

    private func refuse(_ key: Key) {
        var bytes = Self.head(isServers: true, key.number, 0)
        CarriedFrame.close.write(to: &bytes)
        let message = bytes
        Task { [transport] in try? await transport.send(message, to: key.peer) }
    }

    /// Ends all connections, and the transport.
    func stop() async {
        let (clients, links) = state.withLockedValue { state in
            state.isStopped = true
            defer { state.clients = [:] }
            return (Array(state.clients.values), Array(state.links.values))
        }
        for client in clients { await client.close() }
        for link in links {
            link.connection.end(FlightError(.unavailable, "this node has stopped"))
            // What ends the connection is sent by then.
            try? await link.connection.eventLoop.submit {}.get()
        }
        state.withLockedValue { state in
            state.reading?.cancel()
            for outbox in state.outboxes.values { outbox.finish() }
            state.outboxes = [:]
        }
        await transport.close()
    }
}
