import MarbleSimulator
import TestTier
import Testing

/// Clusters with partitioned tables under faults.
@Suite struct ShardSimulationTests {
    /// These occur in few runs. `marble-sim --shards --duration` requires them too.
    private static let rarest: Set<ShardSituation> = [.linkOtherTerm, .coveredByOwnSnapshot]

    @Test func `the invariants hold in runs that reach the rare situations`() {
        var unmet = Set(ShardSituation.ofReplication).subtracting(Self.rarest)
        // A change of the protocol changes every run, so further seeds are tried until all situations have occurred.
        for seed: UInt64 in 1...60 where seed <= tiered(quick: 2, slow: 8) || !unmet.isEmpty {
            let report = ShardSimulation(seed: seed).run(stepCount: 15_000)
            #expect(report.violation == nil, "marble-sim --shards --seed \(seed) --steps 15000")
            unmet.subtract(report.situations.keys)
        }
        #expect(unmet == [])
    }

    @Test func `the invariants hold while shards move and split`() {
        var unmet: Set<ShardSituation> = [
            .replicaMoved, .shardsSplit, .verdictLogged, .copyFetched, .copyStale, .copyDropped,
        ]
        for seed: UInt64 in 1...20 where seed <= 2 || !unmet.isEmpty {
            let report = ShardSimulation(seed: seed, mode: .distributed()).run(stepCount: 15_000)
            #expect(
                report.violation == nil,
                "marble-sim --shards --distributed --seed \(seed) --steps 15000")
            unmet.subtract(report.situations.keys)
        }
        #expect(unmet == [])
    }

    @Test func `a copy that is reported as secured without a snapshot is found`() {
        let violations = (1...40).lazy.compactMap { (seed: UInt64) in
            ShardSimulation(seed: seed, mode: .distributed(plantedBug: .securesWithoutSnapshot))
                .run(stepCount: 15_000).violation
        }
        #expect(violations.first { _ in true }?.invariant == .securedCopiesStay)
    }

    @Test func `a node's traffic stays about the same when the cluster doubles`() throws {
        let load = TrafficSimulation.Load(rowCount: 2000, batchesPerSecond: 2)
        let small = try TrafficSimulation(nodeCount: 3, load: load, seed: 1).run()
        let large = try TrafficSimulation(nodeCount: 6, load: load, seed: 1).run()
        #expect(small.batchCount >= 5 && large.batchCount >= 11)
        // Each batch has 32,000 bytes, and reaches two other replicas.
        #expect(small.mean.byteCount > 2 * 4 * 32_000)
        #expect(large.mean.byteCount < small.mean.byteCount * 5 / 4)
        #expect(large.root.byteCount > 2 * small.root.byteCount)
    }

    @Test func `concurrent runs of a seed are identical`() async {
        @Sendable func hash() -> UInt64 {
            ShardSimulation(seed: 4, mode: .distributed()).run(stepCount: 3000).traceHash
        }
        async let first: UInt64 = hash()
        let second: UInt64 = hash()
        #expect(await first == second)
    }

    @Test func `a run is determined by its seed`() {
        let hashes = [3, 3, 4].map { ShardSimulation(seed: $0).run(stepCount: 3000).traceHash }
        #expect(hashes[0] == hashes[1])
        #expect(hashes[0] != hashes[2])
    }
}
