import MarbleDB
import MarbleEngine

@testable import MarbleSimulator

/// A workload that consists of one client task.
final class Script: ClusterWorkload {
    let body: @Sendable (SimulatedCluster) async -> Void

    init(_ body: @escaping @Sendable (SimulatedCluster) async -> Void) { self.body = body }

    func expressions(on runtime: any EngineRuntime) -> any ExpressionEvaluator { NoExpressions() }
    func run(on cluster: SimulatedCluster) async { await body(cluster) }
}
