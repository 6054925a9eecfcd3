internal import MarbleRaft

/// Assigns shards to few of their holders. Each queried holder costs the root's leader a call and a read index.
enum HolderCover {
    /// Repeatedly selects the candidate that holds the most unassigned shards, and the earliest among equals.
    ///
    /// - Returns: a holder for each shard that one of the candidates holds.
    static func assign(_ holders: [Int: [RaftNodeID]], to candidates: [RaftNodeID])
        -> [Int: RaftNodeID]
    {
        var open: [(node: RaftNodeID, shards: [Int])] = candidates.map { node in
            (node, holders.compactMap { $0.value.contains(node) ? $0.key : nil })
        }
        var assigned: [Int: RaftNodeID] = [:]
        while let best = open.max(by: { $0.shards.count < $1.shards.count }), !best.shards.isEmpty {
            for shard in best.shards { assigned[shard] = best.node }
            open = open.map { ($0.node, $0.shards.filter { assigned[$0] == nil }) }
        }
        return assigned
    }
}
