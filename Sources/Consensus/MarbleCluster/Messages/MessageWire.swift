internal import MarbleFlight
internal import NIOCore

/// The format of a transport's opaque messages (`docs/formats/raft-wire.md`, "Opaque messages").
enum MessageWire {
    /// The state of the receiver's inbox, which it reports in response to `raft.message` and to a sender's `ListActions`.
    enum InboxState: String {
        /// The sender may open a stream.
        case ready
        /// The inbox is more than half full, so a stream would soon have to end.
        case busy
    }

    static let inboxHeader: String = "marble-inbox"
    /// Names the sender. It marks a `DoExchange` as a message stream.
    static let senderHeader: String = "marble-sender-bin"
    /// The value 1 tells the receiver that nobody waits for single messages.
    static let pipelineHeader: String = "marble-pipeline"
    /// How long a pipeline's acknowledgment waits for further messages. Sending it costs as much as sending a message.
    static let acknowledgmentDelay: TimeAmount = .milliseconds(50)
    /// Messages of this total cost are acknowledged at once, long before the sender would have to stop.
    static let unacknowledgedCostMax: Int = MessageOutbox.inFlightCostMax / 8
    /// Asks for the delayed acknowledgment.
    static let flushRequest: FlightData = FlightData(dataBody: ByteBuffer(bytes: [1]))
    /// The most that the protobuf encoding adds to a message on a stream.
    static let framingByteCountMax: Int = 16
    /// A sender replaces its stream after this time, so that its credentials are checked again.
    static let streamLifetime: TimeAmount = .seconds(30)

    static func action(_ message: ByteBuffer, from sender: String) -> FlightAction {
        let hello = RaftHello(clusterID: "", nodeID: 0, endpoint: sender, incarnation: 0)
        let envelope = RaftEnvelope(foreign: message, hello: hello)
        return FlightAction(
            type: RaftWire.messageAction,
            body: FlightData(appMetadata: envelope.encoded()).serialized())
    }

    static func streamHeaders(sender: String, isPipeline: Bool = false) -> FlightMetadata {
        var headers = FlightMetadata(clusterHeader: "messages")
        headers.add(senderHeader, bytes: Array(sender.utf8))
        if isPipeline { headers.add(pipelineHeader, "1") }
        return headers
    }

    static func isFlushRequest(_ data: FlightData) -> Bool {
        data.byteCount == 1 && data.dataBody == flushRequest.dataBody
    }

    /// A stream's first response is the receiver's size limit. Each later one counts newly accepted messages.
    static func response(_ number: Int) -> FlightData {
        FlightData(appMetadata: ByteBuffer(integer: UInt32(clamping: number)))
    }

    /// Returns nil for a malformed response.
    static func number(in response: FlightData) -> Int? {
        guard response.byteCount == MemoryLayout<UInt32>.size else { return nil }
        return response.appMetadata.peekInteger(as: UInt32.self).map(Int.init)
    }

    /// The memory that a message is charged for in a queue. It also bounds the number of empty messages.
    static func cost(of message: ByteBuffer) -> Int { message.readableBytes + 256 }
}
