internal import MarbleCluster

/// Groups the shards of a flight into endpoints.
enum ShardEndpoints {
    /// At most `countMax` groups of similar size. Shards that have nodes in common share a group where possible.
    ///
    /// - Parameter nodes: the nodes that can serve a shard.
    /// - Returns: each group with the nodes that serve most of its shards.
    static func groups(
        of shards: ShardSet, countMax: Int, nodes: (Int) -> [RaftNodeID]
    ) -> [(shards: ShardSet, nodes: [RaftNodeID])] {
        let count = min(countMax, shards.count)
        let places = Dictionary(uniqueKeysWithValues: shards.shards.map { ($0, nodes($0)) })
        func held(by node: RaftNodeID, of shards: ShardSet) -> [Int] {
            shards.shards.filter { places[$0]?.contains(node) == true }
        }
        let allNodes = Set(places.values.joined()).sorted()
        var left = shards
        var groupCounts: [RaftNodeID: Int] = [:]
        return (0..<count).map { number in
            let size = (left.count + count - number - 1) / (count - number)
            // Of the nodes that can serve most of a group, the one with the fewest groups comes first.
            let first = allNodes.min { one, other in
                let counts = [one, other].map { min(held(by: $0, of: left).count, size) }
                return (-counts[0], groupCounts[one, default: 0])
                    < (-counts[1], groupCounts[other, default: 0])
            }
            let own = first.map { held(by: $0, of: left) } ?? []
            let group = ShardSet(
                shards: (own + left.shards.filter { !own.contains($0) }).prefix(size))
            left.subtract(group)
            guard let first, !own.isEmpty else { return (group, []) }
            groupCounts[first, default: 0] += 1
            let others = allNodes.filter {
                $0 != first && held(by: $0, of: group).count == min(own.count, size)
            }
            return (group, [first] + others)
        }
    }
}
