internal import MarbleRaft
internal import MarbleReplication

/// What a node tells others, it must still know after a crash.
extension InvariantChecker {
    /// A message leaves a node, which is in `term`.
    mutating func sends(_ message: RaftMessage, term: RaftTerm) {
        let position = Int(message.from) - 1
        switch message.body {
        case .voteRequest:
            votes(message.from, for: message.from, term: message.term)
            promise(position, message.term)
        case .voteResponse(let granted):
            guard granted else { return }
            votes(message.from, for: message.to, term: message.term)
            promise(position, message.term)
        case .appendResponse(let response):
            guard case .accepted(let matchIndex) = response.outcome else { return }
            promise(position, message.term)
            guard message.term == term else { return }
            if matchIndex > nodes[position].log.lastIndex {
                fail(
                    .acknowledgedIsDurable,
                    "node \(message.from) acknowledges entry \(matchIndex), its log ends at \(nodes[position].log.lastIndex)"
                )
            }
            checkAgreement(message, at: matchIndex)
            nodes[position].promisedIndex = max(nodes[position].promisedIndex, matchIndex)
        default:
            break
        }
    }

    /// An acknowledged entry is the one that the leader has there (Raft paper, figure 2, step 2).
    private mutating func checkAgreement(_ message: RaftMessage, at index: RaftIndex) {
        let leader = nodes[Int(message.to) - 1]
        guard !outcomesOnly, leader.leadsTerm == message.term,
            let expected = leader.log.term(at: index),
            let found = nodes[Int(message.from) - 1].log.term(at: index), found != expected
        else { return }
        fail(
            .acknowledgedIsTheLeaders,
            "node \(message.from) acknowledges entry \(index) of term \(found) to node \(message.to), where it is of term \(expected)"
        )
    }

    private mutating func promise(_ position: Int, _ term: RaftTerm) {
        nodes[position].promisedTerm = max(nodes[position].promisedTerm, term)
    }

    private mutating func votes(_ voter: RaftNodeID, for candidate: RaftNodeID, term: RaftTerm) {
        let ballot = Ballot(term: term, voter: voter)
        if nodes[Int(voter) - 1].hasForgottenVotes {
            fail(.oneVoteATerm, "node \(voter) votes in term \(term), after its disk was wiped")
        }
        if !outcomesOnly, let other = votes[ballot], other != candidate {
            fail(
                .oneVoteATerm,
                "node \(voter) votes for node \(other) and for node \(candidate) in term \(term)")
        }
        votes[ballot] = candidate
    }

    /// A node has started with what its disk holds: `log` as it was read back.
    ///
    /// - Parameter isAlone: whether it is the group's only member.
    mutating func recovers(
        _ node: RaftNodeID, hardState: RaftHardState, log: ShadowLog, appliedIndex: RaftIndex,
        isAlone: Bool = false
    ) {
        let position = Int(node) - 1
        let before = nodes[position]
        if !outcomesOnly { checkPromises(node, hardState: hardState, before: before, after: log) }
        nodes[position].log = log
        nodes[position].promisedIndex = min(before.promisedIndex, log.lastIndex)
        nodes[position].commitIndex = appliedIndex
        nodes[position].leadsTerm = nil
        // In a group of one, nobody has seen entries that weren't durable: the node may lead the same
        // term again, with other entries.
        if isAlone {
            placed = placed.filter { place, _ in
                place.term < hardState.term || place.index <= log.lastIndex
            }
        }
        checkMatching(node)
    }

    private mutating func checkPromises(
        _ node: RaftNodeID, hardState: RaftHardState, before: NodeHistory, after log: ShadowLog
    ) {
        if hardState.term < before.promisedTerm {
            fail(
                .termNeverGoesBack,
                "node \(node) starts in term \(hardState.term), but has voted or acknowledged in term \(before.promisedTerm)"
            )
        }
        let ballot = Ballot(term: hardState.term, voter: node)
        if !before.hasForgottenVotes, let voted = votes[ballot], hardState.votedFor != voted {
            fail(
                .termNeverGoesBack,
                "node \(node) has forgotten its vote for node \(voted) in term \(hardState.term)")
        }
        checkPromisedEntries(node, before: before, after: log)
    }

    private mutating func checkPromisedEntries(
        _ node: RaftNodeID, before: NodeHistory, after: ShadowLog
    ) {
        guard before.promisedIndex > after.baseIndex else { return }
        guard after.lastIndex >= before.promisedIndex else {
            return fail(
                .acknowledgedIsDurable,
                "node \(node) starts with a log that ends at \(after.lastIndex), but has acknowledged entries up to \(before.promisedIndex)"
            )
        }
        var index = max(after.baseIndex, before.log.baseIndex) + 1
        while index <= before.promisedIndex {
            if after[index] != before.log[index] {
                return fail(
                    .acknowledgedIsDurable,
                    "node \(node) starts with an entry at index \(index) that differs from the entry it acknowledged"
                )
            }
            index += 1
        }
    }

    private mutating func checkMatching(_ node: RaftNodeID) {
        let log = nodes[Int(node) - 1].log
        var previousTerm = log.baseTerm
        var index = log.baseIndex
        for entry in log.entries {
            index += 1
            let found = PlacedEntry(entry: entry, previousTerm: previousTerm)
            if let known = placed[Place(index: index, term: entry.term)], known != found {
                return fail(
                    .logMatching,
                    """
                    node \(node) reads back a different entry at index \(index), term \
                    \(entry.term) than was written: \(found), not \(known)
                    """
                )
            }
            previousTerm = entry.term
        }
    }

    /// A node's disk is gone, and with it all that the node knew.
    mutating func forgets(_ node: RaftNodeID) {
        nodes[Int(node) - 1] = NodeHistory(
            hasForgottenVotes: true, placesBeforeLoss: Set(placed.keys))
    }

    /// A node votes again. Its disk must have a committed entry that is newer than its loss.
    mutating func regainsVote(_ node: RaftNodeID, persistedIndex: RaftIndex) {
        let history: NodeHistory = nodes[Int(node) - 1]
        let indices = stride(from: min(persistedIndex, committedIndex), to: 0, by: -1)
        let hasBarrier: Bool = indices.contains { index in
            guard let term = history.log.term(at: index) else { return false }
            return committed(at: index)?.entry.term == term
                && !history.placesBeforeLoss.contains(Place(index: index, term: term))
        }
        if !hasBarrier { fail(.whoMayVote, "node \(node) votes, though it has lost durable state") }
        nodes[Int(node) - 1].hasForgottenVotes = false
        votes = votes.filter { $0.key.voter != node }
    }
}
