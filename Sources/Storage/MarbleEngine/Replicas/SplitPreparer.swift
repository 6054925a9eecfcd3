internal import MarbleDB
internal import MarbleReplication
internal import Synchronization

/// Divides this node's files before a split is logged, because writes wait while that entry is applied.
final class SplitPreparer: Sendable {
    private static let pollInterval: Duration = .milliseconds(100)

    private let node: NodeContext
    private let isRunning: Atomic<Bool> = Atomic(false)
    private let prepared: Mutex<ShardLayout?> = Mutex(nil)

    init(_ node: NodeContext) { self.node = node }

    /// Begins with the files that are new since the last call, unless that call's work is still running.
    func begin(for layout: ShardLayout) {
        guard !isRunning.exchange(true, ordering: .acquiring) else { return }
        node.runtime.spawn { [self] in
            let worker = node.runtime.makeWorker(name: "marble-split")
            try? await worker.run { [node] in node.database.localShards.prepareSplit(of: layout) }
            prepared.withLock { $0 = layout }
            isRunning.store(false, ordering: .releasing)
        }
    }

    /// Returns once this node is prepared, and the others probably are. They hold at most one shard more.
    ///
    /// Nothing is repaired until the split is logged, so it also returns as soon as a replica is missing.
    func wait(for layout: ShardLayout) async throws {
        let began = node.runtime.now
        while prepared.withLock({ $0 != layout }), hasAllReplicas(layout) {
            begin(for: layout)
            try await node.runtime.sleep(for: Self.pollInterval)
        }
        let end = node.runtime.now + (node.runtime.now - began) / 2
        while node.runtime.now < end, hasAllReplicas(layout) {
            try await node.runtime.sleep(for: Self.pollInterval)
        }
    }

    private func hasAllReplicas(_ layout: ShardLayout) -> Bool {
        guard let view = node.directory.view, let placements = node.directory.pool?.placements
        else { return false }
        return placements.prefix(layout.shardCount).enumerated().allSatisfy { shard, placement in
            placement.replicas.allSatisfy(view.holders(of: shard).contains)
        }
    }
}
