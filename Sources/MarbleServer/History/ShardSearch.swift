internal import MarbleCluster
internal import MarbleFlight

/// Asks other nodes for something from the past of shards, such as changes or a pinned state.
///
/// The current holders usually have it, but after a move only former holders may. A search asks each node at most once for each
/// shard, and never again after a call to the node has failed.
struct ShardSearch: Sendable {
    private let router: LeaderRouter
    private var asked: [RaftNodeID: ShardSet] = [:]
    private var failures: [RaftNodeID: FlightError] = [:]

    init(_ router: LeaderRouter) { self.router = router }

    /// Calls the next nodes concurrently, one for each shard.
    ///
    /// - Returns: the answers of the calls that succeeded; nil if no node is left to ask.
    mutating func ask<Answer: Sendable>(
        for shards: ShardSet,
        _ call: @escaping @Sendable (FlightClient, ShardSet) async throws -> Answer
    ) async throws -> [(node: RaftNodeID, answer: Answer)]? {
        let nodes = nextNodes(for: shards)
        if nodes.isEmpty { return nil }
        let directory = router.directory
        let results = await withTaskGroup(of: (RaftNodeID, Result<Answer, any Error>).self) {
            tasks in
            for (node, shards) in nodes {
                tasks.addTask {
                    do {
                        return (node, .success(try await call(directory.client(of: node), shards)))
                    } catch {
                        return (node, .failure(error))
                    }
                }
            }
            return await tasks.reduce(into: []) { $0.append($1) }
        }
        try Task.checkCancellation()
        asked.merge(nodes) { $0.union($1) }
        var answers: [(node: RaftNodeID, answer: Answer)] = []
        for (node, result) in results {
            switch result {
            case .success(let answer): answers.append((node, answer))
            case .failure(let error): failures[node] = FlightError(answering: error)
            }
        }
        return answers
    }

    /// Calls a node of the caller's choice; nil if the call fails.
    mutating func ask<Answer>(
        _ node: RaftNodeID, _ call: (FlightClient) async throws -> Answer
    ) async throws -> Answer? {
        do {
            return try await call(router.directory.client(of: node))
        } catch {
            try Task.checkCancellation()
            failures[node] = FlightError(answering: error)
            return nil
        }
    }

    /// Begins the search for something else, still without the nodes that have failed.
    mutating func askAgain() { asked = [:] }

    /// Whether a call to the node has failed.
    func hasFailed(_ node: RaftNodeID) -> Bool { failures[node] != nil }

    /// The error for shards that were not found, if one of their nodes has failed and so may have them; otherwise nil.
    func outage(of shards: ShardSet) -> FlightError? {
        let pool = router.directory.pool
        var affected: ShardSet = []
        var cause: (node: RaftNodeID, error: FlightError)?
        for (node, error) in failures.sorted(by: { $0.key < $1.key }) {
            let own = shards.intersection(pool?.shards(of: node) ?? shards)
            affected.formUnion(own)
            if !own.isEmpty, cause == nil || error.isAnswer { cause = (node, error) }
        }
        guard let cause else { return nil }
        var error = router.directory.unavailable(affected)
        if cause.error.isAnswer || cause.error.code != .unavailable {
            error.message += " (node \(cause.node): \(cause.error.reasonForNode))"
        }
        return error
    }

    private func nextNodes(for shards: ShardSet) -> [RaftNodeID: ShardSet] {
        var nodes: [RaftNodeID: ShardSet] = [:]
        var left = shards
        if asked.isEmpty {
            (nodes, left) = router.directory.assign(shards, excluding: Set(failures.keys))
        }
        for shard in left.shards {
            let node = router.directory.candidates(for: shard).first {
                failures[$0] == nil && asked[$0]?[shard] != true
            }
            if let node { nodes[node, default: []][shard] = true }
        }
        return nodes
    }
}
