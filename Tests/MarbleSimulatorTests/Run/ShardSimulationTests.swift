import MarbleSimulator
import Testing

/// Clusters with partitioned tables under faults.
@Suite struct ShardSimulationTests {
    /// These occur in few runs. `marble-sim --shards --duration` requires them too.
    private static let rarest: Set<ShardSituation> = [.linkOtherTerm, .coveredByOwnSnapshot]

    @Test func `the invariants hold in runs that reach the rare situations`() {
        var unmet = Set(ShardSituation.ofReplication).subtracting(Self.rarest)
        // A change of the protocol changes every run, so further seeds are tried until all situations have occurred.
        for seed: UInt64 in 1...60 where seed <= 8 || !unmet.isEmpty {
            let report = ShardSimulation(seed: seed).run(stepCount: 15_000)
            #expect(report.violation == nil, "marble-sim --shards --seed \(seed) --steps 15000")
            unmet.subtract(report.situations.keys)
        }
        #expect(unmet == [])
    }

    @Test func `a run is determined by its seed`() {
        let hashes = [3, 3, 4].map { ShardSimulation(seed: $0).run(stepCount: 3000).traceHash }
        #expect(hashes[0] == hashes[1])
        #expect(hashes[0] != hashes[2])
    }
}
