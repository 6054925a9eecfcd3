internal import MarbleDB
package import MarbleRaft
internal import MarbleReplication
internal import NIOCore

/// The other nodes, as a read of shards needs them.
struct ShardPeers: Sendable {
    let context: NodeContext
    /// How many tables an answer describes.
    var tableCount: Int = 0

    /// The time that a node gets for describing them.
    var describingTime: Duration { .microseconds(200) * tableCount }

    /// How long a node may take to answer before other holders are asked as well.
    var hedgeDelay: Duration { .milliseconds(300) + roundTrip * 2 + describingTime }

    /// How long the network may delay a call, which can need a new connection and a read barrier.
    var networkDelay: Duration { roundTrip * 6 }

    private var roundTrip: Duration { context.raft.longestRoundTrip }

    var directory: ShardDirectory { context.directory }
    var runtime: any EngineRuntime { context.runtime }

    /// How long a read waits for a live node that is slow to apply the log. Keepalive ends a call to a frozen node sooner.
    var timeout: Duration { max(context.electionTimeout * 5, .seconds(16)) }

    func call(
        _ request: PeerRequest, _ body: some Encodable, at node: RaftNodeID,
        timeout: Duration? = nil
    ) async throws -> ByteBuffer {
        try await context.peers.call(
            request, ByteBuffer(cutMessage: body), at: node, timeout: timeout ?? self.timeout)
    }

    /// Calls several nodes at once, and returns the answers of those that succeed.
    ///
    /// - Parameter timeout: how long a node may take, apart from the network's delay.
    func contents(
        _ action: PeerRequest, _ body: some Encodable & Sendable,
        on nodes: some Collection<RaftNodeID> & Sendable, timeout: Duration
    ) async -> [RaftNodeID: CutContents] {
        guard !nodes.isEmpty else { return [:] }
        let timeout = timeout + networkDelay + describingTime
        let results = await concurrently(on: nodes) { node in
            try CutContents(answer: await call(action, body, at: node, timeout: timeout))
        }
        return results.reduce(into: [:]) { $0[$1.node] = try? $1.result.get() }
    }

    /// Starts a read. Throws if the first message doesn't arrive in time.
    func read(
        _ ticket: PeerTicket, at node: RaftNodeID, within timeout: Duration
    ) async throws -> any MessageSource {
        try await withThrowingTaskGroup(of: (any MessageSource)?.self) { group in
            group.addTask { try await context.peers.read(.shards, ticket.bytes, at: node) }
            group.addTask {
                try await runtime.sleep(for: timeout)
                return nil
            }
            defer { group.cancelAll() }
            if case let source?? = try await group.next() { return source }
            throw EngineError(.unavailable, "no answer within \(timeout)")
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
    ) async -> (answers: [RaftNodeID: Answer], refusal: EngineError?) {
        typealias Event = (node: RaftNodeID, result: Result<(Answer, held: ShardSet), any Error>)
        return await withTaskGroup(of: Event?.self) { group in
            defer { group.cancelAll() }
            var search = HolderSearch(for: shards, avoiding: avoided)
            var answers: [RaftNodeID: Answer] = [:]
            var refusal: EngineError?
            var isTicking = false
            while !Task.isCancelled {
                for node in search.nodesToAsk(directory) {
                    group.addTask { (node, await outcome(of: ask, at: node)) }
                }
                guard search.isWaiting(isLive: isLive) else { break }
                if !isTicking {
                    isTicking = true
                    group.addTask {
                        try? await runtime.sleep(for: hedgeDelay)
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
                    if let error = error as? EngineError, error.delivery == .answered {
                        refusal = error
                    }
                }
            }
            return (answers, refusal)
        }
    }

    /// Whether a node has reported recently, as far as this node knows.
    func isLive(_ node: RaftNodeID) -> Bool { directory.view?.nodes[node]?.isWorking ?? true }
}

/// Calls several nodes at once, and returns all results in the order of the nodes' IDs.
@discardableResult
package func concurrently<Answer: Sendable>(
    on nodes: some Sequence<RaftNodeID>,
    _ call: @escaping @Sendable (RaftNodeID) async throws -> Answer
) async -> [(node: RaftNodeID, result: Result<Answer, any Error>)] {
    await withTaskGroup(of: (node: RaftNodeID, result: Result<Answer, any Error>).self) { group in
        for node in nodes.sorted() { group.addTask { (node, await outcome(of: call, at: node)) } }
        return await group.reduce(into: []) { $0.append($1) }.sorted { $0.node < $1.node }
    }
}

private func outcome<Answer>(of call: (RaftNodeID) async throws -> Answer, at node: RaftNodeID)
    async -> Result<Answer, any Error>
{
    do { return .success(try await call(node)) } catch { return .failure(error) }
}
