internal import Logging
internal import MarbleDB
internal import MarbleRaft
internal import MarbleReplication
internal import Synchronization

/// Makes this node's copies match the placement: fetches the shards that it lacks, secures them with a snapshot, and drops those
/// that have moved away.
final class CopyReconciler: Sendable {
    private let node: NodeContext
    private let fetches: FetchScheduler
    private let splits: SplitPreparer
    private let isSecuring = Atomic<Bool>(false)

    private var local: LocalShards { node.database.localShards }

    init(_ node: NodeContext, fetches: FetchScheduler, splits: SplitPreparer) {
        (self.node, self.fetches, self.splits) = (node, fetches, splits)
    }

    /// Begins what is due.
    func reconcile(_ holdings: NodeReporter.Holdings, _ host: any ShardHost) async throws {
        let inventory: LocalShards.Inventory = holdings.inventory
        guard let layout = inventory.layout, let pool = node.directory.pool else { return }
        let own: ShardSet = pool.shards(of: node.id)
        let lacking: ShardSet = own.subtracting(inventory.held)
        if !inventory.unsecured.isEmpty {
            // A piece that was missed before a split had rows of both halves, so the lower half counts only with the upper one.
            let incomplete: ShardSet =
                layout.splitCount == 0
                ? [] : lacking.converted(from: layout.shardCount, to: layout.shardCount / 2)
            secure(inventory.held.intersection(inventory.unsecured).subtracting(incomplete))
        }
        if pool.count > layout.shardCount { splits.begin(for: layout) }
        guard pool.count == layout.shardCount else { return }
        local.keepFiles(of: lacking)
        fetches.cancel(except: own)
        // Until the next inventory, the reports vouch for the copies that were placed here.
        let foreign: ShardSet = inventory.present.subtracting(own).subtracting(holdings.placed)
        try await drop(foreign, of: layout, inventory.staleIndexes, host)
        guard let view = node.directory.view, !lacking.isEmpty else { return }
        fetches.leaveStalledSources(in: view)
        let following: [Int] = try await host.duties { duties in
            lacking.shards.filter { duties.isFollowing($0, commitIndex: view.commitIndex(of: $0)) }
        }
        for shard in following { fetches.begin(shard, holders: view.sources(of: shard), in: pool) }
    }

    private func drop(
        _ foreign: ShardSet, of layout: ShardLayout, _ staleIndexes: [Int: RaftIndex],
        _ host: any ShardHost
    ) async throws {
        guard !foreign.isEmpty else { return }
        let dropped: [Int] = try await host.duties { duties in
            foreign.shards.filter { duties.mayDrop($0, staleIndex: staleIndexes[$0]) }
        }
        guard !dropped.isEmpty else { return }
        try await fetches.worker.run { self.local.drop(ShardSet(shards: dropped), of: layout) }
        node.logger.debug(
            "dropped copies of shards that are on other nodes", metadata: ["shards": "\(dropped)"])
    }

    private func secure(_ regained: ShardSet) {
        guard !isSecuring.exchange(true, ordering: .acquiring) else { return }
        node.runtime.spawn { [self] in
            local.beginSecuring()
            // If it fails, it is due again.
            if (try? await node.replicas.secureCopies(regained: regained)) != nil {
                local.endSecuring()
            }
            let wasSecuring = isSecuring.exchange(false, ordering: .releasing)
            precondition(wasSecuring, "one task at a time secures copies")
        }
    }
}
