internal import MarbleSimulator

/// Runs the simulation of partitioned tables for consecutive seeds, and prints the results.
struct ShardRuns {
    var firstSeed: UInt64
    var seedCount: Int
    var stepCount: Int
    /// If set, seeds are run until then, and every situation must occur.
    var deadline: ContinuousClock.Instant?
    var isVerbose: Bool
    var isDistributed: Bool
    var plantedBug: PlantedPlacementBug?

    private var options: String {
        "--shards" + (isDistributed ? " --distributed" : "")
            + (plantedBug.map { " --plant \($0.rawValue)" } ?? "")
    }

    /// Stops at the first violation. Returns whether all runs have passed.
    func run() -> Bool {
        var situations: [ShardSituation: Int] = [:]
        var traceHash: UInt64 = 0
        var runCount = 0
        if seedCount > 1 || deadline != nil { SeedsAtTraps.install() }
        while deadline.map({ .now < $0 }) ?? (runCount < seedCount) {
            let seed = firstSeed &+ UInt64(runCount)
            SeedsAtTraps.begin(seed)
            let report = ShardSimulation(
                seed: seed,
                mode: isDistributed ? .distributed(plantedBug: plantedBug) : .replicated,
                onTraceLine: isVerbose ? { print($0) } : nil
            )
            .run(stepCount: stepCount)
            SeedsAtTraps.end(seed)
            if let violation = report.violation {
                if !isVerbose { print(report.traceTail.joined(separator: "\n")) }
                print("\nseed \(seed), step \(report.step): \(violation)")
                print("run again: marble-sim \(options) --seed \(seed) --steps \(stepCount)")
                return false
            }
            situations.merge(report.situations, uniquingKeysWith: +)
            traceHash ^= report.traceHash
            runCount += 1
        }
        print("\(runCount) runs from seed \(firstSeed), trace hash \(String(traceHash, radix: 16))")
        let required = isDistributed ? ShardSituation.ofPlacement : ShardSituation.ofReplication
        print(
            (isDistributed ? ShardSituation.allCases : required).map {
                "\(situations[$0] ?? 0) × \($0.rawValue)"
            }
            .joined(separator: ", "))
        let unmet = required.filter { situations[$0] == nil }
        guard deadline != nil, !unmet.isEmpty else { return true }
        print("never met: \(unmet.map(\.rawValue).joined(separator: "; "))")
        return false
    }
}
