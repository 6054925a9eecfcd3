/// Until when a leader knows that nobody else leads.
struct RaftLease: Sendable {
    /// Rounds of heartbeats that no quorum has answered yet, the first one first.
    private var rounds: [(number: UInt64, begunAt: RaftInstant)] = []
    private var confirmedEnd: RaftInstant?
    /// Another member was told to campaign: those that vote for it don't ask whether they hear this leader, and the
    /// message may arrive late.
    private var isGivenAway = false

    private static let roundCountMax = 16

    /// nil if it isn't known.
    var end: RaftInstant? { isGivenAway ? nil : confirmedEnd }

    mutating func begin(round: UInt64, now: RaftInstant) {
        if rounds.count == Self.roundCountMax { rounds.removeFirst() }
        rounds.append((round, now))
    }

    /// A quorum has answered the rounds up to this one.
    mutating func confirm(through round: UInt64, duration: UInt64) {
        while let first = rounds.first, first.number <= round {
            confirmedEnd = first.begunAt.advanced(byNanoseconds: duration)
            rounds.removeFirst()
        }
    }

    mutating func giveAway() { isGivenAway = true }

    /// Ends it until the next round is answered.
    mutating func interrupt() {
        rounds = []
        confirmedEnd = nil
    }
}
