internal import MarbleCluster
internal import MarbleFlight
internal import NIOConcurrencyHelpers
internal import NIOCore

/// Where the group's leader is, seen from this node.
enum LeaderPlace {
    case here(RaftServer)
    case there(FlightClient, endpoint: String)
}

/// Finds the node that executes a request, and holds the connections to the other nodes.
final class LeaderRouter: Sendable {
    /// How often a node that knows no leader looks again.
    private static let leaderPollInterval = Duration.milliseconds(20)
    private static let leaderWaitMin = Duration.seconds(2)

    /// The settings that the node was started with.
    let configuration: NodeConfiguration
    let latestView = LatestView()
    private let clients: LeaderClients
    /// Calls this node itself, without credentials. It is released when the node stops, because it holds the services.
    private let localClient = NIOLockedValueBox<FlightClient?>(nil)
    private let server = NIOLockedValueBox<RaftServer?>(nil)

    init(configuration: NodeConfiguration, clients: LeaderClients) {
        self.configuration = configuration
        self.clients = clients
    }

    /// Calls that arrive before this are refused.
    func attach(_ raft: RaftServer, localClient: FlightClient) {
        server.withLockedValue { $0 = raft }
        self.localClient.withLockedValue { $0 = localClient }
    }

    /// Closes the connections to other nodes.
    func stop() async {
        await clients.close()
        await localClient.withLockedValue { $0.take() }?.close()
    }

    var nodeID: UInt64 { server.withLockedValue { $0 }?.nodeID ?? configuration.nodeID }

    /// Where the shards are.
    var directory: ShardDirectory { ShardDirectory(router: self) }

    /// Whether this node votes and keeps no tables.
    var isWitness: Bool { server.withLockedValue { $0 }?.isWitness ?? false }

    func raft() throws(FlightError) -> RaftServer {
        guard let raft = server.withLockedValue({ $0 }) else {
            throw FlightError(.unavailable, "node \(nodeID) is starting; try again")
        }
        return raft
    }

    /// Waits, where an election is going on, until there is a leader.
    ///
    /// - Parameter isForwarded: another node passed the call on to this one as the leader.
    func findLeader(
        until deadline: ContinuousClock.Instant, isForwarded: Bool
    ) async throws(FlightError) -> LeaderPlace {
        while true {
            let raft = try raft()
            // A witness leads for a moment at most, and takes nothing meanwhile.
            if raft.isLeader, !raft.isWitness { return .here(raft) }
            if let leader = raft.leader, leader.nodeID != nodeID {
                guard !isForwarded else {
                    throw FlightError(
                        .unavailable,
                        "node \(nodeID) is no longer the leader; the leader is \(leader.endpoint); try again",
                        reason: .noLeader
                    )
                }
                return .there(try clients.client(for: leader.endpoint), endpoint: leader.endpoint)
            }
            try await pauseForLeader(until: deadline)
        }
    }

    /// A client of the leader, or of this node while none is known.
    func leaderClient() throws(FlightError) -> FlightClient {
        if let leader = try raft().leader, leader.nodeID != nodeID {
            return try clients.client(for: leader.endpoint)
        }
        return try ownClient()
    }

    /// A client of another node.
    func client(for endpoint: String) throws(FlightError) -> FlightClient {
        try clients.client(for: endpoint)
    }

    /// A client that calls this node within the process.
    func ownClient() throws(FlightError) -> FlightClient {
        guard let localClient = localClient.withLockedValue({ $0 }) else {
            throw FlightError(.unavailable, "this node is stopping")
        }
        return localClient
    }

    /// How long a call waits for a leader: an election may start one (randomised) timeout late and split
    /// its first round, and nodes that have just started must find each other before it.
    var leaderDeadline: ContinuousClock.Instant {
        ContinuousClock.now + max(configuration.electionTimeout * 3, Self.leaderWaitMin)
    }

    func pauseForLeader(until deadline: ContinuousClock.Instant) async throws(FlightError) {
        guard ContinuousClock.now < deadline else {
            guard !isWitness else {
                throw FlightError(
                    .unavailable,
                    "no data node is the leader, and node \(nodeID) is a witness; start the nodes that are down, and check the others with marble status",
                    reason: .noLeader
                )
            }
            throw FlightError(
                .unavailable,
                "node \(nodeID) knows no leader: a majority of the nodes must run and reach each"
                    + " other; check them with marble status, and try again", reason: .noLeader)
        }
        do {
            try await Task.sleep(for: Self.leaderPollInterval)
        } catch {
            throw FlightError(.cancelled, "the call was cancelled", cause: error)
        }
    }

    /// Returns nil when the action certainly had no effect, since the leader wasn't reached or doesn't lead.
    func forward(
        _ kind: ServerAction, _ action: FlightAction, to client: FlightClient, _ leader: String
    ) async throws(FlightError) -> [FlightResult]? {
        let response = FlightResponseMetadata()
        var options = FlightCallOptions(responseMetadata: response)
        options.metadata.add(Forwarding.header, String(nodeID))
        do {
            return try await client.doAction(action, options: options)
        } catch {
            let isRefused = response.trailers.first(Forwarding.refusedTrailer) != nil
            if isRefused || error.isUnprocessed { return nil }
            // A status that the leader itself has sent says what became of the action.
            guard error.code == .unavailable, response.trailers.first("grpc-status") == nil else {
                throw error.ofLeader
            }
            throw FlightError(
                .unavailable,
                "the connection to the leader \(leader) broke (\(error.message)): whether"
                    + " \(kind == .writeTables ? "the change" : kind.rawValue) took effect is unknown; \(kind.remedyForUnknownOutcome)",
                reason: .outcomeUnknown, cause: error)
        }
    }
}
