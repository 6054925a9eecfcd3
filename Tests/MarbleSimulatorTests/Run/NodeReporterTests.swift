import MarbleDB
import MarbleRaft
import MarbleReplication
import Testing

@testable import MarbleEngine
@testable import MarbleSimulator

@Suite struct NodeReporterTests {
    /// It draws five founders, and one replica per shard.
    private static let seed: UInt64 = 1521

    @Test func `an inventory from before a move doesn't report the target's copy as secured`() {
        nonisolated(unsafe) var claims: Result<[Bool?], EngineError>?
        let script = Script { cluster in
            // Without partitioned tables, every node of a distributed database has every shard.
            let table: SimulatedTables.Table = .keyed
            while cluster.world.leader?.tables?.database.isDistributed != true {
                _ = await cluster.nodes[0].perform { try await $0.catalog.apply(table.creation) }
                guard (try? await cluster.sleep(for: .seconds(1))) != nil else { return }
            }
            _ = await cluster.nodes[0].perform {
                try await $0.catalog.apply(.drop(table: table.rawValue))
            }
            try? await cluster.sleep(for: .seconds(2))
            guard let leader: ShardProcess = cluster.world.leader else { return }
            claims = await SimulatedCluster.Node(process: leader).perform {
                try await Self.claimsDuringMove(to: $0.node)
            }
        }
        let report = ShardSimulation(seed: Self.seed, workload: script, hasFaults: false)
            .run(stepCount: 0)
        #expect(report.violation == nil)
        #expect((try? claims?.get()) == [false, true], "\(String(describing: claims))")
    }

    /// Whether the shard is reported as secured, with inventories from before and after the move began.
    private static func claimsDuringMove(to node: NodeContext) async throws -> [Bool?] {
        let (reporter, host): (NodeReporter, any ShardHost) = try (
            NodeReporter(node), node.replicas.host
        )
        _ = try await reporter.takeInventory(host)
        let placements: [ShardPlacement] = node.directory.pool?.placements ?? []
        guard let shard = placements.firstIndex(where: { $0.isSettled && !$0.includes(node.id) })
        else { return [] }
        try await host.changePool { $0.placements?[shard].incoming = node.id }
        try await node.raft.readIndex()
        var claims: [Bool?] = []
        for _ in 0..<2 {
            try await reporter.report([:], host)
            claims.append(node.directory.view?.nodes[node.id]?.report?.secured[shard])
            _ = try await reporter.takeInventory(host)
        }
        return claims
    }
}
