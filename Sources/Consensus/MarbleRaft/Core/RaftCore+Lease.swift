/// Reads without a round of heartbeats (thesis, section 6.4.1).
///
/// A member that has heard from a leader votes for nobody else within an election timeout. So a leader whose heartbeat a
/// quorum has answered knows for that time, counted from when it was sent, that nobody else leads. This relies on clocks:
/// those of two members may run at most 10 % faster or slower than each other.
extension RaftCore {
    /// Enables or disables lease reads on this leader. All members must have `honorsLeases` in
    /// their configuration.
    public mutating func setLeaseReads(_ areOn: Bool) {
        usesLeases = areOn && configuration.preVote && configuration.checkQuorum
        if !usesLeases { lease.interrupt() }
    }

    /// Gives the heartbeats that are about to leave a number of their own.
    mutating func beginLeaseRound(now: RaftInstant) {
        guard usesLeases else { return }
        readSequence += 1
        lease.begin(round: readSequence, now: now)
    }

    mutating func extendLease() {
        guard usesLeases else { return }
        lease.confirm(
            through: confirmedReadSequence(), duration: electionTimeoutNanoseconds / 10 * 9)
    }

    /// The expiry of the leader's lease. Until then, a read at `commitIndex` sees all committed
    /// entries without contacting a quorum. Nil if this node is not the leader or has no lease.
    public var leaseEnd: RaftInstant? {
        guard role == .leader, usesLeases, transfer == nil, commitIndex >= noopIndex else {
            return nil
        }
        return lease.end
    }

    func holdsLease(now: RaftInstant) -> Bool { leaseEnd.map { now < $0 } ?? false }

    /// Whether this member may have told a leader, in a life that it has forgotten, that it follows it.
    func mayHaveFollowed(now: RaftInstant) -> Bool {
        configuration.honorsLeases
            && now < startedAt.advanced(byNanoseconds: electionTimeoutNanoseconds)
    }
}
