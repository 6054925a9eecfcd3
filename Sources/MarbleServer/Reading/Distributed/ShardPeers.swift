internal import MarbleCluster
internal import MarbleFlight

/// The other nodes, as a read of shards needs them.
struct ShardPeers: Sendable {
    let router: LeaderRouter

    /// How long a node may take to answer before other holders are asked as well.
    var hedgeDelay: Duration { .milliseconds(300) + roundTrip * 2 }

    /// How long the network may delay a call, which can need a new connection and a read barrier.
    var networkDelay: Duration { roundTrip * 6 }

    private var roundTrip: Duration { (try? router.raft().longestRoundTrip) ?? .zero }

    var directory: ShardDirectory { router.directory }

    /// How long a read waits for a live node that is slow to apply the log. Keepalive ends a call to a frozen node sooner.
    var timeout: Duration { max(router.configuration.electionTimeout * 5, .seconds(16)) }

    @discardableResult
    func call(
        _ action: CutAction, _ body: some Encodable, at node: RaftNodeID, timeout: Duration? = nil
    ) async throws -> [FlightResult] {
        try await directory.client(of: node)
            .doAction(action.request(body), options: options(timeout: timeout ?? self.timeout))
    }

    /// Starts a read. Returns nil if the first message doesn't arrive in time.
    func read(
        _ ticket: PeerTicket, at node: RaftNodeID, within timeout: Duration
    ) async throws -> FlightReader<FlightData>? {
        let client = try directory.client(of: node)
        var options = options(timeout: nil)
        options.metadata.add(PeerTicket.header, "1")
        let ticket = ticket.ticket
        return try await withThrowingTaskGroup(of: FlightReader<FlightData>?.self) {
            [options] group in
            group.addTask { try await client.doGet(ticket, options: options) }
            group.addTask {
                try await Task.sleep(for: timeout)
                return nil
            }
            defer { group.cancelAll() }
            return try await group.next() ?? nil
        }
    }

    /// Asks nodes until their answers cover some shards, or no node is left. Likely holders are asked first, so a node that is
    /// dead or frozen costs `hedgeDelay` at most if another holds its shards.
    ///
    /// - Parameters:
    ///   - avoided: nodes that have failed, and are asked only if no other holder is known.
    ///   - ask: returns a node's answer and the shards that it holds. It is cancelled once the answer isn't needed.
    /// - Returns: the answers that added a shard, and the last error of a node that answered with one.
    func search<Answer: Sendable>(
        for shards: ShardSet, avoiding avoided: Set<RaftNodeID>,
        ask: @escaping @Sendable (RaftNodeID) async throws -> (Answer, held: ShardSet)
    ) async -> (answers: [RaftNodeID: Answer], refusal: FlightError?) {
        typealias Event = (node: RaftNodeID, result: Result<(Answer, held: ShardSet), any Error>)
        return await withTaskGroup(of: Event?.self) { group in
            defer { group.cancelAll() }
            var search = HolderSearch(for: shards, avoiding: avoided)
            var answers: [RaftNodeID: Answer] = [:]
            var refusal: FlightError?
            var isTicking = false
            while !Task.isCancelled {
                for node in search.nodesToAsk(directory) {
                    group.addTask {
                        do { return (node, .success(try await ask(node))) } catch {
                            return (node, .failure(error))
                        }
                    }
                }
                guard search.isWaiting(isLive: isLive) else { break }
                if !isTicking {
                    isTicking = true
                    group.addTask {
                        try? await Task.sleep(for: hedgeDelay)
                        return nil
                    }
                }
                guard let (node, result) = await group.next() ?? nil else {
                    isTicking = false
                    search.tick()
                    continue
                }
                switch result {
                case .success(let (answer, held)):
                    if search.answered(node, held: held) { answers[node] = answer }
                case .failure(let error):
                    search.answered(node, held: [])
                    if let error = error as? FlightError, error.isAnswer { refusal = error }
                }
            }
            return (answers, refusal)
        }
    }

    /// Whether a node has reported recently, as far as this node knows.
    func isLive(_ node: RaftNodeID) -> Bool { directory.view?.nodes[node]?.isLive ?? true }

    private func options(timeout: Duration?) -> FlightCallOptions {
        // One row may be larger than the limit for writes, after columns were added.
        var options = FlightCallOptions(timeout: timeout, messageByteCountMax: Int(Int32.max))
        options.metadata.add(Forwarding.header, String(router.nodeID))
        return options
    }
}
