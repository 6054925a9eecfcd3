internal import MarbleDB
internal import MarbleEngine
internal import MarbleRaft
internal import NIOCore

/// A streamed read from another node.
final class SimulatedRead: MessageSource {
    /// The state of both sides. The server's task must not retain the source, whose release cancels it.
    private final class Channel: @unchecked Sendable {
        // Unchecked: a simulation has one thread.

        var messages = CircularBuffer<StreamMessage>() { didSet { arrival.take()?.succeed(()) } }
        var end: Result<Void, EngineError>? { didSet { arrival.take()?.succeed(()) } }
        var unreadCount: Int = 0 { didSet { room.take()?.succeed(()) } }
        var arrival: Promise<Void>?
        var room: Promise<Void>?
    }

    private struct Sink: MessageSink {
        let channel: Channel
        let connection: PeerConnection

        func write(_ message: StreamMessage, isFollowed: Bool) async throws {
            try Task.checkCancellation()
            while channel.unreadCount >= SimulatedRead.windowCount {
                channel.room = Promise()
                try await channel.room?.value
            }
            channel.unreadCount += 1
            connection.reply { channel.messages.append(message) }
        }
    }

    private static let windowCount: Int = 16

    private let channel: Channel
    private let connection: PeerConnection

    /// Returns once the first message or the end has arrived.
    init(
        from caller: ShardProcess, to node: RaftNodeID,
        answer: @escaping @Sendable (Engine, any MessageSink) async throws -> Void
    ) async throws(EngineError) {
        let channel = Channel()
        let connection = PeerConnection(from: caller, to: node) {
            channel.end = channel.end ?? .failure($0)
        }
        (self.channel, self.connection) = (channel, connection)
        connection.serve {
            try await answer($0.runningEngine(), Sink(channel: channel, connection: connection))
        } onSuccess: {
            channel.end = .success(())
        } onFailure: {
            channel.end = .failure($0)
        }
        try await waitForMessage()
    }

    deinit { connection.close() }

    func next() async throws(EngineError) -> StreamMessage? {
        try await waitForMessage()
        channel.unreadCount -= 1
        return channel.messages.popFirst()
    }

    private func waitForMessage() async throws(EngineError) {
        while channel.messages.isEmpty {
            if let end = channel.end { return try end.get() }
            channel.arrival = Promise()
            do { try await channel.arrival?.value } catch { throw EngineError(answering: error) }
        }
    }
}
