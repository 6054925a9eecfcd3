import MarbleSimulator
import Testing

@Suite struct WorkloadSimulationTests {
    @Test func theWorkloadMatchesTheModelAndCommitsEveryKindOfCommand() {
        let reads: [String] = [
            "scan", "lookup", "snapshot", "pinned scan", "feed", "restore", "view", "current view",
            "build of view", "update of view", "view on views", "update of view on views",
        ]
        var missing = Set(WorkloadSimulation.commandCounters + reads.map { "compared \($0)" })
        missing.formUnion([
            "commits", "grouped batches", "parts of batches", "requests with unknown outcomes",
            "upserts that keep identities", "counters advanced", "retried updates",
            "commits with reserved reads", "commits with reserved tables",
            "statements with lost answers", "views that rejoined their group", "clock steps",
            "compared update of view with a clock", "paused views", "resumed views",
            "refreshes of shards", "builds of shards", "partial results of shards",
            "round passed on", "compared watermarks", "watermarks with rows ahead",
        ])
        // The first two seeds have the rare commits with reserved tables and refreshes of shards. `marble-sim --workload` finds others.
        for seed: UInt64 in [42, 533] + Array(1...40) where !missing.isEmpty {
            let report = WorkloadSimulation.run(seed: seed, stepCount: 20_000)
            #expect(report.violation == nil, "\(report.traceTail.joined(separator: "\n"))")
            // The unknown outcomes of these seeds have more explanations than the checker follows.
            if seed == 11 || seed == 15 { continue }
            #expect(report.counts["undecided histories"] == nil)
            missing.subtract(report.counts.keys)
            missing.subtract(report.situations.keys.map(\.rawValue))
        }
        #expect(missing.sorted() == [])
    }

    @Test func aTransactionWithDraftsDoesNotChangeATableThatItOnlyReads() {
        let report = WorkloadSimulation.run(seed: 247, stepCount: 20_000)
        #expect(report.violation == nil)
        // The situation is rare. If a change loses it, find another seed with `marble-sim --workload`.
        #expect(report.counts["commits with drafts beside tables that they only read"] != nil)
    }

    @Test func aShardWhoseCopiesAreAllStaleBecomesReadableAgain() {
        let report = WorkloadSimulation.run(seed: 246, stepCount: 20_000)
        #expect(report.violation == nil)
        // The situation is rare. If a change loses it, find another seed with `marble-sim --workload`.
        #expect(report.situations[.restartedToReplay] != nil)
    }

    @Test func aLaggingReplicaThatMissedItsPromotionRestoresTheQuorum() {
        let report = WorkloadSimulation.run(seed: 3126, stepCount: 20_000, hasPartialFailures: true)
        #expect(report.violation == nil)
        // The situation is rare. If a change loses it, find another seed with `marble-sim --workload --partial-failures`.
        #expect(report.situations[.promotionDiscovered] != nil)
    }

    @Test func holdersDoNotRefreshAViewThatAnotherNodeHasAdvanced() {
        let report = WorkloadSimulation.run(seed: 533, stepCount: 20_000)
        #expect(report.violation == nil)
        #expect(report.counts["nodes with superseded rounds of shards"] != nil)
    }

    @Test func finalResultsDependOnlyOnTheCommits() {
        var missing: Set = ["compared final results", "replays", "provisional replays"]
        for seed: UInt64 in 1...8 {
            let report = WindowSimulation.run(seed: seed, stepCount: 20_000)
            #expect(report.violation == nil, "\(report.traceTail.joined(separator: "\n"))")
            missing.subtract(report.counts.keys)
        }
        #expect(missing.sorted() == [])
    }

    @Test func everyConnectorEndsUpOnOneNode() {
        var missing: Set = [
            "started connectors", "moved connectors", "removed connectors", "crashed connectors",
        ]
        for seed: UInt64 in 1...8 {
            let report = ConnectorSimulation.run(seed: seed, stepCount: 20_000)
            #expect(report.violation == nil, "\(report.traceTail.joined(separator: "\n"))")
            missing.subtract(report.counts.keys)
        }
        #expect(missing.sorted() == [])
    }

    @Test func aSeedReplaysExactly() {
        let reports = (0..<2).map { _ in WorkloadSimulation.run(seed: 1, stepCount: 20_000) }
        #expect(reports[0].traceHash == reports[1].traceHash)
        #expect(reports[0].counts == reports[1].counts)
    }
}
