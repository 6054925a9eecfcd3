/// Flow control for one end of an RDMA connection. It ensures that every message finds a posted receive buffer.
///
/// A data message costs one credit, which the receiver returns after its reader has consumed the data. Credits return in the
/// headers of data messages, or in a credit message, which has no payload and costs nothing. A credit message returns at
/// least half of the window, so at most two can be in flight, and two spare receive buffers suffice for them.
struct RDMACredits: Equatable {
    /// The receive buffers that an end posts in addition to its window.
    static let spareBufferCount: Int = 2

    private let window: Int
    private let peerWindow: Int
    /// Data messages that were sent and whose credits have not returned.
    private var sentCount: Int = 0
    /// Data messages that were received and whose credits have not been returned.
    private var receivedCount: Int = 0
    /// The part of `receivedCount` that the reader has consumed.
    private var consumedCount: Int = 0

    /// - Parameters:
    ///   - window: The number of data messages that this end can receive.
    ///   - peerWindow: The number of data messages that the other end can receive.
    init(window: Int, peerWindow: Int) {
        self.window = window
        self.peerWindow = peerWindow
    }

    var canSendData: Bool { sentCount < peerWindow }

    /// Whether a credit message must be sent. A blocked sender has used the whole window, so this becomes true for it.
    var isCreditMessageDue: Bool { consumedCount * 2 >= window }

    /// Accounts for an outgoing message, and returns the credits for its header.
    mutating func send(hasPayload: Bool) -> Int {
        precondition(hasPayload ? canSendData : isCreditMessageDue, "\(self)")
        if hasPayload { sentCount += 1 }
        defer { consumedCount = 0 }
        receivedCount -= consumedCount
        return consumedCount
    }

    /// Accounts for an incoming message. Its buffer must be posted again before the next message is sent.
    mutating func receive(credits: Int, hasPayload: Bool) throws(RDMAError) {
        guard credits <= sentCount else {
            throw .protocolViolation("it returned \(credits) credits for \(sentCount) messages")
        }
        if hasPayload {
            guard receivedCount < window else {
                throw .protocolViolation("it sent data without credit")
            }
            receivedCount += 1
        } else if credits * 2 < peerWindow {
            throw .protocolViolation("a credit message returned less than half of the window")
        }
        sentCount -= credits
    }

    /// The reader has consumed all data received so far.
    mutating func consumeReceived() { consumedCount = receivedCount }
}
