import MarbleDB
import MarbleEngine
import MarbleEnvironment
import MarbleRaft
import MarbleReplication
import Testing

@testable import MarbleSimulator

/// The tasks of simulated nodes and clients.
@Suite struct SimulatedClusterTests {
    private func violation(of body: @escaping @Sendable (SimulatedCluster) async -> Void)
        -> InvariantViolation?
    {
        ShardSimulation(seed: 1, workload: Script(body), hasFaults: false).run(stepCount: 0)
            .violation
    }

    @Test func `a crash leaves the outcome of a request unknown, and hides the rest of its task`() {
        let violation: InvariantViolation? = violation { cluster in
            let node: SimulatedCluster.Node = cluster.nodes[0]
            cluster.world.after(.seconds(1)) { node.process.machine.crash() }
            let result = await node.perform { engine in
                try? await engine.node.runtime.sleep(for: .seconds(3600))
                cluster.fail("the task continues")
            }
            cluster.fail(result == nil ? "unknown" : "answered")
        }
        #expect(violation?.detail == "unknown")
    }

    @Test func `a task that ignores cancellation is reported`() {
        let violation: InvariantViolation? = violation { cluster in
            cluster.spawn { while true { try? await cluster.sleep(for: .seconds(1)) } }
        }
        #expect(violation?.invariant == .tasksEnd)
    }

    @Test func `disk_full contradicts the model until a disk has been full`() {
        nonisolated(unsafe) var mismatches: [[String?]] = []
        let script = Script { cluster in
            while cluster.nodes.isEmpty, (try? await cluster.sleep(for: .milliseconds(1))) != nil {}
            let node: SimulatedCluster.Node = cluster.nodes[0]
            for state: DiskState in [.hung, .full, .healthy] {
                node.process.machine.diskState = state
                let context = WorkloadContext(cluster)
                context.observe(
                    EngineError(.resourceExhausted, "no space", reason: .diskFull), of: "a write",
                    since: context.start(on: node), reasons: { _ in [] })
                mismatches.append(context.history.observations.map { $0.mismatch(ModelCatalog()) })
            }
            cluster.fail("this skips the liveness check")
        }
        _ = ShardSimulation(seed: 1, workload: script, hasFaults: false, hasPartialFailures: true)
            .run(stepCount: 0)
        #expect(mismatches == [["expected success"], [], []])
    }

    @Test func `a root snapshot that a fault has removed still covers its entries`() {
        nonisolated(unsafe) var covered: [RaftIndex] = []
        let violation: InvariantViolation? = violation { cluster in
            let node: SimulatedCluster.Node = cluster.nodes[0]
            let process: ShardProcess = node.process
            _ = await node.perform {
                _ = try await $0.catalog.apply(SimulatedTables.Table.keyed.creation)
                try await RootSnapshots(SimulatedPlacement(process)).make(forgettingMissesOf: [])
            }
            covered.append(cluster.world.checker.coveredIndex(of: process))
            guard let damage = try? FileDamage(to: .rootSnapshot, of: process) else { return }
            process.machine.damage = damage
            try? process.machine.disk.remove(damage.path)
            covered.append(cluster.world.checker.coveredIndex(of: process))
        }
        #expect(violation == nil)
        #expect(covered.count == 2 && covered[0] > 0 && covered[1] == covered[0])
    }

    @Test func `a finished run releases its nodes`() {
        nonisolated(unsafe) weak var world: ShardWorld?
        let violation: InvariantViolation? = violation { cluster in
            world = cluster.world
            _ = await cluster.nodes[0].perform {
                try await $0.catalog.apply(SimulatedTables.Table.keyed.creation)
            }
            try? await cluster.sleep(for: .seconds(1))
        }
        #expect(violation == nil)
        #expect(world == nil)
    }
}
