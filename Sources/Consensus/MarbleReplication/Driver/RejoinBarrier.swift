internal import MarbleRaft

/// Decides when a node that has lost votes or entries may vote in a group again.
///
/// The node asks the leader for a barrier: a new no-op entry, which a nonce proves to be later than the loss. The node
/// doesn't count toward quorums meanwhile, so the others commit the barrier. Then no forgotten promise matters:
///
/// * Every entry that a forgotten acknowledgment can help to commit precedes the barrier.
/// * A candidate that holds a forgotten vote of a later term lacks the barrier, so it can't win.
/// * The node gives no new vote in the barrier's term or an earlier one.
struct RejoinBarrier {
    /// A barrier that a leader has appended.
    struct Entry {
        var nonce: UInt64
        var index: RaftIndex
        var term: RaftTerm
    }

    enum Step {
        case ask(leader: RaftNodeID)
        case wait
        case passed
    }

    let nonce: UInt64
    private var entry: Entry?
    /// The log write that makes the vote of the barrier's term durable; nil until the node has the committed barrier.
    private var awaitedSequence: UInt64?

    init(nonce: UInt64) { self.nonce = nonce }

    mutating func appended(at index: RaftIndex, term: RaftTerm) {
        entry = Entry(nonce: nonce, index: index, term: term)
    }

    mutating func step(_ core: RaftCore, writtenSequence: UInt64, persistedSequence: UInt64) -> Step
    {
        if awaitedSequence == nil {
            // Another leader may have replaced the entry.
            guard let entry, entry.term == core.term else {
                return core.leader.map { .ask(leader: $0) } ?? .wait
            }
            let isReached: Bool = min(core.commitIndex, core.persistedIndex) >= entry.index
            if isReached, core.isHardStateDrained { awaitedSequence = writtenSequence }
        }
        return awaitedSequence ?? .max <= persistedSequence ? .passed : .wait
    }
}
