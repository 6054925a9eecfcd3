/// What a run is made from: the same values always give the same run.
package struct SimulationConfiguration: Sendable {
    package static let nodeCountMax = 9

    package var seed: UInt64
    /// Events until everything heals.
    package var stepCount: Int
    package var nodeCount: Int
    package var plantedBug: PlantedBug?
    /// Leaves out the checks of Raft's inner rules, so that a run in which one is broken goes on until
    /// clients or state machines see a wrong outcome.
    package var checksOutcomesOnly: Bool
    /// Whether the nodes have the database of production in any case; else they do in one of eight runs.
    package var hasDatabase: Bool
    /// Answers reads from whatever the asked node has applied, so that clients see the past.
    package var readsStale: Bool
    /// Whether the run has large entries on slow links instead of faults in any case; else one of 16 runs does.
    package var isLoadOnly: Bool = false

    package init(
        seed: UInt64, stepCount: Int, nodeCount: Int = 5, plantedBug: PlantedBug? = nil,
        checksOutcomesOnly: Bool = false, hasDatabase: Bool = false,
        readsStale: Bool = false
    ) {
        self.seed = seed
        self.stepCount = max(stepCount, 0)
        self.nodeCount = min(max(nodeCount, 1), Self.nodeCountMax)
        self.plantedBug = plantedBug
        self.checksOutcomesOnly = checksOutcomesOnly
        self.hasDatabase = hasDatabase
        self.readsStale = readsStale
    }

    /// The command line that gives this run again.
    package var commandLine: String {
        var line = "marble-sim --seed \(seed) --steps \(stepCount)"
        if nodeCount != 5 { line += " --nodes \(nodeCount)" }
        if let plantedBug { line += " --plant \(plantedBug.rawValue)" }
        if checksOutcomesOnly { line += " --outcomes-only" }
        if hasDatabase { line += " --database" }
        if readsStale { line += " --stale" }
        if isLoadOnly { line += " --load" }
        return line
    }
}
