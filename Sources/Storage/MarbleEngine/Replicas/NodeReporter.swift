internal import MarbleDB
internal import MarbleRaft
internal import MarbleReplication
internal import NIOConcurrencyHelpers
internal import NIOCore
internal import Synchronization

/// Exchanges this node's report for the cluster's view, and collects all reports while the node leads the root.
final class NodeReporter: Sendable {
    /// The copies, and the shards that were placed on this node before the copies were examined.
    typealias Holdings = (inventory: LocalShards.Inventory, placed: ShardSet)

    private let node: NodeContext
    private let worker: any BlockingWorker
    private let began: Instant
    /// The latest inventory, and a report with the fields that were measured together with it.
    private let latest = Mutex<(NodeReport, Holdings)?>(nil)
    private let collector = Mutex<(term: RaftTerm, reports: ReportCollector)?>(nil)

    init(_ node: NodeContext) {
        (self.node, began) = (node, node.runtime.now)
        worker = node.runtime.makeWorker(name: "marble-agent")
    }

    /// Waits for the apply thread and the disk. It is separate from `report`, so that a busy node doesn't count as down.
    func takeInventory(_ host: any ShardHost) async throws -> Holdings {
        var report = NodeReport(nodeID: node.id)
        // What a restart would reach again. It must not be newer than the inventory.
        let (index, placed): (RaftIndex, ShardSet) = try await host.withDrivers {
            [self] root, _, _ in
            (
                min(root.appliedIndex, root.core.persistedIndex),
                shards(in: root.members(at: root.appliedIndex)).intersection(
                    shards(in: root.members))
            )
        }
        report.appliedIndex = index
        let (inventory, disk) = try await worker.run { [node] in
            (node.database.localShards.inventory, node.replicas.disk)
        }
        (report.diskByteCount, report.diskFreeByteCount) = disk ?? (0, 0)
        node.staleShards.withLockedValue {
            $0 = ShardSet(shards: Array(inventory.staleIndexes.keys))
        }
        latest.withLock { $0 = (report, (inventory, placed)) }
        return (inventory, placed)
    }

    private func shards(in members: RaftMembers?) -> ShardSet {
        members?.shardPool?.shards(of: node.id) ?? []
    }

    func report(_ fetches: [Int: ShardFetch.Progress], _ host: any ShardHost) async throws {
        guard case (var report, let holdings)? = latest.withLock({ $0 }),
            let leader = node.raft.leaderID
        else { return }
        (report.zone, report.replicaCount) = (node.replicas.zone, node.replicas.replicaCount)
        let placed: ShardSet
        (report.isEligible, report.shards, placed) = try await host.withDrivers {
            [self] root, coordinator, _ in
            (
                root.votesInAllGroups && !host.isSpaceLow, coordinator?.duties.reports ?? [],
                shards(in: root.members)
            )
        }
        report.condition = node.condition
        add(holdings.inventory, fetches, to: &report)
        // A copy from before this node joined its shard may be stale or dropped by now, so it must not complete the move.
        report.secured.subtract(placed.subtracting(holdings.placed))
        guard let view = try await exchange(report, at: leader) else { return }
        node.directory.update(view)
        host.observe(view)
    }

    private func add(
        _ inventory: LocalShards.Inventory, _ fetches: [Int: ShardFetch.Progress],
        to report: inout NodeReport
    ) {
        let pool: ShardPool? = node.directory.pool
        let own: ShardSet = pool?.shards(of: node.id) ?? []
        if let layout = inventory.layout {
            report.shardCount = layout.shardCount
            report.held = inventory.hasTables ? inventory.held : inventory.held.intersection(own)
        } else if !node.raft.isWitness, pool?.placements == nil {
            report.held = own
        }
        report.secured = report.held.subtracting(inventory.volatile)
        let running = ShardSet(shards: report.shards.map(\.shard))
        report.shards += inventory.present.subtracting(running).shards.map(NodeReport.Shard.init)
        for (position, var copy) in report.shards.enumerated() {
            let size = inventory.sizes.dropFirst(copy.shard).first ?? (0, 0)
            (copy.rowCount, copy.byteCount) = (UInt64(size.rowCount), UInt64(size.byteCount))
            copy.staleIndex = inventory.lackedIndexes[copy.shard] ?? 0
            (copy.copiedByteCount, copy.copyByteCount) = fetches[copy.shard] ?? (0, 0)
            report.shards[position] = copy
        }
    }

    private func exchange(_ report: NodeReport, at leader: RaftNodeID) async throws -> ClusterView?
    {
        guard leader != node.id else { return try collect(report) }
        var body = ByteBuffer()
        report.write(to: &body)
        report.condition.write(to: &body)
        let timeout: Duration = max(node.electionTimeout, .seconds(1))
        return ClusterView(
            decoding: try await node.peers.call(.report, body, at: leader, timeout: timeout))
    }

    // MARK: The leader

    func answer(_ body: consuming ByteBuffer) throws -> ByteBuffer {
        guard var report = NodeReport(reading: &body) else { throw ShardMessages.malformed }
        let condition: NodeCondition? = NodeCondition(reading: &body)
        report.condition = condition ?? NodeCondition()
        return try collect(report).encoded(withConditions: condition != nil)
    }

    private func collect(_ report: NodeReport) throws -> ClusterView {
        guard let term = node.raft.leadingTerm, let members = node.raft.shards?.members else {
            throw EngineError(.unavailable, "this node is not the leader", reason: .noLeader)
        }
        let now = RaftInstant(nanoseconds: 0).advanced(by: node.runtime.now - began)
        return collector.withLock { collector in
            var reports: ReportCollector =
                collector.flatMap { $0.term == term ? $0.reports : nil }
                ?? ReportCollector(
                    after: node.directory.view, age: node.directory.viewAge ?? .zero,
                    electionTimeout: node.electionTimeout, now: now)
            defer { collector = (term, reports) }
            reports.receive(report, now: now)
            return reports.view(of: members, repairDelay: node.replicas.repairDelay, now: now)
        }
    }
}
