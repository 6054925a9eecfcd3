internal import MarbleFlight

/// Tells how far other nodes are from this one.
struct PeerDistances: Sendable {
    /// This node's zone; empty for none.
    let zone: String
    let transport: ArrowFlightTransport

    func distance(to endpoint: String) -> PeerDistance {
        PeerDistance(
            isInOwnZone: !zone.isEmpty && transport.network.zone(of: endpoint) == zone,
            roundTrip: transport.network.roundTrip(to: endpoint))
    }

    /// The peers, nearest first. If none has been measured, as before the node has started, the one that answers a call first is
    /// the nearest.
    func nearestFirst(_ peers: [String], within limit: Duration) async -> [String] {
        guard peers.count > 1, peers.allSatisfy({ distance(to: $0).roundTrip == nil }) else {
            return NearestFirst.sorted(peers, distance: distance(to:))
        }
        let nearest: String? = await withTaskGroup(of: String?.self) { tasks in
            for peer in peers { tasks.addTask { await answers(peer, within: limit) ? peer : nil } }
            defer { tasks.cancelAll() }
            for await case let peer? in tasks { return peer }
            return nil
        }
        return peers.filter { $0 == nearest } + peers.filter { $0 != nearest }
    }

    /// A refusal counts as an answer: a node that is starting refuses this call, but serves files.
    private func answers(_ peer: String, within limit: Duration) async -> Bool {
        do {
            _ = try await transport.client(peer).listActions(
                options: FlightCallOptions(timeout: limit))
            return true
        } catch {
            return (error as? FlightError)?.isAnswer == true
        }
    }
}

extension RaftServer {
    /// How far another member is from this node. Cheap and thread-safe.
    package func distance(to member: RaftNodeID) -> PeerDistance {
        guard let peers else { return PeerDistance() }
        return PeerDistances(zone: config.zone, transport: transport)
            .distance(to: peers.endpoint(of: member))
    }

    /// The other members that store a state, in the order of their IDs.
    package var otherReplicas: [RaftNodeID] {
        (shards?.members?.members ?? []).filter { !$0.isWitness && $0.nodeID != nodeID }
            .map(\.nodeID)
    }
}
