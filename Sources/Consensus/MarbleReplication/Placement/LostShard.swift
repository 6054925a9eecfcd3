package import MarbleRaft

/// A shard that can never have a quorum again, and the node on which to found its log again.
package struct LostShard: Sendable, Equatable {
    /// What the survivor has of the shard's rows.
    package enum Copy: Sendable, Equatable {
        case current
        /// The rows as of a root index.
        case stale(RaftIndex)
        case none
    }

    package var shard: Int
    package var survivor: RaftNodeID
    package var copy: Copy

    /// Omits a shard while one of its remaining nodes is down or stalled, because that node may have the best copy.
    static func find(in placements: [ShardPlacement], roster: NodeRoster, evidence: ShardEvidence)
        -> [LostShard]
    {
        var lost: [LostShard] = []
        for (shard, placement) in placements.enumerated() {
            guard isLost(shard, placement, roster: roster, evidence: evidence),
                !(placement.replicas + placement.outgoing).contains(where: {
                    (roster[$0].health == .down || roster[$0].isStalled) && !roster[$0].isWitness
                })
            else { continue }
            let candidates = evidence.reports.filter {
                roster[$0.key].health == .live && !roster[$0.key].isWitness
            }.map { id, report in
                let staleIndex = report[shard: shard]?.staleIndex ?? 0
                let (copy, quality, index): (Copy, Int, RaftIndex) =
                    report.held[shard]
                    ? (.current, 2, report.appliedIndex)
                    : staleIndex > 0 ? (.stale(staleIndex), 1, staleIndex) : (.none, 0, 0)
                let load =
                    placements.count { $0.replicas.contains(id) } + lost.count { $0.survivor == id }
                return (
                    shard: LostShard(shard: shard, survivor: id, copy: copy),
                    rank: (quality, index, roster[id].isDraining ? 0 : 1, -load, ~id)
                )
            }
            if let best = candidates.max(by: { $0.rank < $1.rank }) { lost.append(best.shard) }
        }
        return lost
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
