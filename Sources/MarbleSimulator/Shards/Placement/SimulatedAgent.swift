internal import MarbleDB
internal import MarbleEnvironment
internal import MarbleRaft
internal import MarbleReplication
internal import NIOCore

/// A node's regular work for placed shards, as the server's `ShardAgent` does it. The jobs run independently of each other.
final class SimulatedAgent {
    private(set) var view: ClusterView?
    let keeper: SimulatedKeeper
    private unowned let process: ShardProcess
    private var viewTime: VirtualNanoseconds = 0
    private var collector: (term: RaftTerm, reports: ReportCollector)?
    /// The latest inventory, and the index that a restart would have reached again by then.
    private var latest: (index: RaftIndex, inventory: LocalShards.Inventory)?
    private var isReporting = false
    /// By shard, the node to try since a call has failed.
    private var routes: [Int: RaftNodeID] = [:]
    private let settings: PlacementProfile
    private var world: ShardWorld { process.world }

    init(_ process: ShardProcess, settings: PlacementProfile) {
        (self.process, self.settings) = (process, settings)
        keeper = SimulatedKeeper(process, settings: settings)
    }

    func begin() {
        let (balancer, upkeep) = (SimulatedBalancer(process), SimulatedUpkeep(process))
        repeating { [self] in keep() }
        repeating { [self] in report() }
        repeating { balancer.step() }
        repeating { upkeep.run() }
    }

    private func repeating(_ job: @escaping () -> Void) {
        let isMoving = process.pool?.placements?.contains { !$0.isSettled } == true
        let interval = ReportCollector.interval(electionTimeout: world.profile.electionTimeout)
        let delay = VirtualNanoseconds(interval / .nanoseconds(1)) / (isMoving ? 3 : 1)
        world.after(delay + world.random.next(below: delay / 10), in: process) { [self] in
            if process.coordinator != nil { job() }
            repeating(job)
        }
    }

    private func keep() {
        let root = process.root.driver as RaftDriver
        let inventory = process.tables?.database.localShards.inventory ?? Self.witnessInventory
        latest = (min(root.appliedIndex, root.core.persistedIndex), inventory)
        keeper.keep(inventory)
    }

    private static let witnessInventory = Database().localShards.inventory

    // MARK: Reports

    private func report() {
        guard !isReporting, let report = currentReport, let leader = process.root.driver.core.leader
        else { return }
        var request = ByteBuffer()
        report.write(to: &request)
        isReporting = true
        let sender = process.id
        world.traffic?.count(.reports, from: sender, to: leader, byteCount: request.readableBytes)
        RemoteCall<ByteBuffer>.make(from: process, to: leader, timeout: .seconds(1)) {
            server, reply in
            let answer = NodeReport(reading: &request).flatMap { server.agent?.collect($0) }?
                .encoded
            server.world.traffic?.count(
                .reports, from: leader, to: sender, byteCount: answer?.readableBytes ?? 0)
            reply(answer)
        } completion: { [self] answer in
            isReporting = false
            guard let view = answer.flatMap(ClusterView.init(decoding:)) else { return }
            (self.view, viewTime) = (view, world.now)
            process.root.input { process.coordinator?.observe(view, now: $1) }
        }
    }

    private var currentReport: NodeReport? {
        guard let (index, inventory) = latest, let pool = process.pool else { return nil }
        var report = NodeReport(nodeID: process.id)
        (report.zone, report.replicaCount) = (settings.zone(of: process.id), settings.replicaCount)
        (report.appliedIndex, report.shardCount) = (index, inventory.layout?.shardCount ?? 0)
        let own = pool.shards(of: process.id)
        if inventory.layout != nil {
            report.held = inventory.hasTables ? inventory.held : inventory.held.intersection(own)
        } else if process.tables != nil, pool.placements == nil {
            report.held = own
        }
        report.secured = report.held.subtracting(inventory.unsecured).subtracting(inventory.fetched)
        report.shards = process.coordinator?.duties.reports ?? []
        let running = ShardSet(shards: report.shards.map(\.shard))
        report.shards += inventory.present.subtracting(running).shards.map(NodeReport.Shard.init)
        for (position, shard) in report.shards.map(\.shard).enumerated() {
            let size = inventory.sizes.dropFirst(shard).first ?? (0, 0)
            report.shards[position].rowCount = UInt64(size.rowCount)
            report.shards[position].byteCount = UInt64(size.byteCount)
            report.shards[position].staleIndex = inventory.staleIndexes[shard] ?? 0
        }
        return report
    }

    /// Nil unless this node leads the root.
    private func collect(_ report: NodeReport) -> ClusterView? {
        let root = process.root.driver as RaftDriver
        guard root.core.role == .leader else { return nil }
        var reports =
            collector.flatMap { $0.term == root.core.term ? $0.reports : nil }
            ?? ReportCollector(
                after: view, age: .nanoseconds(world.now - viewTime),
                electionTimeout: world.profile.electionTimeout, now: process.now)
        defer { collector = (root.core.term, reports) }
        reports.receive(report, now: process.now)
        return reports.view(of: root.members, now: process.now)
    }

    // MARK: Routes

    /// The node to send a placed shard's pieces to.
    func target(for shard: Int, _ placement: ShardPlacement) -> RaftNodeID {
        let known =
            placement.replicas.contains(process.id)
            ? process.replica(of: shard)?.driver.core.leader : nil
        return known ?? routes[shard] ?? placement.leader
    }

    func noteFailure(for shard: Int) {
        routes[shard] = process.placement(of: shard).map { world.random.pick($0.replicas) }
    }
}
