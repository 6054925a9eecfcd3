internal import MarbleDB
internal import MarbleRaft
internal import MarbleReplication
internal import NIOConcurrencyHelpers
internal import NIOCore

/// Has several nodes take turns at the rounds of a group, so that no node combines the partial results of all of them.
///
/// A round that another node runs is like a client's `REFRESH` on that node. The owner of the views stays the same.
struct RoundTurns: Sendable {
    /// The request to run one round (`docs/formats/shard-calls.md`).
    struct Request: Codable, Sendable {
        /// The IDs of the views, each after its sources.
        var views: [String]
    }

    let node: NodeContext

    /// With more nodes, a turn would come too rarely for DuckDB's plans to be kept.
    private static let nodeCountMax: Int = 5

    /// Whether a round is routine, and so needs nothing that only this node knows or may decide.
    func mayPassOn(_ plan: RoundPlan, _ refreshers: [ViewRefresher]) -> Bool {
        !plan.isTurn && !plan.isProbe && !plan.claims && plan.isGrouped
            && zip(plan.members, refreshers).allSatisfy { member, refresher in
                let (view, progress) = (member.view, refresher.progress)
                return view.isPublished && view.freeze == nil && !view.isVolatile
                    && !member.followsClock && !member.hasFailed && member.deferral == nil
                    && member.expectedDuration < RefreshRound.patience
                    && progress.report == nil && progress.claimant == nil
                    && (!plan.takesOver || progress.position.node == node.id)
            }
    }

    /// Returns whether another node has run the round, and this node has applied its commit.
    ///
    /// - Parameter refreshCount: that of a view which the round will advance.
    func passOn(_ plan: RoundPlan, refreshCount: Int) async throws -> Bool {
        // A node that has failed soon leads no shard.
        let nodes = Set((node.raft.shards?.targets ?? []).compactMap(\.self) + [node.id]).sorted()
        let turn = refreshCount % min(nodes.count, Self.nodeCountMax)
        guard turn > 0, let own = nodes.firstIndex(of: node.id) else { return false }
        let isDone = NIOLockedValueBox(false)
        let request = try ByteBuffer(cutMessage: Request(views: plan.members.map(\.view.id)))
        try? await Heartbeats.read(.round, request, at: nodes[(own + turn) % nodes.count], on: node)
        {
            if case .finished = try ShardRefreshEvent($0) { isDone.withLockedValue { $0 = true } }
        }
        // Even a round that has failed may have committed some views.
        try await node.barrier.linearize()
        return isDone.withLockedValue { $0 }
    }

    /// Serves the request of another node.
    ///
    /// - Parameter run: returns whether it has run a round of these views.
    func answer(
        _ request: Request, to sink: any MessageSink,
        by run: @escaping @Sendable ([String]) async -> Bool
    ) async throws {
        try await Heartbeats.answer(to: sink, on: node) { emit in
            guard (try? await node.barrier.linearize()) != nil, await run(request.views) else {
                return
            }
            emit(.finished(view: 0, ShardRefreshEvent.Delivery(), examinedRowCount: 0))
        }
    }
}
