import NIOCore

/// The minimum round trip of a connection. It falls with any lower sample, and rises only with probes
/// that did not wait behind the connection's own data.
///
/// A sender cannot see whether a delay is a longer path or the queue of other connections. If it took
/// their queue for the path, it would send more, they would do the same, and the queue would grow without
/// bound. The estimate therefore rises only to a steady delay, and only if sending more does not change it.
struct RoundTripFilter {
    /// Why a mark has none of the connection's own bulk data ahead of it.
    enum Probe {
        /// The connection had nothing in flight.
        case idle
        /// The sender paused until its queue was empty.
        case drained
    }

    /// How many idle probes, over how long, must agree on a longer round trip.
    private static let probeCountToRise = 4
    private static let timeToRise = TimeAmount.seconds(3)
    /// How many late rounds must agree on a longer round trip. Other senders that overestimate their
    /// rate correct it in fewer rounds.
    private static let steadyRoundCountToRise = 6
    /// After this many very late rounds, the delay is accepted although it varies.
    private static let lateRoundCountToRise = 32
    /// The sender drains its queue after this many busy rounds that did not confirm the minimum.
    private static let roundCountToDrain = 48
    /// The same for a new or raised minimum.
    private static let roundCountToVerify = 4

    private(set) var current: TimeAmount?
    /// The minimum of the connection's lifetime.
    private(set) var lowest: TimeAmount?
    /// Whether every sample of the last busy round exceeded the minimum.
    private(set) var hasStandingQueue = false
    /// The samples since the minimum was last confirmed, and the idle probes that agree with the lowest.
    private var unconfirmed: (since: NIODeadline, minimum: TimeAmount, probeCount: Int)?
    /// Consecutive rounds that took much longer than the connection's own queue explains.
    private var late: (minimum: TimeAmount, count: Int)?
    /// The last late rounds, as far as they agree.
    private var steady: (minimum: TimeAmount, maximum: TimeAmount, count: Int)?
    /// A rise that the next drained probe confirms or reverts.
    private var trial: (from: TimeAmount, to: TimeAmount)?
    private var roundsUntilDrain = 2 * roundCountToVerify

    var needsDrain: Bool { roundsUntilDrain <= 0 }

    /// Another connection, or the other end, has measured the same link.
    mutating func hint(_ roundTrip: TimeAmount) {
        current = min(current ?? roundTrip, roundTrip)
        lowest = min(lowest ?? roundTrip, roundTrip)
    }

    mutating func record(_ sample: TimeAmount, of probe: Probe?, at now: NIODeadline) {
        let before = current ?? sample
        hint(sample)
        // Other connections' queues were part of the minimum, and may still be.
        if sample < before.scaled(by: 0.8) { verifySoon() }
        if probe == .drained { drained(sample) }
        guard let current, !Self.confirms(sample, current) else {
            unconfirmed = nil
            return
        }
        var samples = unconfirmed ?? (now, sample, 0)
        if !Self.agrees(samples.minimum, with: sample) { samples.probeCount = 0 }
        samples.minimum = min(samples.minimum, sample)
        if probe == .idle, Self.agrees(sample, with: samples.minimum) { samples.probeCount += 1 }
        unconfirmed = samples
        if samples.probeCount >= Self.probeCountToRise, now - samples.since >= Self.timeToRise {
            rise(to: samples.minimum)
        }
    }

    /// A round in which the link determined the rate has ended.
    /// - Parameter horizon: The longest round trip that the connection's own queue explains.
    mutating func busyRoundEnded(minimum: TimeAmount, horizon: TimeAmount) {
        guard let current else { return }
        hasStandingQueue = !Self.confirms(minimum, current)
        if hasStandingQueue { roundsUntilDrain -= 1 }
        guard trial == nil else { return }
        guard minimum > horizon.scaled(by: 1.25) else {
            (late, steady) = (nil, nil)
            return
        }
        let isVeryLate = minimum > horizon.scaled(by: 1.5)
        late = isVeryLate ? (min(late?.minimum ?? minimum, minimum), (late?.count ?? 0) + 1) : nil
        let joined = steady.map {
            (min($0.minimum, minimum), max($0.maximum, minimum), $0.count + 1)
        }
        steady =
            joined.flatMap { Self.agrees($0.1, with: $0.0) ? $0 : nil } ?? (minimum, minimum, 1)
        if steady?.count == Self.steadyRoundCountToRise || late?.count == Self.lateRoundCountToRise
        {
            roundsUntilDrain = 0
        }
    }

    private mutating func drained(_ sample: TimeAmount) {
        roundsUntilDrain = Self.roundCountToDrain
        guard let current else { return }
        if let trial = trial.take() {
            guard !Self.agrees(max(sample, trial.to), with: min(sample, trial.to)) else { return }
            self.current = min(current, trial.from)
        } else if let late, late.count >= Self.lateRoundCountToRise {
            self.late = nil
            rise(to: min(sample, late.minimum))
        } else if let steady, steady.count >= Self.steadyRoundCountToRise {
            self.steady = nil
            guard Self.agrees(steady.maximum, with: sample) else { return }
            rise(to: min(sample, steady.minimum))
            trial = (current, min(sample, steady.minimum))
        }
    }

    private mutating func rise(to roundTrip: TimeAmount) {
        current = roundTrip
        hasStandingQueue = true
        (unconfirmed, steady, trial) = (nil, nil, nil)
        verifySoon()
    }

    private mutating func verifySoon() {
        roundsUntilDrain = min(roundsUntilDrain, Self.roundCountToVerify)
    }

    private static func confirms(_ sample: TimeAmount, _ minimum: TimeAmount) -> Bool {
        sample <= minimum.scaled(by: 1.125) + .milliseconds(1)
    }

    /// Whether a sample exceeds another by no more than the jitter of a path.
    private static func agrees(_ sample: TimeAmount, with lower: TimeAmount) -> Bool {
        sample <= lower.scaled(by: 1.04) + .milliseconds(1)
    }
}

extension TimeAmount {
    func scaled(by factor: Double) -> TimeAmount {
        .nanoseconds(Int64(Double(nanoseconds) * factor))
    }
}
