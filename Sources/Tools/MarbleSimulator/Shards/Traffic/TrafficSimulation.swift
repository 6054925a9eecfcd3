internal import MarbleDB
internal import MarbleEngine
internal import MarbleEnvironment
internal import MarbleRaft
internal import MarbleReplication

/// Measures the traffic between the nodes of a balanced cluster without faults, in which every node takes the same load.
package final class TrafficSimulation {
    /// One stream of upserts with random keys on each node.
    package struct Load: Sendable {
        package var rowCount: Int
        package var batchesPerSecond: Int

        package init(rowCount: Int, batchesPerSecond: Int) {
            self.rowCount = rowCount
            self.batchesPerSecond = batchesPerSecond
        }
    }

    /// The counts are per second of virtual time.
    package struct Report: Sendable {
        package var shardCount: Int
        package var batchCount: Int
        package var mean: TrafficMeter.Count
        /// The most messages, and the most bytes, of any node.
        package var busiest: TrafficMeter.Count
        package var rootLeader: TrafficMeter.Count
        /// The part of the root leader's traffic that is the root's.
        package var root: TrafficMeter.Count
        /// The part that is reports and views.
        package var reports: TrafficMeter.Count
    }

    package static let nodeCountMax = 32
    /// Long enough to include a release entry.
    private static let measuredSeconds = 3

    private let world: ShardWorld
    private let load: Load
    private var acknowledgedCount = 0

    package init(nodeCount: Int, load: Load, seed: UInt64) {
        world = ShardWorld(seed: seed, onTraceLine: nil) {
            ShardProfile(steady: nodeCount, random: &$0)
        }
        self.load = load
    }

    /// To be called once.
    package func run() throws(InvariantViolation) -> Report {
        defer { world.end() }
        world.isHealed = true
        world.checker.isEnabled = false
        world.network.becomeReliable()
        world.startFounders()
        let administrator = ShardOperator(world: world)
        administrator.wantedChangeCount = 0
        administrator.run()
        while !isReady {
            guard world.now < .seconds(60) else {
                throw InvariantViolation(
                    invariant: .progress, detail: "the cluster doesn't become balanced")
            }
            try advance(by: .milliseconds(500))
        }
        for process in world.processes { startStream(on: process) }
        try advance(by: .milliseconds(500))
        (world.traffic, acknowledgedCount) = (TrafficMeter(), 0)
        try advance(by: .seconds(UInt64(Self.measuredSeconds)))
        return report(world.traffic ?? TrafficMeter())
    }

    private var isReady: Bool {
        guard
            world.processes.allSatisfy({ $0.tables?.has(.keyed) == true && $0.view != nil })
        else { return false }
        guard world.processes[0].pool?.placements == nil else {
            return PlacementGoals(world: world).isBalanced
        }
        return world.processes[0].shards.allSatisfy { $0.driver.core.leader != nil }
    }

    private func advance(by time: VirtualNanoseconds) throws(InvariantViolation) {
        let end = world.now + time
        while world.now < end, world.violation == nil { world.runNextEvent() }
        if let violation = world.violation { throw violation }
    }

    private func startStream(on process: ShardProcess) {
        let stream = SimulatedStream(SimulatedTables.Table.keyed.streamRequest, on: process) {
            [unowned self] _ in
            acknowledgedCount += 1
        } onEnd: { [world] error, _ in
            world.fail(.loadIsHarmless, "a stream ends: \(error?.message ?? "without an error")")
        }
        world.within(interval) { self.send(to: stream) }
    }

    private var interval: VirtualNanoseconds { .seconds(1) / UInt64(load.batchesPerSecond) }

    private func send(to stream: SimulatedStream) {
        let keys = (0..<load.rowCount).map { _ in Int64(truncatingIfNeeded: world.random.next()) }
        stream.write([SimulatedBatch(value: 1, keys: keys).message])
        world.after(interval) { self.send(to: stream) }
    }

    private func report(_ meter: TrafficMeter) -> Report {
        func rate(_ count: TrafficMeter.Count, of nodeCount: Int = 1) -> TrafficMeter.Count {
            let divisor = nodeCount * Self.measuredSeconds
            return .init(
                messageCount: count.messageCount / divisor, byteCount: count.byteCount / divisor)
        }
        let totals = world.processes.map { meter.total(of: $0.id) }
        let leader = world.processes.first(where: \.isEstablishedLeader) ?? world.processes[0]
        return Report(
            shardCount: leader.shards.count, batchCount: acknowledgedCount / Self.measuredSeconds,
            mean: rate(totals.reduce(.init(), +), of: totals.count),
            busiest: rate(
                .init(
                    messageCount: totals.map(\.messageCount).max() ?? 0,
                    byteCount: totals.map(\.byteCount).max() ?? 0)),
            rootLeader: rate(meter.total(of: leader.id)),
            root: rate(meter.total(of: leader.id, [.root])),
            reports: rate(meter.total(of: leader.id, [.reports])))
    }
}
