import DequeModule
import NIOCore

/// Puts the segments from all paths in order, drops duplicates, and enforces the credit granted to the sender.
struct ReorderBuffer {
    /// The payloads that are in order and not yet read.
    private var ready: Deque<ByteBuffer> = []
    /// The payloads after a gap, by sequence number.
    private var early: [UInt64: ByteBuffer] = [:]
    private var nextSequence: UInt64 = 0
    private var receivedCharge: UInt64 = 0
    private var readCharge: UInt64 = 0
    /// The highest credit that the sender was granted.
    private(set) var grantedCredit = UInt64(MultipathFrame.initialCredit)
    /// Whether all segments up to the end of the stream have arrived.
    private(set) var isComplete = false

    /// - Parameter isReadSoon: Whether the payload is read at once if it is in order.
    mutating func insert(
        _ payload: ByteBuffer, sequence: UInt64, isReadSoon: Bool
    ) throws(MultipathError) {
        guard sequence >= nextSequence, early[sequence] == nil else { return }
        receivedCharge += MultipathFrame.charge(payloadByteCount: payload.readableBytes)
        guard receivedCharge <= grantedCredit else {
            throw .protocolViolation("more data than its credit allows")
        }
        // A slice would keep the socket's whole read buffer alive, which the credit doesn't cover.
        let isHeld = sequence != nextSequence || !isReadSoon
        let payload = isHeld ? ByteBuffer(bytes: payload.readableBytesView) : payload
        guard sequence == nextSequence else {
            early[sequence] = payload
            return
        }
        try append(payload)
        while let payload = early.removeValue(forKey: nextSequence) { try append(payload) }
    }

    private mutating func append(_ payload: ByteBuffer) throws(MultipathError) {
        guard !isComplete else { throw .protocolViolation("data after the end of the stream") }
        nextSequence += 1
        if payload.readableBytes == 0 { isComplete = true } else { ready.append(payload) }
    }

    mutating func read() -> ByteBuffer? {
        guard let payload = ready.popFirst() else { return nil }
        readCharge += MultipathFrame.charge(payloadByteCount: payload.readableBytes)
        return payload
    }

    /// Whether the sender could be granted so much more credit that this is worth a frame of its own.
    func isCreditDue(capacity: Int) -> Bool {
        readCharge + UInt64(capacity) >= grantedCredit + UInt64(capacity / 4)
    }

    /// Raises ``grantedCredit`` to what a buffer of this capacity allows.
    mutating func grantCredit(capacity: Int) {
        grantedCredit = max(grantedCredit, readCharge + UInt64(capacity))
    }
}
