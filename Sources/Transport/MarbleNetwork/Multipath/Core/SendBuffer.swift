import DequeModule
import NIOCore

/// A set of a stream's paths.
struct PathSet: OptionSet {
    let rawValue: UInt8

    static func only(_ path: Int) -> PathSet { PathSet(rawValue: 1 << UInt8(path)) }
}

/// Divides written bytes into numbered segments, and keeps each segment until a path has delivered it.
struct SendBuffer {
    private struct Segment {
        /// `nil` once it is acknowledged.
        var payload: ByteBuffer?
        let charge: UInt64
        /// The paths whose current subflow has a copy in flight.
        var carriers: PathSet = []
    }

    /// Writes beyond this stay in the channel, whose writability then slows the writer.
    private static let unsentByteCountMax = 256 << 10

    private var unsent: Deque<ByteBuffer> = []
    private var unsentByteCount = 0
    /// From the oldest unacknowledged segment to the newest one.
    private var segments: Deque<Segment> = []
    private var firstSequence: UInt64 = 0
    /// The charge of ``segments``.
    private var heldCharge: UInt64 = 0
    private var sentCharge: UInt64 = 0
    private var credit = UInt64(MultipathFrame.initialCredit)
    private var isEndUnsent = false

    /// The bytes that are unsent or not yet acknowledged in order.
    var backlogByteCount: Int { unsentByteCount + Int(heldCharge) }
    var isEmpty: Bool { unsentByteCount == 0 && segments.isEmpty && !isEndUnsent }
    var isWritable: Bool { unsentByteCount <= Self.unsentByteCountMax / 2 }
    var sequences: Range<UInt64> { firstSequence..<firstSequence + UInt64(segments.count) }

    /// Accepts a prefix of `bytes`.
    mutating func write(_ bytes: inout ByteBuffer) {
        let byteCount = min(bytes.readableBytes, Self.unsentByteCountMax - unsentByteCount)
        guard byteCount > 0, let accepted = bytes.readSlice(length: byteCount) else { return }
        unsent.append(accepted)
        unsentByteCount += byteCount
    }

    /// Ends the stream after the accepted bytes.
    mutating func end() { isEndUnsent = true }

    mutating func raiseCredit(to credit: UInt64) { self.credit = max(self.credit, credit) }

    /// The payload size of the next segment; `nil` if there is none, or no credit or capacity for it.
    func nextByteCount(capacity: Int) -> Int? {
        guard unsentByteCount > 0 || isEndUnsent else { return nil }
        let byteCount = min(unsentByteCount, MultipathFrame.payloadByteCountMax)
        let charge = MultipathFrame.charge(payloadByteCount: byteCount)
        return sentCharge + charge <= credit && heldCharge + charge <= capacity ? byteCount : nil
    }

    /// Creates the segment that ``nextByteCount(capacity:)`` announced, and returns its sequence number.
    mutating func makeSegment(byteCount: Int) -> UInt64 {
        var payload = byteCount == 0 ? ByteBuffer() : takeUnsent(atMost: byteCount)
        while payload.readableBytes < byteCount {
            if payload.writableBytes == 0 { payload.reserveCapacity(byteCount) }
            payload.writeImmutableBuffer(takeUnsent(atMost: byteCount - payload.readableBytes))
        }
        if byteCount == 0 { isEndUnsent = false }
        let charge = MultipathFrame.charge(payloadByteCount: byteCount)
        segments.append(Segment(payload: payload, charge: charge))
        heldCharge += charge
        sentCharge += charge
        return sequences.upperBound - 1
    }

    private mutating func takeUnsent(atMost byteCount: Int) -> ByteBuffer {
        let part =
            unsent[0].readableBytes > byteCount
            ? unsent[0].readSlice(length: byteCount) : unsent.removeFirst().slice()
        guard let part else { preconditionFailure("\(byteCount) unsent bytes are missing") }
        unsentByteCount -= part.readableBytes
        return part
    }

    /// The payload of a segment that is unacknowledged and not in flight on any of `paths`.
    func payload(of sequence: UInt64, missingFrom paths: PathSet) -> ByteBuffer? {
        guard sequences.contains(sequence) else { return nil }
        let segment = segments[Int(sequence - firstSequence)]
        return segment.carriers.isDisjoint(with: paths) ? segment.payload : nil
    }

    mutating func sent(_ sequence: UInt64, on path: Int) {
        segments[Int(sequence - firstSequence)].carriers.insert(.only(path))
    }

    /// Forgets the copies on a subflow that was closed or replaced.
    mutating func lost(path: Int) {
        for index in segments.indices { segments[index].carriers.remove(.only(path)) }
    }

    mutating func acknowledge(_ sequence: UInt64) {
        guard sequences.contains(sequence) else { return }
        segments[Int(sequence - firstSequence)].payload = nil
        while let first = segments.first, first.payload == nil {
            segments.removeFirst()
            firstSequence += 1
            heldCharge -= first.charge
        }
    }
}
