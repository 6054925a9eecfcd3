internal import MarbleRaft

/// Decides when the root's leader transfers leadership to a member that outranks it.
struct LeaderHandover {
    private let electionTimeout: Duration
    private var nextAttempt = RaftInstant(nanoseconds: 0)

    private static let lagMax: RaftIndex = 1000

    init(electionTimeout: Duration) { self.electionTimeout = electionTimeout }

    /// Returns the member to transfer leadership to now, if there is one.
    mutating func target(
        for driver: RaftDriver, own: LeaderPreference, peers: [RaftNodeID: LeaderPreference],
        links: [RaftNodeID: RaftLinkEstimate], now: RaftInstant
    ) -> RaftNodeID? {
        guard now >= nextAttempt else { return nil }
        var best: (peer: RaftNodeID, preference: LeaderPreference)?
        for peer in driver.core.successors(now: now) {
            guard let preference = peers[peer], preference.outranks(best?.preference ?? own),
                isReady(peer, driver, link: links[peer])
            else { continue }
            best = (peer, preference)
        }
        // A member that fails to take over isn't tried again and again.
        if best != nil { nextAttempt = now.advanced(by: electionTimeout * 10) }
        return best?.peer
    }

    /// Writes are refused until the target has the whole log, for an election timeout at most.
    private func isReady(_ peer: RaftNodeID, _ driver: RaftDriver, link: RaftLinkEstimate?) -> Bool
    {
        guard let progress = driver.core.progress(of: peer), progress.isImpaired == false,
            progress.matchIndex + Self.lagMax >= driver.core.lastIndex
        else { return false }
        guard let rate = link?.bytesPerSecond else { return true }
        let seconds = electionTimeout / .seconds(1) / 2
        return Double(driver.unacknowledgedByteCount(of: peer)) <= Double(rate) * seconds
    }
}
