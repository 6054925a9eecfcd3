internal import MarbleDB
internal import MarbleRaft
internal import MarbleReplication

/// Some tables as this node has them, and the other nodes that keep the rest of their shards for one read or transaction.
///
/// All nodes have the tables as of the same index, except in a cut for a stale read.
struct ShardCut: Sendable {
    /// By the names that were asked for, and without `remote`.
    let state: DatabaseState
    let lease: CutLease
    /// What this node has, and what the others have.
    private let own: [String: ShardHolding]
    /// The first node that has a shard serves it.
    private var holders: [(node: RaftNodeID, contents: CutContents)]
    /// The error with which a node refused to take part.
    private let refusal: EngineError?

    init(
        _ state: DatabaseState, holders: [RaftNodeID: CutContents], standbys: Set<RaftNodeID>,
        lease: CutLease, refusal: EngineError?
    ) {
        self.state = state
        self.lease = lease
        self.refusal = refusal
        own = state.holdings
        let sorted = holders.map { (node: $0, contents: $1) }.sorted { $0.node < $1.node }
        self.holders =
            sorted.filter { !standbys.contains($0.node) }
            + sorted.filter { standbys.contains($0.node) }
        lease.keep(only: holders.keys)
    }

    /// The cut without a node that has failed; nil unless the other nodes have the same rows of some shards.
    func replacing(_ failed: RaftNodeID, for shards: ShardSet, of table: String) -> ShardCut? {
        guard holders.allSatisfy({ $0.contents.index == state.index }) else { return nil }
        var cut = self
        cut.holders.removeAll { $0.node == failed }
        return cut.unavailableShards(of: table).isDisjoint(with: shards) ? cut : nil
    }

    /// The index through which every node of the cut has applied the log.
    var index: RaftIndex { holders.reduce(state.index) { min($0, $1.contents.index) } }

    /// The shards of a table that this node doesn't hold.
    func remoteShards(of table: String) -> ShardSet { own[table]?.missing ?? [] }

    /// By shard: the node that serves it, which is nil for this node, and its size. Nil for an unavailable shard.
    func shards(of table: String) -> [(node: RaftNodeID?, size: ShardHolding.Size)?] {
        guard let own = own[table] else { return [] }
        var shards: [(node: RaftNodeID?, size: ShardHolding.Size)?] = own.sizes.map { size in
            size.map { (nil, $0) }
        }
        for (node, contents) in holders {
            guard let holding = contents.tables[table], holding.isCompatible(with: own) else {
                continue
            }
            for shard in shards.indices where shards[shard] == nil {
                shards[shard] = holding.sizes[shard].map { (node, $0) }
            }
        }
        return shards
    }

    /// The shards of a table that no node of the cut holds.
    func unavailableShards(of table: String) -> ShardSet {
        let shards = shards(of: table)
        return ShardSet(shards: shards.indices.filter { shards[$0] == nil })
    }

    /// The total size of those of some shards that are available.
    func size(of wanted: ShardSet, in table: String) -> (rowCount: Int, byteCount: Int) {
        let sizes = shards(of: table).enumerated().compactMap { wanted[$0] ? $1?.size : nil }
        return (sizes.reduce(0) { $0 + $1.rowCount }, sizes.reduce(0) { $0 + $1.byteCount })
    }

    /// By shard: where it is read; nil for a shard that isn't wanted. Throws if a wanted shard is unavailable.
    func places(
        of wanted: ShardSet, in table: String, _ directory: ShardDirectory
    ) throws(EngineError) -> [ShardedScanPlan.Place?] {
        let unavailable = unavailableShards(of: table).intersection(wanted)
        guard unavailable.isEmpty else {
            if let refusal, refusal.code == .resourceExhausted || refusal.reason == .pinNotFound {
                throw EngineError(
                    refusal.code,
                    "no node can serve \(unavailable) of table \"\(table)\"; the last one asked returned: \(refusal.message)",
                    reason: refusal.reason)
            }
            throw directory.unavailable(unavailable)
        }
        return shards(of: table).enumerated().map { number, shard in
            guard wanted[number], let shard else { return nil }
            return ShardedScanPlan.Place(node: shard.node, rowCount: shard.size.rowCount)
        }
    }
}
