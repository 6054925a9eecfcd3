/// Finds zones, timeouts and kernel limits that do not suit a cluster's network.
package struct NetworkDiagnosis: Sendable {
    /// A member, and what it has reported.
    package struct Node: Sendable {
        package var nodeID: Int64
        package var isVoter: Bool
        package var isWitness: Bool
        /// Nil if the node does not answer, or its release does not report it.
        package var network: NetworkStatus?
        package var electionTimeoutSeconds: Double?
        /// Nil for none.
        package var leaderZone: String?

        package init(nodeID: Int64, isVoter: Bool, isWitness: Bool) {
            (self.nodeID, self.isVoter, self.isWitness) = (nodeID, isVoter, isWitness)
        }
    }

    /// The direction from one node to another.
    package struct Link: Sendable, Equatable {
        package var from: Int64
        package var to: Int64
        package var roundTripSeconds: Double
        package var bytesPerSecond: Double?
    }

    /// A kernel setting that limits one TCP connection to less than a link may carry.
    package struct SmallBuffer: Sendable, Equatable {
        package var nodeID: Int64
        /// `tcp_rmem` or `tcp_wmem`.
        package var setting: String
        package var byteCount: Int64
        package var link: Link
        /// About what one connection carries with that buffer.
        package var bytesPerSecondMax: Double
        package var recommendedByteCount: Int64
    }

    /// An election takes a round trip each for the pre-vote, the vote and the first heartbeat, and a fourth is the margin.
    package static let roundTripsPerElectionMin: Double = 4
    /// 1 Gbit/s, assumed of a link until a measurement shows that it is slower.
    private static let assumedBytesPerSecond: Double = 125e6
    /// The kernel counts its own bookkeeping toward a buffer, so only about this share holds data in flight.
    private static let usableBufferShare: Double = 2.0 / 3

    private let nodes: [Node]

    package init(_ nodes: [Node]) { self.nodes = nodes }

    // MARK: Zones

    /// As the node reports it, or else as another node remembers it.
    private func zone(of node: Node) -> String? {
        if let network = node.network { return network.zone }
        return nodes.lazy.compactMap { $0.network?[node.nodeID]?.zone }.first
    }

    /// The zones whose failure leaves the other voters without a majority, with their voters. Empty if the cluster uses fewer than
    /// two zones, or has too few voters to survive any failure.
    package var criticalZones: [(zone: String, voters: [Int64])] {
        let voters: [Node] = nodes.filter(\.isVoter)
        let zones: Set<String> = Set(nodes.compactMap(zone(of:)))
        guard zones.count > 1, voters.count > 2 else { return [] }
        return zones.sorted().map { name in
            (zone: name, voters: voters.filter { zone(of: $0) == name }.map(\.nodeID))
        }.filter { 2 * $0.voters.count >= voters.count }
    }

    /// The values of `leader_zone` that name no zone with a possible leader. Empty while the zone of such a node is unknown.
    package var leaderZonesWithoutVoter: [String] {
        let candidates: [Node] = nodes.filter { $0.isVoter && !$0.isWitness }
        guard candidates.allSatisfy({ $0.network != nil || zone(of: $0) != nil }) else { return [] }
        return Set(nodes.compactMap(\.leaderZone)).subtracting(candidates.compactMap(zone(of:)))
            .sorted()
    }

    // MARK: Links

    private var links: [Link] {
        nodes.flatMap { node in
            (node.network?.peers ?? []).compactMap { peer in
                peer.roundTripSeconds.map {
                    Link(
                        from: node.nodeID, to: peer.nodeID, roundTripSeconds: $0,
                        bytesPerSecond: peer.bytesPerSecond)
                }
            }
        }
    }

    /// The link with the longest round trip.
    package var longestLink: Link? { links.max { $0.roundTripSeconds < $1.roundTripSeconds } }

    /// The longest link between two voters, if the shortest election timeout of a voter is too short for it.
    package var shortElectionTimeout: (seconds: Double, link: Link)? {
        let voters: [Node] = nodes.filter(\.isVoter)
        let ids: Set<Int64> = Set(voters.map(\.nodeID))
        guard let seconds = voters.compactMap(\.electionTimeoutSeconds).min(),
            let link = links.filter({ ids.isSuperset(of: [$0.from, $0.to]) })
                .max(by: { $0.roundTripSeconds < $1.roundTripSeconds }),
            seconds < Self.roundTripsPerElectionMin * link.roundTripSeconds
        else { return nil }
        return (seconds, link)
    }

    /// The buffer limits that are below the bandwidth-delay product of a link, each with the link that needs the most.
    package var smallBuffers: [SmallBuffer] {
        let links: [Link] = links
        return nodes.flatMap { node in
            [
                Self.smallBuffer(
                    "tcp_rmem", node.network?.receiveBufferByteCountMax, of: node.nodeID,
                    links.filter { $0.to == node.nodeID }),
                Self.smallBuffer(
                    "tcp_wmem", node.network?.sendBufferByteCountMax, of: node.nodeID,
                    links.filter { $0.from == node.nodeID }),
            ].compactMap(\.self)
        }
    }

    private static func smallBuffer(
        _ setting: String, _ byteCount: Int64?, of nodeID: Int64, _ links: [Link]
    ) -> SmallBuffer? {
        guard let byteCount else { return nil }
        let usable: Double = Double(byteCount) * usableBufferShare
        // A buffer caps the measured rate. So only a rate well below that cap shows the link's own limit.
        let limited: [Link] = links.filter { link in
            usable < assumedBytesPerSecond * link.roundTripSeconds
                && (link.bytesPerSecond ?? .infinity) * link.roundTripSeconds >= usable / 2
        }
        guard let link = limited.max(by: { $0.roundTripSeconds < $1.roundTripSeconds }) else {
            return nil
        }
        var recommended: Int64 = 1 << 20
        while Double(recommended) < 2 * assumedBytesPerSecond * link.roundTripSeconds,
            recommended < 1 << 30
        {
            recommended *= 2
        }
        return SmallBuffer(
            nodeID: nodeID, setting: setting, byteCount: byteCount, link: link,
            bytesPerSecondMax: usable / link.roundTripSeconds, recommendedByteCount: recommended)
    }
}
