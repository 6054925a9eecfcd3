package import MarbleRaft

/// A change of one replica of a shard.
package struct PlannedMove: Sendable, Equatable {
    /// In the order of priority.
    package enum Reason: String, Sendable, CaseIterable {
        /// The replica's node is dead.
        case repair
        /// The replica's node is being removed.
        case drain
        /// The shard has too few or too many replicas, or a witness that it doesn't need.
        case replicas
        /// The replicas can be in more zones.
        case zone
        /// The nodes have different numbers of replicas.
        case balance

        var rank: Int { Self.allCases.firstIndex(of: self) ?? 0 }
    }

    package enum State: String, Sendable {
        case planned
        /// The new replica is a learner.
        case copying
        /// The shard is changing its voters.
        case switching
    }

    package var shard: Int
    /// Nil if a replica is added.
    package var from: RaftNodeID?
    /// Nil if a replica is removed. Also nil while switching, if the shard's leader doesn't report its former voters.
    package var to: RaftNodeID?
    package var reason: Reason
    package var state: State

    /// - Parameter replicas: those before the move.
    init(
        shard: Int, from: RaftNodeID?, to: RaftNodeID?, state: State, replicas: [RaftNodeID],
        roster: NodeRoster
    ) {
        (self.shard, self.from, self.to, self.state, reason) = (shard, from, to, state, .replicas)
        guard let from else { return }
        if !roster[from].isStaying {
            reason = roster[from].health == .dead ? .repair : .drain
        } else if to != nil, !roster[from].isWitness {
            let spread = roster.spread(of: applied(to: replicas))
            reason = spread > roster.spread(of: replicas) ? .zone : .balance
        } else if state == .switching, !roster[from].isWitness {
            reason = .balance
        }
    }

    /// The replicas after the move.
    func applied(to replicas: [RaftNodeID]) -> [RaftNodeID] {
        (replicas.filter { $0 != from } + [to].compactMap(\.self)).sorted()
    }
}

extension ShardPlacement {
    /// The replicas once `incoming` has become one.
    var futureReplicas: [RaftNodeID] {
        guard let incoming else { return replicas }
        return (replicas.filter { $0 != replaced } + [incoming]).sorted()
    }
}
