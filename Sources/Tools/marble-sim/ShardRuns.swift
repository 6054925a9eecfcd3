internal import MarbleSimulator

/// Runs a simulation of whole nodes for consecutive seeds, and prints the results.
struct ShardRuns {
    enum Kind {
        case replicated
        case distributed(PlantedPlacementBug?)
        case workload, windows, connectors
    }

    var kind: Kind
    var hasPartialFailures: Bool
    var firstSeed: UInt64
    var seedCount: Int
    var stepCount: Int
    /// If set, seeds are run until then, and every required situation must occur.
    var deadline: ContinuousClock.Instant?
    var jobCount: Int
    var isVerbose: Bool

    private typealias Run = (seed: UInt64, report: ShardSimulation.Report)

    private var options: String {
        switch kind {
        case .replicated: "--shards"
        case .distributed(let bug):
            "--shards --distributed" + (bug.map { " --plant \($0.rawValue)" } ?? "")
        case .workload: "--workload"
        case .windows: "--workload --windows"
        case .connectors: "--workload --connectors"
        }
    }

    private var required: [ShardSituation] {
        switch kind {
        case .replicated where hasPartialFailures: [.damageRepaired, .voteRegained, .cutOffForGood]
        case .distributed where hasPartialFailures: ShardSituation.ofPartialFailures
        case .workload where hasPartialFailures:
            ShardSituation.ofPartialFailures + ShardSituation.ofWorkloadFiles
        case .replicated: ShardSituation.ofReplication
        case .distributed: ShardSituation.ofPlacement
        case .workload: ShardSituation.ofWorkload
        case .windows, .connectors: []
        }
    }

    /// Stops at the first violation. Returns whether all runs have passed.
    func run() async -> Bool {
        var situations: [ShardSituation: Int] = [:]
        var counts: [String: Int] = [:]
        var traceHash: UInt64 = 0
        var runCount: Int = 0
        var failure: Run?
        if seedCount > 1 || deadline != nil { SeedsAtTraps.install() }
        await withTaskGroup(of: Run.self) { group in
            func begin() {
                guard failure == nil, deadline.map({ .now < $0 }) ?? (runCount < seedCount) else {
                    return
                }
                let seed: UInt64 = firstSeed &+ UInt64(runCount)
                runCount += 1
                group.addTask { (seed, simulate(seed)) }
            }
            for _ in 0..<(isVerbose ? 1 : jobCount) { begin() }
            for await (seed, report) in group {
                if report.violation != nil, seed <= failure?.seed ?? .max {
                    failure = (seed, report)
                }
                situations.merge(report.situations, uniquingKeysWith: +)
                counts.merge(report.counts, uniquingKeysWith: +)
                traceHash ^= report.traceHash
                begin()
            }
        }
        if let (seed, report) = failure, let violation = report.violation {
            print(report.traceTail.joined(separator: "\n"))
            print("\nseed \(seed), step \(report.step): \(violation)")
            let options: String = options + (hasPartialFailures ? " --partial-failures" : "")
            print("run again: marble-sim \(options) --seed \(seed) --steps \(stepCount)")
            return false
        }
        print("\(runCount) runs from seed \(firstSeed), trace hash \(String(traceHash, radix: 16))")
        let shown: [ShardSituation] = ShardSituation.allCases.filter {
            situations[$0] != nil || required.contains($0)
        }
        print(shown.map { "\(situations[$0] ?? 0) × \($0.rawValue)" }.joined(separator: ", "))
        if !counts.isEmpty {
            print(counts.sorted(by: <).map { "\($1) × \($0)" }.joined(separator: ", "))
        }
        let unmet: [ShardSituation] = required.filter { situations[$0] == nil }
        guard deadline != nil, !unmet.isEmpty else { return true }
        print("never met: \(unmet.map(\.rawValue).joined(separator: "; "))")
        return false
    }

    private func simulate(_ seed: UInt64) -> ShardSimulation.Report {
        SeedsAtTraps.begin(seed)
        defer { SeedsAtTraps.end(seed) }
        let onTraceLine: ((String) -> Void)? = isVerbose ? { print($0) } : nil
        let mode: ShardSimulation.Mode
        switch kind {
        case .replicated: mode = .replicated
        case .distributed(let bug): mode = .distributed(plantedBug: bug)
        case .windows:
            return WindowSimulation.run(
                seed: seed, stepCount: stepCount, hasPartialFailures: hasPartialFailures,
                onTraceLine: onTraceLine)
        case .connectors:
            return ConnectorSimulation.run(
                seed: seed, stepCount: stepCount, hasPartialFailures: hasPartialFailures,
                onTraceLine: onTraceLine)
        case .workload:
            return WorkloadSimulation.run(
                seed: seed, stepCount: stepCount, hasPartialFailures: hasPartialFailures,
                onTraceLine: onTraceLine)
        }
        return ShardSimulation(
            seed: seed, mode: mode, hasPartialFailures: hasPartialFailures, onTraceLine: onTraceLine
        ).run(
            stepCount: stepCount)
    }
}
