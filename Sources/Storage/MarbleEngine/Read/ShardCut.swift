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
    /// The same by the tables' own names.
    let local: DatabaseState
    /// What this node has, and what the others have.
    private let own: CutContents
    /// The first node that has a shard serves it.
    private var holders: [(node: RaftNodeID, contents: CutContents)]
    /// The error with which a node refused to take part.
    private let refusal: EngineError?

    /// - Parameter described: the tables whose sizes were requested; nil for all.
    init(
        _ state: DatabaseState, described: [String]?, holders: [RaftNodeID: CutContents],
        standbys: Set<RaftNodeID>,
        lease: CutLease, refusal: EngineError?, includesStoredSizes: Bool = false
    ) {
        self.state = state
        self.lease = lease
        self.refusal = refusal
        local = state.byOwnNames
        own = CutContents(local, described: described, includesStoredSizes: includesStoredSizes)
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

    /// By node, the shards that it should work on; nil if no node has some shard of all tables.
    ///
    /// - Parameter preferred: by shard. Otherwise, a shard goes to the holder with the fewest so far.
    func assignment(preferring preferred: [RaftNodeID?], own id: RaftNodeID) -> [RaftNodeID:
        ShardSet]?
    {
        guard local.coverages.keys.allSatisfy({ $0.shardCount == preferred.count }) else {
            return nil
        }
        let held = ([(node: id, contents: own)] + holders).map {
            (node: $0.node, shards: $0.contents.held(inMapOf: preferred.count))
        }
        var assignment: [RaftNodeID: ShardSet] = [:]
        for (shard, wanted) in preferred.enumerated() {
            let nodes = held.filter { $0.shards[shard] }.map(\.node)
            let idlest = nodes.min {
                assignment[$0]?.shards.count ?? 0 < assignment[$1]?.shards.count ?? 0
            }
            guard let node = nodes.first(where: { $0 == wanted }) ?? idlest else { return nil }
            assignment[node, default: []][shard] = true
        }
        return assignment
    }

    /// The index through which every node of the cut has applied the log.
    var index: RaftIndex { holders.reduce(state.index) { min($0, $1.contents.index) } }

    /// The shards of a table that this node doesn't hold.
    func remoteShards(of table: String) -> ShardSet {
        local.coverage(of: table)?.shards.missing ?? []
    }

    /// Zero unless the cut has a partitioned table with this name.
    func shardCount(of table: String) -> Int { local.coverage(of: table)?.shards.shardCount ?? 0 }

    /// The shards of a table that one node serves.
    private struct Part {
        /// Nil for this node.
        var node: RaftNodeID?
        var shards: ShardSet
        /// By shard; nil if the node hasn't described the table.
        var sizes: [ShardHolding.Size?]?
    }

    private func parts(of table: String) -> [Part] {
        guard let (tableID, coverage) = local.coverage(of: table) else { return [] }
        var parts: [Part] = [Part(shards: coverage.held, sizes: own.tables[table]?.sizes)]
        var missing: ShardSet = coverage.missing
        for (node, contents) in holders {
            // A node omits tables only at the cut's index, at which all nodes have the same tables.
            let holding: ShardHolding? = contents.tables[table]
            guard let other = holding?.coverage ?? contents.others,
                holding?.tableID ?? tableID == tableID, other.shardCount == coverage.shardCount,
                !missing.isDisjoint(with: other.held)
            else { continue }
            parts.append(
                Part(node: node, shards: missing.intersection(other.held), sizes: holding?.sizes))
            missing.subtract(other.held)
        }
        return parts
    }

    /// The shards of a table that no node of the cut holds.
    func unavailableShards(of table: String) -> ShardSet {
        parts(of: table).reduce(remoteShards(of: table)) { $0.subtracting($1.shards) }
    }

    /// The shards of a map that are unavailable in any table.
    func unavailableShards(inMapOf count: Int) -> ShardSet {
        let listed: Set<String> = holders.reduce(Set(own.tables.keys)) {
            $0.union($1.contents.tables.keys)
        }
        var unavailable: ShardSet = []
        for table in listed {
            let shards: ShardSet = unavailableShards(of: table)
            if shards.isEmpty { continue }
            unavailable.formUnion(shards.converted(from: shardCount(of: table), to: count))
        }
        guard let usual = own.others, listed.count < local.coverages.values.reduce(0, +) else {
            return unavailable
        }
        let missing: ShardSet = holders.compactMap(\.contents.others)
            .filter { $0.shardCount == usual.shardCount }
            .reduce(usual.missing) { $0.subtracting($1.held) }
        return unavailable.union(missing.converted(from: usual.shardCount, to: count))
    }

    /// The other nodes that serve one of some tables, and haven't described it.
    ///
    /// - Parameter tables: nil for all.
    func nodes(withoutSizesOf tables: [String]?) -> Set<RaftNodeID> {
        guard let tables else {
            return Set(holders.filter { $0.contents.others != nil }.map(\.node))
        }
        return Set(tables.flatMap(parts).filter { $0.sizes == nil }.compactMap(\.node))
    }

    /// Adds the sizes that nodes have returned after the cut was fixed.
    mutating func addSizes(_ answers: [RaftNodeID: CutContents]) {
        for position in holders.indices {
            if let more = answers[holders[position].node] { holders[position].contents.merge(more) }
        }
    }

    /// The total size of some shards, and those among them that are unavailable or haven't been described.
    func size(of wanted: ShardSet, in table: String, isStored: Bool = false) -> (
        rowCount: Int, byteCount: Int, uncounted: ShardSet
    ) {
        var (rowCount, byteCount, uncounted): (Int, Int, ShardSet) = (0, 0, wanted)
        for part in parts(of: table) {
            guard let sizes = part.sizes else { continue }
            for shard in sizes.indices where part.shards[shard] && wanted[shard] {
                rowCount += sizes[shard]?.rowCount ?? 0
                let stored = isStored ? sizes[shard]?.storedByteCount : nil
                byteCount += stored ?? sizes[shard]?.byteCount ?? 0
            }
            uncounted.subtract(part.shards)
        }
        return (rowCount, byteCount, uncounted)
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
        let parts: [Part] = parts(of: table)
        return (0..<shardCount(of: table)).map { shard in
            guard wanted[shard] else { return nil }
            guard let part = parts.first(where: { $0.shards[shard] }) else {
                preconditionFailure("an available shard has a node that serves it")
            }
            return ShardedScanPlan.Place(
                node: part.node, rowCount: part.sizes.map { $0[shard]?.rowCount ?? 0 })
        }
    }
}
