internal import MarbleRaft

/// Decides what a node must keep so that no placed shard loses rows, and when it stops waiting for a piece.
///
/// A replica that lags can skip entries, and copy the shard from another node afterward. That is safe only for entries that a
/// majority of the replicas has secured. For all others, every node keeps the root's log, and thereby the pieces.
struct ShardCustody {
    private struct Wait {
        var link: RaftLink
        var lastIndex: RaftIndex
        var since: RaftInstant
    }

    /// `ClusterView.securedIndexes`, which never decrease.
    private var securedIndexes: [RaftIndex] = []
    /// By shard: the first root entry that this replica applied without its piece, and that entry's link to the piece.
    private var misses: [Int: (index: RaftIndex, link: RaftLink)] = [:]
    /// The shards whose missed piece was secured while a snapshot waited to begin. Further misses don't delay that snapshot, because
    /// these copies are already stale. Otherwise, shards that take turns could delay it forever.
    private var staleShards: ShardSet = []
    /// By shard: where its log ended when this node gave up waiting for it.
    private var stalledIndexes: [Int: RaftIndex] = [:]
    private var wait: Wait?
    /// The last snapshot of the leader that this node has declined; 0 once it installs one.
    var declinedIndex: RaftIndex = 0
    /// No node has the entries that this node lacks, so until the deadline, a snapshot may replace its copies of these shards.
    var waiver: (shards: ShardSet, deadline: RaftInstant)?

    func securedIndex(of shard: Int) -> RaftIndex {
        securedIndexes.indices.contains(shard) ? securedIndexes[shard] : 0
    }

    /// Returns whether an index has increased.
    ///
    /// - Parameter isSnapshotWaiting: whether a snapshot was demanded, and has yet to begin.
    mutating func secure(through indexes: [RaftIndex], isSnapshotWaiting: Bool = false) -> Bool {
        let (before, missed): ([RaftIndex], ShardSet) = (securedIndexes, missedShards)
        securedIndexes = (0..<max(indexes.count, before.count)).map {
            max(securedIndex(of: $0), indexes.indices.contains($0) ? indexes[$0] : 0)
        }
        misses = misses.filter { $0.value.index > securedIndex(of: $0.key) }
        if isSnapshotWaiting { staleShards.formUnion(missed.subtracting(missedShards)) }
        return securedIndexes != before
    }

    /// The last root entry that may be discarded.
    func discardableIndex(in pool: ShardPool?) -> RaftIndex {
        guard let pool, pool.placements != nil else { return .max }
        return (0..<pool.count).map(securedIndex).min() ?? 0
    }

    // MARK: Missed pieces

    /// The shards for which a snapshot has to wait. Until then, a restart can still apply the pieces that were missed.
    var missedShards: ShardSet { ShardSet(shards: misses.keys) }

    /// The link to the first missed piece of each of those shards.
    var missedLinks: [RaftLink] { misses.values.map(\.link) }

    mutating func miss(_ link: RaftLink, at index: RaftIndex) {
        let shard: Int = link.shard
        guard index > securedIndex(of: shard), misses[shard] == nil, !staleShards[shard]
        else { return }
        misses[shard] = (index, link)
    }

    mutating func forgetMisses(of shards: ShardSet) {
        for shard in shards.shards { misses[shard] = nil }
        staleShards = staleShards.subtracting(shards)
    }

    mutating func beginSnapshot() { staleShards = [] }

    // MARK: Waiting

    /// Whether this node has given up on a shard, whose log still ends at the same index.
    func hasGivenUp(on shard: Int, lastIndex: RaftIndex) -> Bool {
        stalledIndexes[shard] == lastIndex
    }

    /// Notes the piece that the root waits for, and gives up once its shard's log hasn't grown for `patience`.
    mutating func noteWait(
        for link: RaftLink?, lastIndex: RaftIndex, patience: Duration, now: RaftInstant
    ) {
        guard let link else { return wait = nil }
        guard let wait, wait.link == link, wait.lastIndex == lastIndex else {
            return wait = Wait(link: link, lastIndex: lastIndex, since: now)
        }
        if wait.since.advanced(by: patience) <= now { stalledIndexes[link.shard] = lastIndex }
    }
}
