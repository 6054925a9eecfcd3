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

    /// How a round has ended on the node whose turn it was.
    enum Result: Sendable, Equatable {
        /// Its first views have left it without a fault. Slow ones may still be running.
        case done
        /// A user has cancelled the refresh of the view at this position in the request.
        case cancelled(Int)
    }

    let node: NodeContext

    /// With more nodes, a turn would come too rarely for DuckDB's plans to be kept.
    private static let nodeCountMax: Int = 5
    /// The round must be taken back before further nodes see no progress, and take over its views.
    private static let patience: Duration = .seconds(2)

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

    /// Returns once this node has applied what the other one has committed; nil if this node must run the round.
    ///
    /// - Parameter refreshCount: that of a view which the round will advance.
    func passOn(_ plan: RoundPlan, refreshCount: Int) async throws -> Result? {
        // A node that has failed soon leads no shard.
        let nodes = Set((node.raft.shards?.targets ?? []).compactMap(\.self) + [node.id]).sorted()
        let turn = refreshCount % min(nodes.count, Self.nodeCountMax)
        guard turn > 0, let own = nodes.firstIndex(of: node.id) else { return nil }
        let result = NIOLockedValueBox<Result?>(nil)
        let request = try ByteBuffer(cutMessage: Request(views: plan.members.map(\.view.id)))
        let peer = nodes[(own + turn) % nodes.count]
        try? await Heartbeats.read(.round, request, at: peer, on: node, patience: Self.patience) {
            switch try ShardRefreshEvent($0) {
            case .finished: result.withLockedValue { $0 = .done }
            case .declined(let number, _): result.withLockedValue { $0 = .cancelled(number) }
            case .rows: throw EngineError.malformedCutMessage
            }
        }
        // Even a round that has failed may have committed some views.
        try await node.barrier.linearize()
        return result.withLockedValue { $0 }
    }

    /// Serves the request of another node.
    ///
    /// - Parameter run: runs a round of these views; it returns nil if the other node must do so itself.
    func answer(
        _ request: Request, to sink: any MessageSink,
        by run: @escaping @Sendable ([String]) async -> Result?
    ) async throws {
        try await Heartbeats.answer(to: sink, on: node) { emit in
            guard (try? await node.barrier.linearize()) != nil else { return }
            switch await run(request.views) {
            case .done: emit(.finished(view: 0, ShardRefreshEvent.Delivery(), examinedRowCount: 0))
            case .cancelled(let number): emit(.declined(view: number, reason: "it was cancelled"))
            case nil: break
            }
        }
    }
}
