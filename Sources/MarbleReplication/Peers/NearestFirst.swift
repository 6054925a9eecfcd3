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
        var remaining: [(node: Node, distance: PeerDistance)] = nodes.map { ($0, distance($0)) }
        var tiers: [[Node]] = []
        while !remaining.isEmpty {
            let isInOwnZone: Bool = remaining.contains(where: \.distance.isInOwnZone)
            let least: Duration? = remaining.filter { $0.distance.isInOwnZone == isInOwnZone }
                .compactMap(\.distance.roundTrip).min()
            func isInTier(_ distance: PeerDistance) -> Bool {
                guard distance.isInOwnZone == isInOwnZone else { return false }
                guard let least else { return true }
                return distance.roundTrip.map { $0 <= limit(ofTierAt: least) } ?? false
            }
            tiers.append(remaining.filter { isInTier($0.distance) }.map(\.node))
            remaining.removeAll { isInTier($0.distance) }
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
