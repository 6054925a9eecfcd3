internal import MarbleRaft
internal import MarbleReplication

/// Where a search looks for the holders of shards.
protocol HolderDirectory {
    /// Few other nodes that hold the shards, according to their latest reports.
    func assign(
        _ shards: ShardSet, excluding: Set<RaftNodeID>
    ) -> (nodes: [RaftNodeID: ShardSet], unavailable: ShardSet)

    /// All other nodes that may hold a shard.
    func candidates(for shard: Int) -> [RaftNodeID]
}

extension ShardDirectory: HolderDirectory {}

/// Decides which nodes to ask for some shards, and when to stop waiting for them. Each node is asked once.
struct HolderSearch {
    private(set) var uncovered: ShardSet
    private let avoided: Set<RaftNodeID>
    private var asked: Set<RaftNodeID> = []
    /// The nodes that haven't answered, and the shards expected of each. Nothing is expected of a slow node.
    private var pending: [RaftNodeID: ShardSet] = [:]

    /// - Parameter avoided: nodes to ask only if no other holder is known.
    init(for shards: ShardSet, avoiding avoided: Set<RaftNodeID>) {
        uncovered = shards
        self.avoided = avoided
    }

    /// The nodes to ask now: the reported holders, or all candidates of a shard without one, because reports lag.
    mutating func nodesToAsk(_ directory: some HolderDirectory) -> [RaftNodeID] {
        let open = pending.values.reduce(uncovered) { $0.subtracting($1) }
        guard !open.isEmpty else { return [] }
        var (nodes, unavailable) = directory.assign(open, excluding: asked.union(avoided))
        for shard in unavailable.shards {
            for node in directory.candidates(for: shard) where !asked.contains(node) {
                nodes[node, default: []][shard] = true
            }
        }
        precondition(asked.isDisjoint(with: nodes.keys), "each node is asked once")
        asked.formUnion(nodes.keys)
        pending.merge(nodes) { $1 }
        return nodes.keys.sorted()
    }

    /// Records an answer; a node that has failed holds nothing. Returns whether the answer added a shard.
    @discardableResult
    mutating func answered(_ node: RaftNodeID, held: ShardSet) -> Bool {
        pending[node] = nil
        defer { uncovered.subtract(held) }
        return !uncovered.isDisjoint(with: held)
    }

    /// Marks the pending nodes as slow.
    mutating func tick() { pending = pending.mapValues { _ in [] } }

    /// Whether an answer that may add a shard is still worth waiting for. That of a slow node is only if the node is live.
    func isWaiting(isLive: (RaftNodeID) -> Bool) -> Bool {
        !uncovered.isEmpty && pending.contains { !$0.value.isEmpty || isLive($0.key) }
    }
}
