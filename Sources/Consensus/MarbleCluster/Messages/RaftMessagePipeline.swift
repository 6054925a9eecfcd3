internal import Logging
public import NIOCore

/// Sends messages to one peer in order, without waiting for each one.
///
/// ```swift
/// let pipeline = try transport.pipeline(to: "node2:5001")
/// for message in messages { try await pipeline.send(message) }
/// try await pipeline.flush()
/// ```
///
/// The peer receives a prefix of the messages, each once. After the first failure, every call throws that failure;
/// create another pipeline to continue. A peer that reads slowly causes backpressure instead of a failure,
/// unless it runs a release before 0.5.0.
public final class RaftMessagePipeline: Sendable {
    private let outbox: MessageOutbox
    private let transport: ArrowFlightTransport

    init(to endpoint: String, transport: ArrowFlightTransport) throws(RaftError) {
        outbox = try transport.messageStreams.addPipeline(to: endpoint, of: transport)
        self.transport = transport
    }

    deinit {
        Task { [outbox, transport, hasMessages = !outbox.isEmpty] in
            do throws(RaftError) {
                if hasMessages { try await outbox.flush() }
            } catch {
                transport.clientLogger.error(
                    "a pipeline was released without a flush, and its last messages may be lost",
                    metadata: ["peer": "\(outbox.endpoint)", "error": "\(error)"])
            }
            if transport.messageStreams.removePipeline(outbox) { outbox.close(transport.stopped) }
        }
    }

    /// Queues a message. It waits only while 1 MiB is unsent, in addition to up to 8 MiB in flight.
    ///
    /// - Throws: `RaftError` if an earlier message has failed, the transport has stopped, or the task is cancelled
    ///   while it waits. This message is then not sent.
    public func send(_ message: ByteBuffer) async throws(RaftError) {
        try await outbox.enqueue(message)
    }

    /// Returns when the peer has accepted all messages that were queued before this call.
    ///
    /// - Throws: `RaftError` if one of them has failed, the transport has stopped, or the task is cancelled. Some or all
    ///   of the messages may still have been delivered.
    public func flush() async throws(RaftError) { try await outbox.flush() }
}
