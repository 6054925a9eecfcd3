/// How far another node is from this one.
package struct PeerDistance: Sendable, Equatable {
    /// Whether both nodes have a zone, and it is the same.
    package var isInOwnZone: Bool
    /// Nil if it has not been measured.
    package var roundTrip: Duration?

    package init(isInOwnZone: Bool = false, roundTrip: Duration? = nil) {
        self.isInOwnZone = isInOwnZone
        self.roundTrip = roundTrip
    }
}

/// Orders nodes by distance: those in this node's zone first, then by round-trip time.
///
/// Nodes at about the same distance keep their given order. A caller spreads the load over them by shuffling or rotating its
/// input, and noise in the measurements does not direct all load to one node.
package enum NearestFirst {
    /// Round-trip times count as equal if they differ by at most this, or by at most a quarter.
    package static let tolerance: Duration = .milliseconds(10)

    /// Groups of equally near nodes, the nearest group first. No group is empty.
    package static func tiers<Node>(
        _ nodes: [Node], distance: (Node) -> PeerDistance
    ) -> [[Node]] {
        var distances: [PeerDistance] = []
        distances.reserveCapacity(nodes.count)
        for node in nodes { distances.append(distance(node)) }
        let tiers: [[Int]] = positions(inTiersOf: distances)
        return tiers.count == 1 ? [nodes] : tiers.map { $0.map { nodes[$0] } }
    }

    /// Not generic, because callers in other modules would look up type metadata at each step.
    private static func positions(inTiersOf distances: [PeerDistance]) -> [[Int]] {
        var remaining: [Int] = Array(distances.indices)
        var tiers: [[Int]] = []
        while !remaining.isEmpty {
            let isInOwnZone: Bool = remaining.contains { distances[$0].isInOwnZone }
            let least: Duration? = remaining.lazy.compactMap {
                distances[$0].isInOwnZone == isInOwnZone ? distances[$0].roundTrip : nil
            }.min()
            let longest: Duration? = least.map(limit(ofTierAt:))
            func isInTier(_ position: Int) -> Bool {
                guard distances[position].isInOwnZone == isInOwnZone else { return false }
                guard let longest else { return true }
                return distances[position].roundTrip.map { $0 <= longest } ?? false
            }
            tiers.append(remaining.filter(isInTier))
            remaining.removeAll(where: isInTier)
        }
        return tiers
    }

    /// The nodes, nearest first.
    package static func sorted<Node>(_ nodes: [Node], distance: (Node) -> PeerDistance) -> [Node] {
        Array(tiers(nodes, distance: distance).joined())
    }

    /// The nodes, nearest first, with each tier rotated by `turn`: consecutive turns begin with different nodes of the first tier.
    package static func rotated<Node>(_ tiers: [[Node]], turn: Int) -> [Node] {
        tiers.flatMap { tier -> [Node] in
            let first: Int = turn % max(tier.count, 1)
            return Array(tier[first...] + tier[..<first])
        }
    }

    /// The longest round-trip time that counts as equal to `roundTrip`.
    package static func limit(ofTierAt roundTrip: Duration) -> Duration {
        roundTrip + max(tolerance, roundTrip / 4)
    }
}
