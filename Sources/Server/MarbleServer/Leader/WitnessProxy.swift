internal import MarbleCluster
internal import MarbleEngine
internal import MarbleFlight

/// What a witness, which has no tables, does with calls that need some: it has the leader answer them, or says who can.
struct WitnessProxy: Sendable {
    /// A specific reason shows clients that the request had no effect, so that they can send a write to another node.
    static let refusal: (reason: String, status: String, remedy: String) = (
        "witness", "UNAVAILABLE",
        "The request needs tables, which a witness lacks, and had no effect. Retry on another node."
    )

    let router: LeaderRouter

    /// Whether the leader answers a request that comes to this witness; else it is about this node itself. Throws for what only
    /// the nodes with tables take from clients.
    func isAnsweredElsewhere(_ request: FlightRequest) async throws(FlightError) -> Bool {
        switch request {
        case .scan: true
        case .system(let request): request.flight.needsCatalog
        case .sql, .flightSQL: throw await needsTables("SQL")
        case .changes: throw await needsTables("a change subscription")
        case .backup: throw await needsTables("a backup")
        }
    }

    /// Says which nodes can do what this one can't.
    func needsTables(_ what: String) async -> FlightError {
        let members = (try? await router.raft().status.members) ?? []
        return needsTables(
            what,
            nodes: members.filter { !$0.isWitness }.map { "node \($0.nodeID) (\($0.endpoint))" })
    }

    func needsTables(_ what: String, nodes: [String]) -> FlightError {
        let others = nodes.isEmpty ? "another node" : nodes.joined(separator: " or ")
        return FlightError(
            .unavailable,
            "node \(router.nodeID) is a witness, which has no tables: \(what) must use \(others)",
            reason: ErrorReason(rawValue: Self.refusal.reason))
    }

    /// Has the leader do something that can be done again, and waits for another one where it can't be reached.
    func atLeader<Answer>(
        _ body: (FlightClient, FlightCallOptions) async throws -> Answer
    ) async throws -> Answer {
        let locator: LeaderLocator = router.node.leader
        let deadline: Instant = locator.deadline
        while true {
            if case .there(let leader) = try await locator.find(until: deadline, isForwarded: false)
            {
                do {
                    return try await body(router.peers.client(of: leader), router.peers.options())
                } catch let error as FlightError {
                    guard error.ofPeer.code == .unavailable, .now < deadline else {
                        throw error.ofPeer
                    }
                }
            }
            try await locator.pause(until: deadline)
        }
    }

    /// Passes on what the leader reads.
    func readAtLeader(
        _ ticket: FlightTicket, _ writer: FlightWriter<FlightData>
    ) async throws {
        // It has its first message by then.
        let reader = try await atLeader { try await $0.doGet(ticket, options: $1) }
        if let memory = writer.memory?.reservation.memory {
            reader.meter(in: memory, backlogByteCount: 4 << 20)
        }
        for try await part in reader { try await writer.write(part) }
    }
}
