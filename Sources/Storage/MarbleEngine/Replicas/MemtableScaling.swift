internal import MarbleRaft
internal import MarbleReplication
internal import MarbleStore

/// Decides when the root's leader logs another `MemtableScale`. It ignores the health of nodes, which can flap.
enum MemtableScaling {
    /// Nil if the current scale stays. The scale falls as soon as a node begins to copy a further shard, and rises only after the
    /// last move.
    ///
    /// - Parameters:
    ///   - isPlanComplete: whether the planner had no step to take.
    ///   - isSupported: whether all members have `RaftFeatures.memtableScale`.
    static func next(
        after current: MemtableScale, for pool: ShardPool, isPlanComplete: Bool, isSupported: Bool
    ) -> MemtableScale? {
        let wanted: MemtableScale = scale(for: pool)
        // A scale above one needs the feature already, and a member whose features are unknown must not delay its reduction.
        guard wanted >= current else { return wanted }
        let isSettled: Bool = pool.placements?.allSatisfy(\.isSettled) == true
        return wanted > current && isSettled && isPlanComplete && isSupported ? wanted : nil
    }

    private static func scale(for pool: ShardPool) -> MemtableScale {
        // Version 0.3.0 can't read a snapshot with a scale, so a downgrade needs a way to remove it.
        guard !pool.isPaused, let placements = pool.placements else { return .one }
        var counts: [RaftNodeID: Int] = [:]
        for placement in placements {
            for node in placement.replicas + placement.learners { counts[node, default: 0] += 1 }
        }
        return MemtableScale(shardCount: pool.count, heldCount: counts.values.max() ?? pool.count)
    }
}
