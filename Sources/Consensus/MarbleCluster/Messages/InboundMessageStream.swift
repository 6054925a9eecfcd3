internal import MarbleFlight
internal import NIOCore

/// Puts the messages of a peer's stream into the inbox, and acknowledges those of one read, or of a short time, together.
final class InboundMessageStream: FlightStreamDelegate, @unchecked Sendable {
    // It is Sendable because its variables are confined to the stream's event loop.

    private let stream: FlightStream
    private let sender: String
    private let transport: ArrowFlightTransport
    /// Nil if every read is acknowledged at once.
    private let acknowledgmentDelay: TimeAmount?
    private var unacknowledged: (count: Int, cost: Int) = (0, 0)
    private var delayedAcknowledgment: Scheduled<Void>?
    private var isEnded: Bool = false
    private var expiry: Scheduled<Void>?

    init(
        _ stream: FlightStream, from sender: String, transport: ArrowFlightTransport,
        acknowledgmentDelay: TimeAmount?
    ) {
        self.acknowledgmentDelay = acknowledgmentDelay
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
        acknowledge()
        isEnded = true
        stream.finish(error)
    }

    private func acknowledge() {
        let count = exchange(&unacknowledged, with: (0, 0)).count
        if count > 0 { stream.send(MessageWire.response(count)) }
    }

    private func acknowledge(within delay: TimeAmount) {
        guard delayedAcknowledgment == nil else { return }
        delayedAcknowledgment = stream.eventLoop.scheduleTask(in: delay) {
            self.delayedAcknowledgment = nil
            self.acknowledge()
        }
    }

    func flightStream(_ stream: FlightStream, received messages: inout [FlightData]) {
        guard !isEnded else { return }
        let isFlushed = messages.contains(where: MessageWire.isFlushRequest)
        if isFlushed { messages.removeAll(where: MessageWire.isFlushRequest) }
        guard messages.allSatisfy({ $0.byteCount == $0.appMetadata.readableBytes }) else {
            return finish(
                FlightError(.invalidArgument, "a message stream accepts only app_metadata"))
        }
        let count = transport.deliver(messages.lazy.map { $0.appMetadata }, from: sender)
        unacknowledged.count += count
        for message in messages { unacknowledged.cost += MessageWire.cost(of: message.appMetadata) }
        if let acknowledgmentDelay, !isFlushed,
            unacknowledged.cost < MessageWire.unacknowledgedCostMax
        {
            acknowledge(within: acknowledgmentDelay)
        } else {
            acknowledge()
        }
        // The acknowledgments would pile up if the sender didn't read them.
        if count < messages.count || !stream.isWritable { finish() }
    }

    func flightStreamInputEnded(_ stream: FlightStream) { finish() }

    func flightStream(_ stream: FlightStream, closed error: FlightError?) {
        expiry.take()?.cancel()
        delayedAcknowledgment.take()?.cancel()
        unacknowledged = (0, 0)
        transport.messageStreams.remove(self)
    }
}
