extension NodeCondition {
    /// Whether the node has a stall that the rest of the cluster doesn't share, so that its work is better done elsewhere.
    ///
    /// - Parameter others: the conditions of the other live nodes with tables.
    func isStalled(among others: [NodeCondition]) -> Bool {
        guard let stall else { return false }
        // Only the holders of some shards may be busy with a long entry.
        if stall.cause == .notApplying, others.contains(where: { $0.stall?.cause == .notApplying })
        {
            return false
        }
        let isWaiting: Bool = stall.cause == .hungDisk || stall.cause == .slowDisk
        // Equally slow disks don't all cross the limit at the same time.
        let sharingCount: Int = others.count {
            $0.stall != nil || isWaiting && $0.diskWait * 4 > diskWait
        }
        return 2 * (sharingCount + 1) <= others.count + 1
    }
}

extension ClusterView.Node {
    /// Accounts for time in the node's present state.
    mutating func accrue(_ elapsed: Duration, repairDelay: Duration) {
        guard !isStalled else {
            return (stalledTime, recoveredTime) = (stalledTime + elapsed, .zero)
        }
        guard stalledTime > .zero else { return }
        recoveredTime += elapsed
        guard recoveredTime >= max(min(stalledTime * 4, repairDelay), .seconds(15)) else { return }
        (stalledTime, recoveredTime) = (.zero, .zero)
    }
}
