internal import MarbleRaft

/// Whether this node may vote, decided from what its disk holds and what its peers know of it.
///
/// A node that has lost a vote that it gave, or entries that it acknowledged, would break promises by
/// voting. It follows as a learner until `VoteRecovery` ends. Its own disk can't always tell: one that was put back from an
/// old copy looks complete. So all peers that can be reached are asked first.
package struct VotingEligibility: Sendable {
    enum Verdict: Sendable, Equatable {
        /// Peers haven't said enough yet; until then the node doesn't vote.
        case undecided
        case voter
        case learner(Loss)
    }

    /// What a node has lost, or how.
    package enum Loss: Sendable, Equatable {
        /// The directory is new, and peers know the node by another one.
        case directory
        /// The log is missing, or older than the rest of the directory.
        case log
        /// The disk has changed the log, which was set aside.
        case damagedLog
        /// The directory was put back from a copy: peers have seen later starts of it.
        case laterStarts
        /// The leader has acknowledgements for entries that the log doesn't have.
        case entries
        /// An earlier start of the node has found the loss.
        case earlier
    }

    /// What this node has on its disk.
    struct Own: Sendable {
        var hello: RaftHello
        var term: RaftTerm
        var lastIndex: RaftIndex
    }

    /// Who is asked: the other members, and those that leave, until that is decided.
    private var peers: Set<RaftNodeID>
    /// The other members by the last list that is known to be committed, and by the last one in the log.
    private var lists: (settled: Set<RaftNodeID>, latest: Set<RaftNodeID>)
    /// Whether this directory has voted before; a new one needs an answer from every peer, unless it is of the first majority.
    private var isProven: Bool
    /// Whether the cluster has begun with this directory, so that a majority's answers will do.
    var isOfFirstMajority = false
    /// With the incarnation of each.
    private var answered: [RaftNodeID: UInt64] = [:]
    private var unreachable: Set<RaftNodeID> = []
    private var hasWaited = false
    private var loss: Loss?

    /// - Parameter settledPeers: where `peers` aren't known to be committed, those of before.
    init(
        peers: Set<RaftNodeID>, settledPeers: Set<RaftNodeID>? = nil, isProven: Bool, loss: Loss?
    ) {
        self.peers = peers
        lists = (settledPeers ?? peers, peers)
        self.isProven = isProven
        self.loss = loss
    }

    var verdict: Verdict {
        if let loss { return .learner(loss) }
        guard isProven else {
            // Either list will do, as the change may need this vote: a new member starts only once it is committed, and a
            // removed one may have stopped already.
            return suffices(lists.settled) || suffices(lists.latest) ? .voter : .undecided
        }
        return peers.isEmpty || !answered.isEmpty && hasHeardAllInReach ? .voter : .undecided
    }

    private var hasHeardAllInReach: Bool {
        hasWaited || unreachable.union(answered.keys).isSuperset(of: peers)
    }

    /// Whether enough of a list have answered for a new directory. An old list that has only this node proves nothing.
    private func suffices(_ list: Set<RaftNodeID>) -> Bool {
        guard !list.isEmpty else { return false }
        return list.isSubset(of: answered.keys) || isOfFirstMajority && hasMajority(of: list)
    }

    private func hasMajority(of list: Set<RaftNodeID>) -> Bool {
        2 * (list.intersection(answered.keys).count + 1) > list.count + 1
    }

    /// The peers with which this node could begin a cluster instead of waiting for the others, and their incarnations.
    var majorityInReach: [RaftNodeID: UInt64]? {
        let isWaiting = !isProven && verdict == .undecided && hasWaited
        return isWaiting && hasMajority(of: lists.settled) ? answered : nil
    }

    /// The peers without whose answer a new directory's node doesn't vote; none once that is decided.
    var awaitedPeers: Set<RaftNodeID> {
        isProven || verdict != .undecided ? [] : lists.settled.subtracting(answered.keys)
    }

    /// The log has other members, or these are committed now.
    mutating func peersChanged(_ new: Set<RaftNodeID>, isSettled: Bool) {
        peers = isSettled ? new : peers.union(new)
        lists = (isSettled ? new : lists.settled, new)
    }

    /// A peer has answered this node's greeting.
    mutating func answered(by peer: RaftNodeID, _ hello: RaftHello, own: Own) {
        answered[peer] = hello.incarnation
        if !isProven, hello.knownIncarnation != 0, hello.knownIncarnation != own.hello.incarnation {
            loss = .directory
        }
        guard loss == nil else { return }
        if own.hello.lacks(hello.knownStart) {
            loss = .laterStarts
        } else if hello.acknowledged.term >= own.term, hello.acknowledged.index > own.lastIndex {
            loss = .entries
        }
    }

    /// The members' list, or the first majority, has this node with another incarnation.
    mutating func foundOtherIncarnation() {
        if !isProven { loss = .directory }
    }

    /// The node has made up for its loss.
    mutating func rejoined() { (loss, isProven, hasWaited) = (nil, true, true) }

    /// There is no connection to a peer.
    mutating func failedToReach(_ peer: RaftNodeID) { unreachable.insert(peer) }

    /// The time to wait is over: peers that haven't answered by now aren't waited for any longer.
    mutating func waited() { hasWaited = true }
}

extension VotingEligibility.Loss: CustomStringConvertible {
    /// What was lost, as the part of a sentence.
    package var description: String {
        switch self {
        case .directory:
            "its data directory is new, but its peers have recorded a different one for this node"
        case .log:
            "its log is missing or older than the rest of its data directory"
        case .damagedLog:
            "its log is damaged"
        case .laterStarts:
            """
            its data directory is an old copy, or a copy of it has run since: its peers \
            have recorded a start that the directory has not
            """
        case .entries:
            "its log lacks entries that it has acknowledged to the leader"
        case .earlier:
            "it previously lost part of its data directory"
        }
    }
}
