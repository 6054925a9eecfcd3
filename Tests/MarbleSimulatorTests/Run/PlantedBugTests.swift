import MarbleSimulator
import Testing

/// What each planted bug is found by, and within how many runs.
@Suite struct PlantedBugTests {
    @Test(arguments: PlantedBug.allCases)
    func `a planted bug is found for what it is`(bug: PlantedBug) async throws {
        // It takes a cut between the old and the new voters just while they change: about one run in 250.
        // After a change to Raft's messages, `marble-sim --plant changes-voters-at-once` finds other seeds.
        let firstSeed: UInt64 = bug == .changesVotersAtOnce ? 341 : 1
        var batch = SimulationBatch(
            firstSeed: firstSeed, seedCount: 40, stepCount: 2000, plantedBug: bug)
        batch.failureCountMax = 2
        let result = await batch.run()
        let expected: [InvariantViolation.Invariant] =
            switch bug {
            case .votesTwice: [.oneVoteATerm, .oneLeaderATerm]
            case .acknowledgesBeforeSync: [.termNeverGoesBack, .acknowledgedIsDurable]
            case .commitsOlderTermByCount: [.commitOfOwnTerm]
            case .changesVotersAtOnce: [.oneLeaderATerm, .stateMachineSafety, .leaderCompleteness]
            case .readsWithoutQuorum: [.linearizableReads, .linearizableHistory]
            case .singleLane: [.loadIsHarmless]
            }
        let failure = try #require(
            result.failures.first { failure in
                failure.violation.map { expected.contains($0.invariant) } ?? false
            })
        #expect(!failure.traceTail.isEmpty)
        #expect(failure.configuration.commandLine.contains("--plant \(bug.rawValue)"))
    }

    @Test func `a failing seed fails again in the same step and in the same way`() async throws {
        let batch = SimulationBatch(
            seedCount: 40, stepCount: 2000, plantedBug: .votesTwice)
        let failure = try #require(await batch.run().failures.first)
        let again = Simulation(failure.configuration).run()
        #expect(again.step == failure.step)
        #expect(again.traceHash == failure.traceHash)
        #expect(again.violation?.description == failure.violation?.description)
    }

    @Test func `votes lost in a crash are found by what they lead to`() async throws {
        let result = await SimulationBatch(
            seedCount: 60, stepCount: 2000, plantedBug: .acknowledgesBeforeSync,
            checksOutcomesOnly: true
        ).run()
        #expect(!result.failures.isEmpty)
    }
}
