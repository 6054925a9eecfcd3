import NIOCore

/// The minimum round trip of a connection. It falls with any lower sample, and rises only with probes
/// that did not wait behind the connection's own data.
struct RoundTripFilter {
    /// Why a mark has none of the connection's own bulk data ahead of it.
    enum Probe {
        /// The connection had nothing in flight.
        case idle
        /// The sender paused until its queue was empty.
        case drained
    }

    /// How many idle probes, over how long, must agree on a longer round trip.
    private static let probeCountToRise = 5
    private static let timeToRise = TimeAmount.seconds(3)
    /// The doubt at which the sender drains its queue. Each busy round that does not confirm the
    /// minimum adds 1, and a drain leaves the link idle for half a round.
    private static let doubtToDrain = 48
    /// A new or raised minimum may include the queues of other connections, and is verified early.
    private static let doubtOfUnverified = doubtToDrain - 8
    /// Added by a round that is slower than the connection's own queue can explain.
    private static let doubtOfSlowRound = doubtToDrain / 2

    private(set) var current: TimeAmount?
    private(set) var lowest: TimeAmount?
    /// The samples since the minimum was last confirmed.
    private var unconfirmed: (since: NIODeadline, minimum: TimeAmount, probeCount: Int)?
    private var doubt = doubtOfUnverified

    var needsDrain: Bool { doubt >= Self.doubtToDrain }

    /// - Parameter horizon: The longest round trip at which the sender's limit still fills the link.
    mutating func record(
        _ sample: TimeAmount, of probe: Probe?, horizon: TimeAmount, at now: NIODeadline
    ) {
        lowest = min(lowest ?? sample, sample)
        if probe == .drained { doubt = 0 }
        guard let current, !Self.confirms(sample, current) else {
            self.current = min(current ?? sample, sample)
            unconfirmed = nil
            return
        }
        var samples = unconfirmed ?? (now, sample, 0)
        samples.minimum = min(samples.minimum, sample)
        if probe == .idle { samples.probeCount += 1 }
        unconfirmed = samples
        if probe == .drained, sample.nanoseconds > horizon.nanoseconds / 8 * 7 {
            rise(to: sample)
        } else if samples.probeCount >= Self.probeCountToRise,
            now - samples.since >= Self.timeToRise
        {
            rise(to: samples.minimum)
        }
    }

    /// A round in which the link determined the rate has ended.
    mutating func busyRoundEnded(minimum: TimeAmount, horizon: TimeAmount) {
        guard let current, !Self.confirms(minimum, current) else { return }
        doubt += minimum.nanoseconds > horizon.nanoseconds / 4 * 5 ? Self.doubtOfSlowRound : 1
    }

    private mutating func rise(to roundTrip: TimeAmount) {
        current = roundTrip
        unconfirmed = nil
        doubt = Self.doubtOfUnverified
    }

    private static func confirms(_ sample: TimeAmount, _ minimum: TimeAmount) -> Bool {
        sample <= minimum + .nanoseconds(minimum.nanoseconds / 8) + .milliseconds(1)
    }
}
