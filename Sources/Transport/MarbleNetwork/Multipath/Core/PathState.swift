import DequeModule
import NIOCore

/// One subflow as the core sees it: the frames in flight, the output, and whether the path responds.
///
/// TCP delivers a subflow's frames in order, so a count acknowledges them.
struct PathState {
    private struct SentFrame {
        /// `nil` for a probe.
        let sequence: UInt64?
        let byteCount: Int
        let sentAt: NIODeadline
        let isBulk: Bool
        let wasIdle: Bool
    }

    /// How long a path is suspect before it counts as down.
    static let downDelay = TimeAmount.seconds(1)
    private static let probeInterval = TimeAmount.milliseconds(500)
    /// Covers scheduling delays at both ends.
    private static let responseMargin = TimeAmount.milliseconds(50)
    /// How long incoming bytes excuse a missing acknowledgement, which may be queued behind them.
    private static let acknowledgementDelayMax = TimeAmount.seconds(5)

    var decoder = MultipathFrameDecoder()
    private(set) var estimate: PathEstimate
    private(set) var inFlightByteCount = 0
    /// When the path stopped responding in time; `nil` while it responds.
    private(set) var suspectSince: NIODeadline?
    var isAcknowledgementDue = false
    private var isProbeDue = true
    private var output = ByteBuffer()
    private var inFlight: Deque<SentFrame> = []
    private var acknowledgedCount: UInt64 = 0
    private var receivedCount: UInt64 = 0
    private var heardAt: NIODeadline
    private var acknowledgedAt: NIODeadline
    private var recoveredAt = NIODeadline.distantPast

    init(roundTrip: TimeAmount, now: NIODeadline) {
        estimate = PathEstimate(roundTrip: roundTrip, now: now)
        heardAt = now
        acknowledgedAt = now
    }

    // MARK: Liveness

    /// The time that an acknowledgement may take.
    var responseTimeout: TimeAmount { Self.responseMargin + estimate.roundTrip.scaled(by: 1.25) }

    /// When the path becomes suspect unless something arrives.
    var responseDeadline: NIODeadline? {
        guard suspectSince == nil, let oldest = inFlight.first else { return nil }
        let silence = Self.responseMargin + estimate.baseRoundTrip.scaled(by: 1.25)
        let excusedUntil = min(
            heardAt + silence, max(oldest.sentAt, acknowledgedAt) + Self.acknowledgementDelayMax)
        return max(oldest.sentAt + responseTimeout, excusedUntil)
    }

    /// - Returns: Whether the path has just become suspect.
    mutating func checkResponse(now: NIODeadline) -> Bool {
        guard let responseDeadline, now >= responseDeadline else { return false }
        suspectSince = now
        return true
    }

    func hasBeenSuspect(for duration: TimeAmount, now: NIODeadline) -> Bool {
        suspectSince.map { now - $0 >= duration } ?? false
    }

    mutating func requestProbe() { isProbeDue = true }

    // MARK: Receiving

    mutating func heard(now: NIODeadline) { heardAt = now }

    /// Counts a segment or a probe.
    mutating func receivedFrame() {
        receivedCount += 1
        isAcknowledgementDue = true
    }

    /// Applies an acknowledgement to the path and to the send buffer.
    ///
    /// - Returns: When the newest acknowledged frame was sent; `nil` if the acknowledgement covers nothing new.
    mutating func acknowledge(
        frameCount: UInt64, in buffer: inout SendBuffer, now: NIODeadline
    ) throws(MultipathError) -> NIODeadline? {
        guard frameCount >= acknowledgedCount, frameCount - acknowledgedCount <= inFlight.count
        else { throw .protocolViolation("an acknowledgement of frames that are not in flight") }
        let count = Int(frameCount - acknowledgedCount)
        guard count > 0 else { return nil }
        let (oldest, newest) = (inFlight[0], inFlight[count - 1])
        // The other frames that waited through an outage would only repeat its duration.
        if newest.sentAt >= recoveredAt {
            estimate.measured(roundTrip: now - newest.sentAt, wasIdle: oldest.wasIdle, now: now)
        }
        let inFlightBefore = inFlightByteCount
        for frame in inFlight.prefix(count) {
            inFlightByteCount -= frame.byteCount
            if let sequence = frame.sequence { buffer.acknowledge(sequence) }
        }
        inFlight.removeFirst(count)
        if newest.isBulk, inFlightByteCount < inFlightBefore {
            estimate.delivered(
                byteCount: inFlightBefore - inFlightByteCount,
                in: now - max(acknowledgedAt, oldest.sentAt), inFlightByteCount: inFlightBefore,
                now: now)
        }
        acknowledgedCount = frameCount
        acknowledgedAt = now
        if suspectSince.take() != nil {
            recoveredAt = now
            isProbeDue = true
        }
        return newest.sentAt
    }

    // MARK: Sending

    mutating func send(_ payload: ByteBuffer, sequence: UInt64, isBulk: Bool, now: NIODeadline) {
        MultipathFrame.segment(sequence: sequence, payload: payload).encode(into: &output)
        track(sequence, byteCount: payload.readableBytes, isBulk: isBulk, now: now)
    }

    mutating func sendWarning(isFirstHand: Bool) {
        MultipathFrame.warning(isFirstHand: isFirstHand).encode(into: &output)
    }

    private mutating func track(
        _ sequence: UInt64?, byteCount: Int, isBulk: Bool, now: NIODeadline
    ) {
        inFlight.append(
            SentFrame(
                sequence: sequence, byteCount: byteCount, sentAt: now, isBulk: isBulk,
                wasIdle: inFlight.isEmpty))
        inFlightByteCount += byteCount
    }

    /// Adds the probe and the acknowledgement that are due, and returns the bytes to write to the subflow.
    mutating func takeOutput(credit: UInt64, now: NIODeadline) -> ByteBuffer? {
        if inFlight.isEmpty, isProbeDue || now - acknowledgedAt >= Self.probeInterval {
            isProbeDue = false
            MultipathFrame.probe.encode(into: &output)
            track(nil, byteCount: 0, isBulk: false, now: now)
        }
        if isAcknowledgementDue {
            isAcknowledgementDue = false
            MultipathFrame.acknowledgement(frameCount: receivedCount, credit: credit)
                .encode(into: &output)
        }
        guard output.readableBytes > 0 else { return nil }
        defer { output = ByteBuffer() }
        return output
    }
}
