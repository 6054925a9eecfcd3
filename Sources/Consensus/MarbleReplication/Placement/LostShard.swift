package import MarbleRaft

/// A shard that can never have a quorum again, and the node on which to found its log again.
package struct LostShard: Sendable, Equatable {
    /// What the survivor has of the shard's rows. A greater copy has more of them.
    package enum Copy: Sendable, Comparable {
        case none
        /// The rows from before a root index.
        case stale(RaftIndex)
        case current
    }

    package var shard: Int
    package var survivor: RaftNodeID
    package var copy: Copy
    /// The shard's nodes that are no members any more.
    package var removed: [RaftNodeID]

    package init(shard: Int, survivor: RaftNodeID, copy: Copy, removed: [RaftNodeID]) {
        (self.shard, self.survivor, self.copy, self.removed) = (shard, survivor, copy, removed)
    }

    /// Omits a shard while one of its remaining nodes is down, stalled or behind, because that node may have the best copy.
    ///
    /// - Parameter index: a root index at or after the last write to the lost shards.
    static func find(
        in placements: [ShardPlacement], through index: RaftIndex, roster: NodeRoster,
        evidence: ShardEvidence
    ) -> [LostShard] {
        var lost: [LostShard] = []
        for (shard, placement) in placements.enumerated() {
            guard isLost(shard, placement, roster: roster, evidence: evidence),
                nodes(behind: index, of: shard, placement, roster: roster, evidence: evidence)
                    .isEmpty,
                !(placement.replicas + placement.outgoing).contains(where: {
                    (roster[$0].health == .down || roster[$0].isStalled) && !roster[$0].isWitness
                })
            else { continue }
            let known: [RaftNodeID] = placement.replicas + placement.outgoing
            let removed: [RaftNodeID] = known.filter { !roster[$0].isMember }
            let candidates = evidence.reports.filter {
                roster[$0.key].health == .live && !roster[$0.key].isWitness
            }.map { id, report in
                let staleIndex = report[shard: shard]?.staleIndex ?? 0
                let copy: Copy =
                    if report.appliedIndex < index {
                        .none
                    } else if report.held[shard] {
                        .current
                    } else {
                        staleIndex > 0 ? .stale(staleIndex) : .none
                    }
                let isPreferred: Bool =
                    switch copy {
                    // A durable copy is best, because the other nodes delete theirs.
                    case .current: report.secured[shard]
                    // Of two copies that lack the same old table, a replica's has more of the others than a move's target.
                    case .stale: known.contains(id)
                    case .none: false
                    }
                let load =
                    placements.count { $0.replicas.contains(id) } + lost.count { $0.survivor == id }
                return (
                    shard: LostShard(shard: shard, survivor: id, copy: copy, removed: removed),
                    rank: (copy, isPreferred ? 1 : 0, roster[id].isDraining ? 0 : 1, -load, ~id)
                )
            }
            if let best = candidates.max(by: { $0.rank < $1.rank }) { lost.append(best.shard) }
        }
        return lost
    }

    /// The nodes that may have the best copy of a shard, but have yet to report it as of a root index.
    ///
    /// A copy is current only as of its node's applied index. A node that replays its log may be about to miss a write, or report a
    /// new table's empty copy of a shard that was never placed on it.
    static func nodes(
        behind index: RaftIndex, of shard: Int, _ placement: ShardPlacement, roster: NodeRoster,
        evidence: ShardEvidence
    ) -> [RaftNodeID] {
        // A copy that a restart would lose is no reason to stop waiting for a durable one.
        let hasBestCopy: Bool = evidence.reports.contains { id, report in
            roster[id].health == .live && report.secured[shard] && report.appliedIndex >= index
        }
        guard !hasBestCopy else { return [] }
        return evidence.reports.filter { id, report in
            let node: NodeRoster.Node = roster[id]
            guard report.appliedIndex < index, !node.isWitness, node.health != .dead else {
                return false
            }
            let hasCopy: Bool = report.held[shard] || report[shard: shard]?.staleIndex ?? 0 > 0
            return (placement.replicas + placement.outgoing).contains(id)
                || node.health == .live && (hasCopy || placement.incoming == id)
        }.keys.sorted()
    }

    /// Whether the members that remain are no majority of the replicas, or of the former voters, which must agree to a switch.
    static func isLost(
        _ shard: Int, _ placement: ShardPlacement, roster: NodeRoster, evidence: ShardEvidence
    ) -> Bool {
        func hasMajority(_ voters: [RaftNodeID]) -> Bool {
            2 * voters.count { roster[$0].isMember } > voters.count
        }
        let known = placement.replicas + placement.outgoing
        guard known.contains(where: { !roster[$0].isMember }) else { return false }
        guard hasMajority(placement.replicas) else { return true }
        guard evidence.leader(of: shard, placement) == nil,
            let latest = evidence.logs(of: shard, placement).max(by: {
                $0.commitIndex < $1.commitIndex
            })
        else { return false }
        return !hasMajority(latest.voters.isEmpty ? known : latest.voters)
    }
}
