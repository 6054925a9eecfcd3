import MarbleSimulator
import Testing

/// Clusters with broken links, bad disks and damaged files, of which a minority stays broken.
@Suite struct PartialFailureTests {
    /// These occur in few runs. `marble-sim --partial-failures --duration` requires them too.
    private static let rarest: Set<ShardSituation> = [.replacementSought, .restartedToRepair]

    @Test func `every fault occurs, and the cluster heals by itself`() {
        var unmet = Set(ShardSituation.ofPartialFailures).subtracting(Self.rarest)
        for seed: UInt64 in 1...60 where !unmet.isEmpty {
            let report = ShardSimulation(seed: seed, mode: .distributed(), hasPartialFailures: true)
                .run(stepCount: 15_000)
            #expect(
                report.violation == nil,
                "marble-sim --shards --distributed --partial-failures --seed \(seed) --steps 15000")
            unmet.subtract(report.situations.keys)
        }
        #expect(unmet == [])
    }

    @Test func `the workload matches the model although journals and indexes are damaged`() {
        var unmet = Set(ShardSituation.ofWorkloadFiles)
        for seed: UInt64 in 1...40 where !unmet.isEmpty {
            let report = WorkloadSimulation.run(
                seed: seed, stepCount: 15_000, hasPartialFailures: true)
            #expect(
                report.violation == nil,
                "marble-sim --workload --partial-failures --seed \(seed) --steps 15000")
            unmet.subtract(report.situations.keys)
        }
        #expect(unmet == [])
    }

    @Test func `a run is determined by its seed`() {
        let hashes = (0..<2).map { _ in
            ShardSimulation(seed: 1, hasPartialFailures: true).run(stepCount: 5000).traceHash
        }
        #expect(hashes[0] == hashes[1])
    }
}
