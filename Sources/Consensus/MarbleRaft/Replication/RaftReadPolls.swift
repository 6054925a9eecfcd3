/// The reads for which a follower collects a quorum itself. All of them belong to the current term.
struct RaftReadPolls: Sendable {
    struct Poll {
        var context: UInt64
        /// The members that may vote and were still in the term after the read began.
        var confirmers: [RaftNodeID] = []
        /// The leader's commit index after the read began.
        var index: RaftIndex?
    }

    private var polls: [Poll] = []

    /// Answers can be lost. A read whose poll is dropped still gets the leader's regular answer.
    private static let countMax: Int = 128

    /// Begins a poll, unless the read is being retried.
    mutating func begin(_ context: UInt64) {
        guard !polls.contains(where: { $0.context == context }) else { return }
        if polls.count == Self.countMax { polls.removeFirst() }
        polls.append(Poll(context: context))
    }

    /// Adds an answer, and returns the poll; nil if it has ended.
    mutating func add(_ evidence: RaftReadEvidence, from sender: RaftNodeID, to context: UInt64)
        -> Poll?
    {
        guard let position = polls.firstIndex(where: { $0.context == context }) else { return nil }
        if evidence.isCounted, !polls[position].confirmers.contains(sender) {
            polls[position].confirmers.append(sender)
        }
        if evidence.commitIndex > 0, polls[position].index == nil {
            polls[position].index = evidence.commitIndex
        }
        return polls[position]
    }

    mutating func end(_ context: UInt64) { polls.removeAll { $0.context == context } }

    mutating func removeAll() { polls.removeAll() }
}
