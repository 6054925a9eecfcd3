import MarbleDB
import MarbleEngine
import Testing

@testable import MarbleSimulator

/// The tasks of simulated nodes and clients.
@Suite struct SimulatedClusterTests {
    private final class Script: ClusterWorkload {
        let body: @Sendable (SimulatedCluster) async -> Void

        init(_ body: @escaping @Sendable (SimulatedCluster) async -> Void) { self.body = body }

        func expressions(on runtime: any EngineRuntime) -> any ExpressionEngine { NoExpressions() }
        func run(on cluster: SimulatedCluster) async { await body(cluster) }
    }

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
