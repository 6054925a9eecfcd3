import MarbleSimulator
import TestTier
import Testing

@Suite struct SimulationTests {
    @Test func `the same seed gives the same run`() {
        let configuration = SimulationConfiguration(seed: 7, stepCount: 1500)
        let first = Simulation(configuration).run()
        let second = Simulation(configuration).run()
        #expect(first.hasPassed)
        #expect(first.traceHash == second.traceHash)
        #expect(first.step == second.step)
    }

    @Test func `another seed gives another run`() {
        let first = Simulation(SimulationConfiguration(seed: 8, stepCount: 500)).run()
        let second = Simulation(SimulationConfiguration(seed: 9, stepCount: 500)).run()
        #expect(first.traceHash != second.traceHash)
    }

    @Test func `a cluster of any size keeps its promises`() async {
        for nodeCount in [1, 2, 3, 4, 7] {
            let batch = SimulationBatch(
                firstSeed: 1000, seedCount: 4, stepCount: 800, nodeCount: nodeCount)
            let result = await batch.run()
            #expect(result.failures.map(\.line) == [])
            #expect(result.counts.acknowledgedProposals > 0)
        }
    }

    @Test func `runs have in them what they are made for`() async {
        let result = await SimulationBatch(seedCount: 60, stepCount: 1500).run()
        #expect(result.failures.map(\.line) == [])
        #expect(result.runCount == 60)
        let counts = result.counts
        #expect(counts.elections > 30)
        #expect(counts.crashes > 30)
        #expect(counts.partitions > 30)
        #expect(counts.acknowledgedProposals > 300)
        #expect(counts.answeredReads > 100)
        #expect(counts.snapshotsMade > 10)
        #expect(counts.snapshotsInstalled > 0)
        #expect(counts.fullDisks > 0)
        #expect(counts.rare[.messageRefused] != nil)
        #expect(counts.rare[.startFromCheckpoint] != nil)
    }

    @Test(arguments: [3, 5])
    func `large entries on slow links disrupt nothing`(nodeCount: Int) async {
        var batch = SimulationBatch(seedCount: 10, stepCount: 2000, nodeCount: nodeCount)
        batch.isLoadOnly = true
        let result = await batch.run()
        #expect(result.failures.map(\.line) == [])
        let expected: [RareSituation] = [
            .heartbeatOvertakes, .entryOutlastsTimeout, .pathFailover, .pathHealed,
        ]
        #expect(expected.filter { result.counts.rare[$0] == nil } == [])
    }

    @Test func `databases hold what their models say, whatever fails`() async {
        var batch = SimulationBatch(seedCount: tiered(quick: 12, slow: 24), stepCount: 1500)
        batch.hasDatabase = true
        let result = await batch.run()
        #expect(result.failures.map(\.line) == [])
        #expect(result.counts.snapshotsInstalled > 0)
        let again = await batch.run()
        #expect(again.traceHash == result.traceHash)
    }

    @Test func `clients that are answered from the past find out`() async throws {
        var batch = SimulationBatch(seedCount: 20, stepCount: 1500)
        batch.readsStale = true
        let failure = try #require(await batch.run().failures.first)
        #expect(failure.violation?.invariant == .linearizableHistory)
        #expect(failure.configuration.commandLine.hasSuffix("--stale"))
    }

    @Test func `the trace says each event in order of time`() {
        var lines: [String] = []
        let configuration = SimulationConfiguration(seed: 3, stepCount: 200)
        _ = Simulation(configuration) { lines.append($0) }.run()
        let events = lines.filter { !$0.contains("    * ") }
        let steps = events.compactMap {
            $0.dropFirst().split(separator: " ").first.flatMap { Int($0) }
        }
        #expect(events.count >= 200)
        #expect(steps == Array(1...events.count))
    }
}

extension SimulationReport {
    /// What a person needs to look into a failure.
    var line: String { "\(configuration.commandLine): \(violation.map { "\($0)" } ?? "passed")" }
}
