/// Decides when a busy leader sends to the peers that its commits don't need.
///
/// A round costs a peer about as much for one small entry as for dozens. A *thrifty* round therefore goes only to a quorum. Regular
/// *full* rounds bring the others up to date, and let a faster peer take a place in that quorum.
package struct RaftThrift: Sendable {
    package struct Limits: Sendable, Equatable, Hashable {
        /// The least time between two full rounds.
        package var intervalMin: Duration = .milliseconds(5)
        /// The longest, unless heartbeats are more frequent. It limits how far feeds on followers lag.
        package var intervalMax: Duration = .milliseconds(100)
        /// The time between two full rounds, in commit latencies.
        package var latencyFactor: UInt64 = 4
        /// The entries that must follow each other closely before any is deferred.
        package var streakMin: Int = 32
        /// Entries of this size are worth a full round.
        package var byteCountMax: Int = 48 << 10

        package init() {}
    }

    private let limits: Limits
    private let intervalRange: ClosedRange<UInt64>
    /// The smoothed time from a proposal to its commit.
    private var latencyNanoseconds: UInt64 = 0
    private var timed: (index: RaftIndex, since: RaftInstant)?
    private var streak: Int = 0
    private var streakEnd: RaftInstant = RaftInstant(nanoseconds: 0)
    private var nextFullRound: RaftInstant = RaftInstant(nanoseconds: 0)
    private var byteCount: Int = 0

    /// The first entry that waits for a full round, and until when at the latest.
    private(set) var deferred: (index: RaftIndex, deadline: RaftInstant)?

    init(_ limits: Limits, heartbeatNanoseconds: UInt64) {
        self.limits = limits
        let least: UInt64 = RaftInstant.nanoseconds(in: limits.intervalMin)
        let most: UInt64 = min(
            RaftInstant.nanoseconds(in: limits.intervalMax), heartbeatNanoseconds)
        intervalRange = min(least, most)...most
    }

    /// When a full round must begin even without another proposal. It comes early if the quorum is late.
    var deadline: RaftInstant? {
        guard let deferred, let timed else { return deferred?.deadline }
        return min(deferred.deadline, timed.since.advanced(byNanoseconds: intervalNanoseconds / 2))
    }

    /// How long a commit notice may wait for the next append to carry it; 0 unless the leader is busy.
    var noticeNanoseconds: UInt64 { isBusy ? intervalNanoseconds / 2 : 0 }

    private var isBusy: Bool { streak >= limits.streakMin }

    private var intervalNanoseconds: UInt64 {
        min(
            max(latencyNanoseconds &* limits.latencyFactor, intervalRange.lowerBound),
            intervalRange.upperBound)
    }

    mutating func proposed(first: RaftIndex, count: Int, byteCount: Int, now: RaftInstant) {
        let interval: UInt64 = intervalNanoseconds
        if timed == nil { timed = (first, now) }
        // A single pause of a busy leader doesn't end the streak.
        streak = now < streakEnd ? min(streak + count, 2 * limits.streakMin) : streak / 2
        streakEnd = now.advanced(byNanoseconds: interval)
        self.byteCount += byteCount
        guard isBusy, now < nextFullRound, self.byteCount < limits.byteCountMax else {
            return beginFullRound(now: now)
        }
        // The margin lets a proposal begin the full round, so that all peers get its entry at the same time.
        if deferred == nil {
            deferred = (first, nextFullRound.advanced(byNanoseconds: interval / 4))
        }
    }

    mutating func committed(through index: RaftIndex, now: RaftInstant) {
        guard let timed, timed.index <= index else { return }
        self.timed = nil
        // One stall must not lengthen the interval much.
        let sample: UInt64 = min(
            max(now, timed.since).nanoseconds - timed.since.nanoseconds, intervalNanoseconds)
        latencyNanoseconds = latencyNanoseconds - latencyNanoseconds / 8 + sample / 8
    }

    mutating func beginFullRound(now: RaftInstant) {
        (deferred, byteCount) = (nil, 0)
        nextFullRound = now.advanced(byNanoseconds: intervalNanoseconds)
    }
}
