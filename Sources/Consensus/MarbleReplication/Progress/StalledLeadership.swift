internal import MarbleRaft

/// Decides when a stalled leader makes way. If all members wait for the same long entry, or for equally slow disks, a transfer
/// would only add an election to the wait.
struct StalledLeadership {
    /// When each peer was last known to be impaired.
    private var impairedTimes: [RaftNodeID: RaftInstant] = [:]

    mutating func observe(_ peers: [RaftNodeID], in core: RaftCore, now: RaftInstant) {
        for peer in peers where core.progress(of: peer)?.isImpaired == true {
            impairedTimes[peer] = now
        }
    }

    /// Whether a possible successor has been healthy for so long that it would have reported a stall of its own.
    func hasSuccessor(in core: RaftCore, healthyFor time: Duration, now: RaftInstant) -> Bool {
        core.successors(now: now).contains { peer in
            impairedTimes[peer].map { $0.advanced(by: time) <= now } ?? true
        }
    }
}
