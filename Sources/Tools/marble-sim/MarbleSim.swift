internal import ArgumentParser
internal import MarbleSimulator

@main
struct MarbleSim: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "marble-sim",
        abstract: "Simulates clusters in virtual time and checks their invariants.",
        discussion: """
            A run is determined by its seed: the same seed and steps produce the same \
            events. A run that violates an invariant prints the invariant, the last \
            events and the command that reproduces it; the exit code is then 1.
            """)

    @Option(help: "The seed of the first run.")
    var seed: UInt64 = 1

    @Option(help: "The number of events in a run before all faults are healed.")
    var steps: Int = 2000

    @Option(help: "The number of runs, with consecutive seeds starting at --seed.")
    var seeds: Int = 1

    @Option(
        help:
            "Run further seeds for this many seconds, and also fail if a rare situation never occurred."
    )
    var duration: Int?

    @Option(help: "The number of nodes, 1 to \(SimulationConfiguration.nodeCountMax).")
    var nodes: Int = 5

    @Option(
        help:
            """
            A bug to inject: \(PlantedBug.allCases.map(\.rawValue).joined(separator: ", ")); with \
            --distributed: \(PlantedPlacementBug.allCases.map(\.rawValue).joined(separator: ", ")).
            """)
    var plant: String?

    @Flag(
        help:
            """
            Check only logs, states and client results, not the votes, commits and \
            acknowledgements that produce them.
            """
    )
    var outcomesOnly = false

    @Flag(help: "Include the database in every run instead of one run in eight.")
    var database = false

    @Flag(
        help:
            "Serve reads from a node's applied state without a read index; the run is expected to fail."
    )
    var stale = false

    @Flag(
        help:
            "Write large entries over slow links instead of injecting faults, in every run instead of one run in 16."
    )
    var load = false

    @Flag(help: "The same as --workload, which includes concurrent transactions.")
    var commits = false

    @Flag(
        help:
            "Run generated tables, writes, transactions and reads on a cluster, and compare them with a model; a run needs about 20000 steps."
    )
    var workload: Bool = false

    @Flag(
        help: "With --workload: write only one stream, and check the final results of its windows.")
    var windows: Bool = false

    @Flag(help: "With --workload: only define sources and sinks, and check where they run.")
    var connectors: Bool = false

    @Flag(help: "Simulate a cluster with partitioned tables; a run needs about 20000 steps.")
    var shards = false

    @Flag(
        help:
            "With --shards: place the shards on subsets of a cluster that grows and shrinks; a run needs about 30000 steps."
    )
    var distributed = false

    @Flag(
        help:
            "With --shards or --workload: also break links, disks and files, and then require progress while a minority stays broken."
    )
    var partialFailures: Bool = false

    @Option(
        parsing: .upToNextOption,
        help: ArgumentHelp(
            "With --shards: count messages and bytes per node in clusters of these sizes, without faults.",
            valueName: "nodes"))
    var traffic: [Int] = []

    @Option(help: "With --traffic: the rows of a batch.")
    var batchRows: Int?

    @Option(help: "With --traffic: the batches that each node takes per second.")
    var batchRate: Int?

    @Option(help: "The number of concurrent runs.")
    var jobs: Int = 2

    @Flag(help: "Print every event of every run.")
    var verbose = false

    func validate() throws {
        guard steps >= 0 else { throw ValidationError("--steps is \(steps); specify 0 or more") }
        guard seeds >= 1 else { throw ValidationError("--seeds is \(seeds); specify 1 or more") }
        guard (1...SimulationConfiguration.nodeCountMax).contains(nodes) else {
            throw ValidationError(
                "--nodes is \(nodes); specify 1 to \(SimulationConfiguration.nodeCountMax)")
        }
        guard duration ?? 1 >= 1 else {
            throw ValidationError("--duration is \(duration ?? 0); specify 1 or more")
        }
        guard !load || !commits && !shards && !database else {
            throw ValidationError("--load can't be combined with --commits, --shards or --database")
        }
        guard
            !workload && !commits
                || plant == nil && ![outcomesOnly, database, stale, load, shards].contains(true)
        else {
            throw ValidationError(
                "--workload and --commits accept only --seed, --seeds, --steps, --duration, --jobs, --verbose and --partial-failures"
            )
        }
        guard !partialFailures || shards || workload || commits else {
            throw ValidationError("--partial-failures requires --shards or --workload")
        }
        guard !windows && !connectors || workload && windows != connectors else {
            throw ValidationError(
                "--windows and --connectors require --workload, and exclude each other")
        }
        try validatePlacementOptions()
        guard !shards || !outcomesOnly && !database && !stale else {
            throw ValidationError(
                "--shards accepts only --seed, --seeds, --steps, --duration, --jobs, --verbose, --distributed, --partial-failures and --traffic"
            )
        }
        guard jobs >= 1 else { throw ValidationError("--jobs is \(jobs); specify 1 or more") }
    }

    private func validatePlacementOptions() throws {
        guard shards || !distributed && traffic.isEmpty else {
            throw ValidationError("--distributed and --traffic require --shards")
        }
        let bugs =
            distributed
            ? PlantedPlacementBug.allCases.map(\.rawValue)
            : shards ? [] : PlantedBug.allCases.map(\.rawValue)
        if let plant, !bugs.contains(plant) {
            throw ValidationError("this simulation has no bug named \(plant); see --help")
        }
        guard !traffic.isEmpty else {
            guard batchRows == nil, batchRate == nil else {
                throw ValidationError("--batch-rows and --batch-rate require --traffic")
            }
            return
        }
        guard !distributed, !partialFailures, !verbose, duration == nil, seeds == 1 else {
            throw ValidationError("--traffic accepts only --seed, --batch-rows and --batch-rate")
        }
        guard traffic.allSatisfy((1...TrafficSimulation.nodeCountMax).contains) else {
            throw ValidationError("--traffic accepts 1 to \(TrafficSimulation.nodeCountMax) nodes")
        }
        guard (1...100_000).contains(batchRows ?? 1), (1...10_000).contains(batchRate ?? 1) else {
            throw ValidationError(
                "specify 1 to 100000 for --batch-rows, and 1 to 10000 for --batch-rate")
        }
    }

    func run() async throws {
        guard !shards, !commits, !workload else { return try await runShards() }
        var batch = SimulationBatch(
            firstSeed: seed, seedCount: seeds, stepCount: steps, nodeCount: nodes,
            plantedBug: plant.flatMap(PlantedBug.init(rawValue:)), checksOutcomesOnly: outcomesOnly,
            jobCount: verbose ? 1 : jobs)
        batch.hasDatabase = database
        batch.readsStale = stale
        batch.isLoadOnly = load
        let isVerbose = verbose
        if let duration {
            batch.deadline = .now + .seconds(duration)
            batch.seedCount = .max
        }
        if batch.seedCount > 1 { SeedsAtTraps.install() }
        let result = await batch.run { configuration in
            SeedsAtTraps.begin(configuration.seed)
            defer { SeedsAtTraps.end(configuration.seed) }
            let onTraceLine: ((String) -> Void)? = isVerbose ? { print($0) } : nil
            return Simulation(configuration, onTraceLine: onTraceLine).run()
        }
        for report in result.failures { print(Self.text(of: report)) }
        print(Self.summary(of: result, first: seed))
        let unmet = RareSituation.allCases.filter { result.counts.rare[$0] == nil }
        if duration != nil, !unmet.isEmpty {
            print("never met: \(unmet.map(\.rawValue).joined(separator: "; "))")
            throw ExitCode(1)
        }
        if !result.failures.isEmpty { throw ExitCode(1) }
    }

    private func runShards() async throws {
        guard traffic.isEmpty else {
            let load = TrafficSimulation.Load(
                rowCount: batchRows ?? 5000, batchesPerSecond: batchRate ?? 4)
            return try TrafficRuns(nodeCounts: traffic, load: load, seed: seed).run()
        }
        let bug: PlantedPlacementBug? = plant.flatMap(PlantedPlacementBug.init(rawValue:))
        let runs = ShardRuns(
            kind: connectors
                ? .connectors
                : windows
                    ? .windows
                    : !shards ? .workload : distributed ? .distributed(bug) : .replicated,
            hasPartialFailures: partialFailures, firstSeed: seed, seedCount: seeds,
            stepCount: steps,
            deadline: duration.map { .now + .seconds($0) }, jobCount: jobs, isVerbose: verbose)
        guard await runs.run() else { throw ExitCode(1) }
    }

    private static func text(of report: SimulationReport) -> String {
        var lines = report.traceTail
        lines.append("")
        lines.append(
            "seed \(report.configuration.seed), step \(report.step): \(report.violation.map { "\($0)" } ?? "")"
        )
        lines.append("run again: \(report.configuration.commandLine)")
        return lines.joined(separator: "\n")
    }

    private static func summary(of result: SimulationBatch.Result, first: UInt64) -> String {
        let counts = result.counts
        let seconds = counts.virtualNanoseconds / 1_000_000_000
        let rare = RareSituation.allCases.map { "\(counts.rare[$0] ?? 0) × \($0.rawValue)" }
        return """
            \(result.runCount) runs from seed \(first): \(result.failures.count) failed, \
            trace hash \(String(result.traceHash, radix: 16))
            \(seconds) s of virtual time, \(counts.elections) elections, \(counts.crashes) crashes, \
            \(counts.partitions) partitions, \(counts.committedEntries) entries committed, \
            \(counts.acknowledgedProposals) acknowledged, \(counts.answeredReads) reads, \
            \(counts.snapshotsMade) snapshots made, \(counts.snapshotsInstalled) installed, \
            \(counts.fullDisks) disks full, \(counts.memberChanges) changes of the members
            \(rare.joined(separator: ", "))
            """
    }
}
