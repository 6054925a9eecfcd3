import MarbleDB
import MarbleEnvironment
import MarbleRaft
import MarbleReplication
import Testing

@testable import MarbleEngine
@testable import MarbleSimulator

@Suite struct LogRepairTests {
    /// Repairs a segment that can't be evacuated, on a node whose peers are intact.
    private final class Repair: ClusterWorkload, RaftFilesHost, @unchecked Sendable {
        // Unchecked: a simulation has one thread.

        private let isTrimmedMeanwhile: Bool
        private var files: SimulatedRaftFiles!
        private var haveVerified: Bool = false
        private(set) var isAbandoned: Bool = false
        private(set) var isRepaired: Bool?

        init(isTrimmedMeanwhile: Bool) { self.isTrimmedMeanwhile = isTrimmedMeanwhile }

        func expressions(on runtime: any EngineRuntime) -> any ExpressionEvaluator {
            NoExpressions()
        }

        func run(on cluster: SimulatedCluster) async {
            let node: SimulatedCluster.Node = cluster.nodes[0]
            files = SimulatedRaftFiles(process: node.process)
            isRepaired = try? await node.perform { [self] engine in
                try await LogRepair(node: engine.node, host: self)
                    .repair(segment: 1, RaftError(.storage, "damaged"))
            }?.get()
        }

        var fileSystem: any FileSystem { files.fileSystem }
        var dataDirectory: String { files.dataDirectory }

        func logSegments() async throws -> [DurableRaftLog.Segment] {
            try await files.logSegments()
        }

        func evacuateLog(through number: UInt64) async throws -> Bool {
            guard isTrimmedMeanwhile, haveVerified else { throw RaftError(.storage, "damaged") }
            return true
        }

        func abandonLog(_ damage: RaftError) async { isAbandoned = true }

        func withGroup<Value: Sendable>(
            of shard: Int?,
            _ body: @escaping @Sendable (RaftDriver, SnapshotStore, RaftInstant) -> Value
        ) async throws -> Value {
            let value: Value = try await files.withGroup(of: shard, body)
            // The only Boolean result is whether the verified peers are a quorum.
            if value as? Bool == true { haveVerified = true }
            return value
        }
    }

    @Test(arguments: [false, true])
    func `a log is abandoned only if it is still damaged after the peers have verified theirs`(
        isTrimmedMeanwhile: Bool
    ) {
        let repair = Repair(isTrimmedMeanwhile: isTrimmedMeanwhile)
        let report = ShardSimulation(seed: 1, workload: repair, hasFaults: false).run(stepCount: 0)
        #expect(report.violation == nil)
        #expect(repair.isRepaired == isTrimmedMeanwhile)
        #expect(repair.isAbandoned == !isTrimmedMeanwhile)
    }
}
