import DequeModule
import NIOCore

/// Measures the round trip and the delivery rate of one direction of a connection, and limits the
/// undelivered bytes to what fills the link plus a queue of about one round trip.
///
/// The sender places marks between its frames, and the receiver answers each mark with a receipt. A
/// round ends when a mark that was sent after the round began is answered. Sources: Cardwell et al.,
/// "BBR: Congestion-Based Congestion Control" (2016), and draft-cheng-iccrg-delivery-rate-estimation.
struct LinkEstimator {
    static let initialByteCount = 128 << 10
    static let limitRange = (32 << 10)...(64 << 20)
    /// Frames up to this size may exceed the limit, by ``allowanceByteCount`` in total, so that small
    /// calls do not wait for the bulk data of other streams.
    static let smallByteCountMax = 4 << 10
    static let allowanceByteCount = 32 << 10

    private static let spacingRange = (16 << 10)...(2 << 20)
    /// The smallest message that is timed when it follows a probe.
    private static let timedByteCountMin = 64 << 10
    /// Added to the limit, so that connections that share a link converge to equal rates.
    private static let shareByteCount = 16 << 10
    private static let queueTimeMin = TimeAmount.milliseconds(50)
    /// A round trip that exceeds the minimum by this much shows a queue.
    private static let queueEvidence = TimeAmount.milliseconds(15)
    private static let probeInterval = TimeAmount.seconds(1)
    /// The first round trips of a connection are often delayed by the start of a process.
    private static let initialProbeCount = 4
    private static let flatRoundCountMax = 2
    private static let queuedRoundsToSaturate = 4
    private static let clearRoundsToRecover = 64

    /// The state of delivery when a mark was sent: the start of that mark's rate sample.
    private struct Reference {
        var offset: Int
        var sentAt: NIODeadline
        var deliveredAt: NIODeadline
    }

    private struct Mark {
        var offset: Int
        var sentAt: NIODeadline
        /// `nil` if no other mark was outstanding, so that the time of the preceding bytes is unknown.
        var reference: Reference?
        var probe: RoundTripFilter.Probe?
        var inFlightByteCount: Int
        var isAtLimit: Bool
    }

    private struct Round {
        /// The round ends with the receipt of this many marks, counted from the connection's start.
        var endCount = 1
        var roundTripMin = TimeAmount.nanoseconds(.max)
        /// Whether the link, rather than the sender, determined the rate.
        var isLinkLimited = false
        var isQueued = false
        /// Whether late receipts came at less than half the estimated rate.
        var isSlow = false
        /// Whether punctual receipts stopped for longer than the horizon.
        var hasStalled = false
    }

    /// The limit for undelivered bytes.
    private(set) var limit = initialByteCount
    /// Whether bulk data has persistently queued on the link.
    private(set) var isSaturated = false
    private var roundTrips = RoundTripFilter()
    private var rates = RateFilter()
    private var bursts = ReceiptBursts()
    private var marks: Deque<Mark> = []
    private var reference: Reference?
    private var round = Round()
    private var sentByteCount = 0
    private var markedByteCount = 0
    private var deliveredByteCount = 0
    private var receiptCount = 0
    private var receivedAt = NIODeadline.distantPast
    private var probedAt = NIODeadline.distantPast
    /// Consecutive rounds that contradict ``isSaturated``.
    private var contraryRoundCount = 0
    /// Set until the rate has stopped growing. TCP's slow start delays data like a queue in that time.
    private var startup: (bytesPerSecond: Int, flatRoundCount: Int)? = (0, 0)
    /// Whether the previous receipt took much longer than the horizon.
    private var wasLate = false
    /// Set while the sender waits for its queue to empty, in order to measure the round trip.
    private var drain: (receiptCount: Int, offset: Int)?

    /// The recent minimum round trip; `nil` before the first measurement.
    var roundTrip: TimeAmount? { roundTrips.current }
    /// The minimum round trip of the connection's lifetime.
    var lowestRoundTrip: TimeAmount? { roundTrips.lowest }
    var bytesPerSecond: Int? { rates.maximum }
    var inFlightByteCount: Int { sentByteCount - deliveredByteCount }
    /// The distance between marks, and the largest frame.
    var spacing: Int { (limit / 8).clamped(to: Self.spacingRange) }

    /// Whether a frame of any size may be sent.
    var isOpen: Bool {
        if let drain, receiptCount < drain.receiptCount { return false }
        return inFlightByteCount < limit
    }

    func allows(_ byteCount: Int) -> Bool {
        if isOpen { return true }
        guard byteCount <= Self.smallByteCountMax else { return false }
        let excess = drain.map { sentByteCount - $0.offset } ?? inFlightByteCount - limit
        return excess < Self.allowanceByteCount
    }

    /// How long the delivery of the limit takes at the estimated rate.
    ///
    /// Two round trips let the rate double in each round. Once a queue stands, the link is full, and a
    /// shorter queue keeps it so.
    private var horizon: TimeAmount {
        guard let roundTrip else { return Self.queueTimeMin }
        let isFull = startup == nil && roundTrips.hasStandingQueue
        let queueTime = isFull ? roundTrip.scaled(by: 0.5) : roundTrip
        return roundTrip + max(Self.queueTimeMin, queueTime)
    }

    /// Takes another measurement of the same link. A connection that opens while others keep a queue
    /// cannot measure the round trip itself.
    mutating func hint(roundTrip: TimeAmount) {
        roundTrips.hint(roundTrip)
    }

    // MARK: Sending

    /// Whether a mark must be sent now, although no data is.
    mutating func probesWithoutData(at now: NIODeadline) -> Bool {
        guard marks.isEmpty, receiptCount < Self.initialProbeCount else { return false }
        mark(at: now, probe: .idle)
        return true
    }

    /// Whether a mark must precede the next frame.
    /// - Parameter byteCount: The bytes that are ready to be sent, in this frame and later ones.
    mutating func marksBefore(_ byteCount: Int, at now: NIODeadline) -> Bool {
        if let drain {
            guard receiptCount >= drain.receiptCount else { return false }
            self.drain = nil
            mark(at: now, probe: .drained)
            return true
        }
        guard marks.isEmpty, byteCount >= spacing || now >= probedAt + Self.probeInterval else {
            return false
        }
        mark(at: now, probe: .idle)
        return true
    }

    mutating func sent(_ byteCount: Int) {
        sentByteCount += byteCount
    }

    /// Whether a mark must follow the data that was sent. Ask after each frame, and after each receipt:
    /// a sender whose limit has fallen would otherwise wait for bytes that no mark covers.
    var isMarkDue: Bool {
        let followsProbe = marks.count == 1 && marks.first?.probe != nil
        let distance = followsProbe ? min(spacing, Self.timedByteCountMin) : spacing
        return sentByteCount - markedByteCount >= distance
    }

    /// The mark that was due is sent.
    mutating func markData(at now: NIODeadline) {
        mark(at: now, probe: nil)
    }

    private mutating func mark(at now: NIODeadline, probe: RoundTripFilter.Probe?) {
        let startsFlight = marks.isEmpty || probe != nil
        marks.append(
            Mark(
                offset: sentByteCount, sentAt: now, reference: startsFlight ? nil : reference,
                probe: probe, inFlightByteCount: inFlightByteCount,
                isAtLimit: inFlightByteCount >= limit - limit / 4))
        markedByteCount = sentByteCount
        if startsFlight {
            reference = Reference(offset: sentByteCount, sentAt: now, deliveredAt: now)
        }
        if probe != nil { probedAt = now }
    }

    // MARK: Receipts

    /// Handles the receipt of the oldest outstanding mark.
    /// - Returns: `false` if no mark is outstanding.
    mutating func receiptCame(at now: NIODeadline) -> Bool {
        guard let mark = marks.popFirst() else { return false }
        receiptCount += 1
        let delay = now - mark.sentAt
        let isLate = delay > horizon.scaled(by: 1.5)
        // After a stall of either process, late receipts come all at once. A slow link spaces them.
        let isSlow =
            wasLate && isLate
            && 2 * (mark.offset - deliveredByteCount) < byteCount(in: now - receivedAt)
        if isLate, now - receivedAt > horizon {
            if !wasLate { round.hasStalled = true }
            bursts.silenceEnded(markCount: marks.count + 1, byteCount: inFlightByteCount, at: now)
        }
        bursts.receiptCame(at: now)
        (deliveredByteCount, receivedAt, wasLate) = (mark.offset, now, isLate)
        reference = Reference(offset: mark.offset, sentAt: mark.sentAt, deliveredAt: now)
        roundTrips.record(delay, of: mark.probe, at: now)
        round.roundTripMin = min(round.roundTripMin, delay)
        if let start = mark.reference { sampleRate(of: mark, from: start, isSlow: isSlow, at: now) }
        if receiptCount >= round.endCount { endRound() }
        let floor = startup == nil ? Self.limitRange.lowerBound : Self.initialByteCount
        limit = (max(byteCount(in: horizon), bursts.byteCountNeeded) + Self.shareByteCount)
            .clamped(to: floor...Self.limitRange.upperBound)
        return true
    }

    /// The bytes that the link delivers in this time at the estimated rate.
    func byteCount(in time: TimeAmount) -> Int {
        Int(min(Double(bytesPerSecond ?? 0) * Double(time.nanoseconds) / 1e9, 1e15))
    }

    private mutating func sampleRate(
        of mark: Mark, from start: Reference, isSlow: Bool, at now: NIODeadline
    ) {
        let byteCount = mark.offset - start.offset
        guard byteCount >= Self.spacingRange.lowerBound, let roundTrip else { return }
        // Receipts that were delayed arrive together. The data was not delivered faster than it was sent.
        let interval = max(now - start.deliveredAt, mark.sentAt - start.sentAt, .microseconds(1))
        let rate = Int(min(Double(byteCount) * 1e9 / Double(interval.nanoseconds), 1e12))
        let delay = now - mark.sentAt
        let isBulk = mark.inFlightByteCount >= Self.limitRange.lowerBound
        if isBulk, isSlow { round.isSlow = true }
        if isBulk, isSlow, delay > horizon * 2 {
            // The link has become much slower. Waiting for old samples to expire would sustain the queue.
            rates = RateFilter()
        }
        rates.record(rate)
        if mark.isAtLimit || (isBulk && delay > horizon) { round.isLinkLimited = true }
        if isBulk, delay > roundTrip + Self.queueEvidence { round.isQueued = true }
    }

    private mutating func continueStartup() {
        guard let (before, flatRoundCount) = startup, let rate = bytesPerSecond else { return }
        if rate >= before + before / 4 {
            startup = (rate, 0)
        } else {
            startup = flatRoundCount < Self.flatRoundCountMax ? (before, flatRoundCount + 1) : nil
        }
    }

    private mutating func endRound() {
        if round.isLinkLimited {
            roundTrips.busyRoundEnded(minimum: round.roundTripMin, horizon: horizon)
            // Only a full link expires samples, so that the rate outlasts idle and light periods.
            if (roundTrips.hasStandingQueue && !round.hasStalled) || round.isSlow {
                rates.advance()
            }
            continueStartup()
            if roundTrips.needsDrain, drain == nil {
                drain = (receiptCount + marks.count, sentByteCount)
            }
        }
        contraryRoundCount = round.isQueued == isSaturated ? 0 : contraryRoundCount + 1
        let roundCount = isSaturated ? Self.clearRoundsToRecover : Self.queuedRoundsToSaturate
        if contraryRoundCount >= roundCount {
            isSaturated.toggle()
            contraryRoundCount = 0
        }
        bursts.roundEnded()
        round = Round(endCount: receiptCount + marks.count + 1)
    }
}

/// The highest delivery rate of the last few rounds.
private struct RateFilter {
    private var rounds = SIMD3<Int>.zero

    var maximum: Int? { rounds.max() > 0 ? rounds.max() : nil }

    mutating func record(_ bytesPerSecond: Int) {
        rounds[0] = max(rounds[0], bytesPerSecond)
    }

    mutating func advance() {
        rounds = SIMD3(0, rounds[0], rounds[1])
    }
}

extension Int {
    func clamped(to range: ClosedRange<Int>) -> Int {
        Swift.min(Swift.max(self, range.lowerBound), range.upperBound)
    }
}
