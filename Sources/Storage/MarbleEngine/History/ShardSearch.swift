internal import MarbleDB
internal import MarbleEnvironment
internal import MarbleRaft
internal import MarbleReplication
internal import NIOCore

/// Asks other nodes for something from the past of shards, such as changes or a pinned state.
///
/// The current holders usually have it, but after a move only former holders may. A search asks each node at most once for each
/// shard, and never again after a call to the node has failed.
struct ShardSearch: Sendable {
    let context: NodeContext
    private var asked: [RaftNodeID: ShardSet] = [:]
    private var failures: [RaftNodeID: EngineError] = [:]

    init(_ context: NodeContext) { self.context = context }

    /// Reads from the next nodes concurrently, one for each shard.
    ///
    /// - Parameters:
    ///   - chosen: the node to ask for all shards instead.
    ///   - request: creates the request for a node's shards.
    ///   - decode: receives the node's whole answer. If it throws, the node has failed.
    /// - Returns: the answers of the reads that succeeded; nil if no node is left to ask.
    mutating func ask<Answer>(
        _ kind: PeerRead, for shards: ShardSet, at chosen: RaftNodeID? = nil,
        request: (ShardSet) -> ByteBuffer, decode: ([StreamMessage]) throws -> Answer
    ) async throws -> [(node: RaftNodeID, answer: Answer)]? {
        let nodes: [RaftNodeID: ShardSet] = chosen.map { [$0: shards] } ?? nextNodes(for: shards)
        if nodes.isEmpty { return nil }
        let (peers, requests) = (context.peers, nodes.mapValues(request))
        let results = await concurrently(on: nodes.keys) { node in
            let source = try await peers.read(kind, requests[node] ?? ByteBuffer(), at: node)
            var messages: [StreamMessage] = []
            while let message = try await source.next() { messages.append(message) }
            return messages
        }
        try Task.checkCancellation()
        asked.merge(nodes) { $0.union($1) }
        return results.compactMap { node, result in
            do { return (node, try decode(result.get())) } catch {
                let failure = EngineError(answering: error)
                // A node that lacks a pinned snapshot is healthy.
                if kind != .sections || failure.reason != .pinNotFound { failures[node] = failure }
                return nil
            }
        }
    }

    /// Begins the search for something else, still without the nodes that have failed.
    mutating func askAgain() { asked = [:] }

    /// Whether a call to the node has failed.
    func hasFailed(_ node: RaftNodeID) -> Bool { failures[node] != nil }

    /// The error for shards that were not found, if one of their nodes has failed and so may have them; otherwise nil.
    func outage(of shards: ShardSet) -> EngineError? {
        let pool = context.directory.pool
        var affected: ShardSet = []
        var cause: (node: RaftNodeID, error: EngineError)?
        for (node, error) in failures.sorted(by: { $0.key < $1.key }) {
            let own = shards.intersection(pool?.shards(of: node) ?? shards)
            affected.formUnion(own)
            if !own.isEmpty, cause == nil || error.delivery == .answered { cause = (node, error) }
        }
        guard let cause else { return nil }
        var error = context.directory.unavailable(affected)
        if cause.error.delivery == .answered || cause.error.code != .unavailable {
            error.message += " (node \(cause.node): \(cause.error.message))"
        }
        return error
    }

    private func nextNodes(for shards: ShardSet) -> [RaftNodeID: ShardSet] {
        var nodes: [RaftNodeID: ShardSet] = [:]
        var left = shards
        if asked.isEmpty {
            (nodes, left) = context.directory.assign(shards, excluding: Set(failures.keys))
        }
        for shard in left.shards {
            let node = context.directory.candidates(for: shard).first {
                failures[$0] == nil && asked[$0]?[shard] != true
            }
            if let node { nodes[node, default: []][shard] = true }
        }
        return nodes
    }
}

extension EngineError {
    static let malformedHistoryMessage = EngineError(
        .invalidArgument, "a message about the history of shards is malformed")
}
