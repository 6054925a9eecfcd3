internal import MarbleFlight
internal import NIOCore

/// Puts the messages of a peer's stream into the inbox, and acknowledges those of one read together.
final class InboundMessageStream: FlightStreamDelegate, @unchecked Sendable {
    // It is Sendable because its variables are confined to the stream's event loop.

    private let stream: FlightStream
    private let sender: String
    private let transport: ArrowFlightTransport
    private var isEnded: Bool = false
    private var expiry: Scheduled<Void>?

    init(_ stream: FlightStream, from sender: String, transport: ArrowFlightTransport) {
        self.stream = stream
        self.sender = sender
        self.transport = transport
    }

    /// Lets the sender begin.
    func start(messageByteCountMax: Int) {
        stream.send(MessageWire.response(messageByteCountMax))
        // This bounds the use of revoked credentials by a sender that doesn't replace its stream.
        expiry = stream.eventLoop.scheduleTask(in: MessageWire.streamLifetime * 2) { self.finish() }
    }

    /// Ends the stream, from any thread. The sender then repeats its unacknowledged messages as actions.
    func end() { stream.eventLoop.execute { self.finish() } }

    private func finish(_ error: FlightError? = nil) {
        isEnded = true
        stream.finish(error)
    }

    func flightStream(_ stream: FlightStream, received messages: inout [FlightData]) {
        guard !isEnded else { return }
        guard messages.allSatisfy({ $0.byteCount == $0.appMetadata.readableBytes }) else {
            return finish(
                FlightError(.invalidArgument, "a message stream accepts only app_metadata"))
        }
        let count = transport.deliver(messages.lazy.map { $0.appMetadata }, from: sender)
        if count > 0 { stream.send(MessageWire.response(count)) }
        // The acknowledgments would pile up if the sender didn't read them.
        if count < messages.count || !stream.isWritable { finish() }
    }

    func flightStreamInputEnded(_ stream: FlightStream) { finish() }

    func flightStream(_ stream: FlightStream, closed error: FlightError?) {
        expiry.take()?.cancel()
        transport.messageStreams.remove(self)
    }
}
