/// Assigns shards to nodes so that the nodes' loads are as even as possible, with the fewest changes to an earlier assignment.
///
/// This is a minimum-cost flow problem, solved with shortest augmenting paths. The result is exact, so carrying out any one of its
/// changes leaves a problem that needs one change less: planning again after every step converges.
struct BalancedAssignment {
    struct Node {
        /// Zones are numbered from 0, and there are no more zones than nodes.
        var zone: Int
        /// The shards that the node had before.
        var original: ShardSet
        /// The shards that it may be given, besides those.
        var allowed: ShardSet
    }

    /// One shard changes nodes.
    private struct Transfer {
        var shards: UInt64
        var source: Int
    }

    private let zones: [Int]
    // Sets of shards by node. They are raw bits, because the search is cubic in the number of nodes.
    private let original: [UInt64]
    private let allowed: [UInt64]
    private var assigned: [UInt64]

    init(_ nodes: [Node]) {
        zones = nodes.map(\.zone)
        original = nodes.map(\.original.rawValue)
        allowed = nodes.map { $0.allowed.rawValue | $0.original.rawValue }
        assigned = original
    }

    /// The nodes of each shard, as ascending positions.
    func nodesByShard(count: Int) -> [[Int]] {
        var nodes = [[Int]](repeating: [], count: count)
        for (node, shards) in assigned.enumerated() {
            for shard in ShardSet(rawValue: shards).shards { nodes[shard].append(node) }
        }
        return nodes
    }

    /// Gives every shard `size` nodes where possible, and evens out the loads.
    ///
    /// - Parameter keepsOriginals: whether to only place what is missing, and take no shard from a node that had it.
    mutating func solve(shardCount: Int, size: Int, keepsOriginals: Bool) {
        let zoneCount = Set(zones).count
        for (shard, var nodes) in nodesByShard(count: shardCount).enumerated() {
            while nodes.count < size, add(shard, to: &nodes) {}
            guard !keepsOriginals else { continue }
            while nodes.count > size { remove(shard, from: &nodes) }
            var spread = zoneCount == zones.count ? nodes.count : self.spread(of: nodes)
            while spread < min(nodes.count, zoneCount), spread < possibleSpread(of: shard),
                add(shard, to: &nodes)
            {
                remove(shard, from: &nodes)
                spread += 1
            }
        }
        while improve(keepsOriginals: keepsOriginals) {}
    }

    // MARK: One shard

    private func load(_ node: Int) -> Int { assigned[node].nonzeroBitCount }

    private func spread(of nodes: [Int]) -> Int { Set(nodes.map { zones[$0] }).count }

    private func possibleSpread(of shard: Int) -> Int {
        spread(of: zones.indices.filter { ShardSet(rawValue: allowed[$0])[shard] })
    }

    /// Adds the least loaded node, from another zone if possible. Returns false if there is no node to add.
    private mutating func add(_ shard: Int, to nodes: inout [Int]) -> Bool {
        let bit = ShardSet(shard: shard).rawValue
        let used = nodes.map { zones[$0] }
        let ranked = zones.indices.filter { allowed[$0] & ~assigned[$0] & bit != 0 }
            .map { (used.contains(zones[$0]) ? 1 : 0, load($0), $0) }
        guard let (_, _, node) = ranked.min(by: <) else { return false }
        assigned[node] |= bit
        nodes.append(node)
        return true
    }

    /// Removes the most loaded node, from a zone that has another if possible.
    private mutating func remove(_ shard: Int, from nodes: inout [Int]) {
        let used = nodes.map { zones[$0] }
        let ranked = nodes.map { node in (used.count { $0 == zones[node] }, load(node), node) }
        guard let (_, _, node) = ranked.max(by: <) else { return }
        assigned[node] &= ~ShardSet(shard: shard).rawValue
        nodes.removeAll { $0 == node }
    }

    // MARK: Augmenting paths

    /// The weight of one change. Each transfer of a path adds 1, so that the shortest of the cheapest paths wins. Only such a
    /// path is sure to preserve the zones of a shard that it transfers twice.
    private var changeWeight: Int { 4 * zones.count }

    /// Shifts one shard's load to a node with at least two shards less, or with one less if that saves a change.
    private mutating func improve(keepsOriginals: Bool) -> Bool {
        let loads = assigned.map(\.nonzeroBitCount)
        guard let least = loads.min() else { return false }
        let gapMin = assigned == original ? 2 : 1
        for level in Set(loads).sorted(by: >) where level - least >= gapMin {
            let (weights, transfers) = shortestPaths(from: loads.map { $0 >= level })
            let weightMax = keepsOriginals ? changeWeight / 2 : Int.max - 1
            let ends = loads.indices.filter {
                loads[$0] < level && weights[$0] <= (loads[$0] == level - 1 ? -1 : weightMax)
            }
            guard var node = ends.min(by: { (loads[$0], weights[$0]) < (loads[$1], weights[$1]) })
            else { continue }
            while let transfer = transfers[node] {
                let bit = leastChanged(of: transfer.shards)
                assigned[transfer.source] &= ~bit
                assigned[node] |= bit
                node = transfer.source
            }
            return true
        }
        return false
    }

    /// Changes to different shards can be carried out at the same time.
    private func leastChanged(of shards: UInt64) -> UInt64 {
        var (once, twice): (UInt64, UInt64) = (0, 0)
        for (now, before) in zip(assigned, original) {
            twice |= once & now & ~before
            once |= now & ~before
        }
        let best = [shards & ~once, shards & ~twice].first { $0 != 0 } ?? shards
        return 1 << UInt64(best.trailingZeroBitCount)
    }

    /// The Bellman-Ford algorithm. There is no negative cycle, because the assignment has the fewest changes for its loads.
    private func shortestPaths(from isSource: [Bool]) -> (weights: [Int], transfers: [Transfer?]) {
        let (count, changeWeight) = (zones.count, changeWeight)
        var inZone = [UInt64](repeating: 0, count: count)
        var twiceInZone = inZone
        for (zone, shards) in zip(zones, assigned) {
            twiceInZone[zone] |= inZone[zone] & shards
            inZone[zone] |= shards
        }
        var weights = isSource.map { $0 ? 0 : Int.max }
        var transfers = [Transfer?](repeating: nil, count: count)
        var isQueued = isSource
        var queue = isSource.indices.filter { isSource[$0] }[...]
        while let source = queue.popFirst() {
            isQueued[source] = false
            let (offered, zone) = (assigned[source], zones[source])
            var node = -1
            while node < count - 1 {
                node += 1
                var shards = offered & ~assigned[node] & allowed[node]
                if zones[node] != zone { shards &= twiceInZone[zone] | ~inZone[zones[node]] }
                guard shards != 0 else { continue }
                let (undone, restored) = (shards & ~original[source], shards & original[node])
                var weight = weights[source] + 1
                if undone & restored != 0 {
                    (shards, weight) = (undone & restored, weight - changeWeight)
                } else if undone | restored != 0 {
                    shards = undone | restored
                } else {
                    weight += changeWeight
                }
                guard weight < weights[node] else { continue }
                precondition(weight > -changeWeight * count, "a negative cycle in \(self)")
                weights[node] = weight
                transfers[node] = Transfer(shards: shards, source: source)
                if !isQueued[node] { queue.append(node) }
                isQueued[node] = true
            }
        }
        return (weights, transfers)
    }
}
