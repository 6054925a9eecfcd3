import Foundation
import Testing

@testable import MarbleServer

@Suite struct ClusterAssessmentTests {
    private func cluster(voters: UInt64, learners: UInt64 = 0, witness: UInt64? = nil)
        -> ClusterFacts
    {
        ClusterFacts(
            clusterID: "c", leader: 1,
            nodes: (1...voters + learners).map {
                ClusterFacts.Node(
                    id: $0, endpoint: "n\($0):1", isVoter: $0 <= voters, isWitness: $0 == witness)
            })
    }

    /// Four nodes, with one shard on the last three.
    private func distributed(holders: [UInt64] = [2, 3, 4], stale: [UInt64] = []) -> ClusterFacts {
        var facts = cluster(voters: 3, learners: 1)
        facts.replicaCount = 3
        facts.shards = [ClusterFacts.Shard(leader: 2, placement: ([2, 3, 4], holders, stale))]
        return facts
    }

    /// The copies, and the failures tolerated.
    private func counts(_ facts: ClusterFacts) -> [Int] {
        let worst = ClusterAssessment(facts).worst
        return [worst.copyCount, worst.spareCount]
    }

    private func findings(_ facts: ClusterFacts) -> [Finding] {
        ClusterFindings(ClusterAssessment(facts)).all
    }

    @Test func aWitnessIsNoCopyAndALearnerIsNoVote() {
        #expect(counts(cluster(voters: 3, witness: 3)) == [2, 1])
        #expect(counts(cluster(voters: 1, learners: 2)) == [3, 0])
    }

    @Test func aNodeThatRegainsItsVoteIsOnlyACopy() {
        var facts = cluster(voters: 3)
        facts.nodes[2].symptoms.isRegainingVote = true
        #expect(counts(facts) == [3, 0])
        #expect(findings(facts).map(\.automatic) == [true])
    }

    @Test func damageIsRepairedOnlyFromAnIntactCopy() {
        var facts = cluster(voters: 3, witness: 3)
        facts.nodes[0].symptoms.damagedFileCount = 1
        #expect(counts(facts) == [1, 0])
        #expect(findings(facts).map(\.automatic) == [true])
        facts.nodes[1].symptoms.damagedFileCount = 1
        #expect(findings(facts).map(\.automatic) == [false, false])
    }

    @Test func noRebuildIsPromisedIfEveryReplicaIsDamaged() {
        var facts = distributed()
        for node in 1...2 { facts.nodes[node].symptoms.damagedFileCount = 1 }
        #expect(findings(facts).filter { $0.subject == "shards" }.map(\.automatic) == [true])
        facts.nodes[3].symptoms.damagedFileCount = 1
        #expect(findings(facts).filter { $0.subject == "shards" }.map(\.automatic) == [false])
    }

    @Test func staleCopiesDoNotCount() {
        #expect(counts(distributed()) == [3, 1])
        #expect(counts(distributed(holders: [2], stale: [3, 4])) == [1, 0])
    }

    @Test(arguments: [[], [3], [2, 3, 4]] as [[UInt64]])
    func noRestartIsAdvisedForANodeWithALastCopy(keepers: [UInt64]) throws {
        var facts = distributed(holders: [], stale: [2, 3, 4])
        for id in keepers { facts.nodes[Int(id) - 1].lastCopies = [7] }
        let problems = ShardFindings(assessment: ClusterAssessment(facts)).problems
        let remedy = try #require(problems.first { $0.condition == .noHolder }).remedy
        let steps = remedy.components(separatedBy: "; ")
        let safe = [2, 3, 4].filter { !keepers.contains($0) }
        let advice =
            "restart one of \(safe.listed(as: "node")) if the copy stays stale, and run marble doctor again before the next"
        #expect(steps.filter { $0.hasPrefix("restart") } == (safe.isEmpty ? [] : [advice]))
        #expect(
            steps.filter { $0.hasPrefix("do not") }
                == keepers.map {
                    "do not restart node \($0), which has the last copy of shard 7 only in memory"
                })
    }

    @Test func tooFewNodesForTheConfiguredReplicasAreAWarning() {
        var facts = cluster(voters: 2)
        facts.replicaCount = 3
        facts.shards = [ClusterFacts.Shard(leader: 1, placement: ([1, 2], [1, 2], []))]
        let assessment = ClusterAssessment(facts)
        #expect(assessment.isHealthy)
        #expect(assessment.underReplicatedShardCount == 1)
        #expect(findings(facts).map(\.automatic) == [false])
        #expect(ClusterFindings(assessment).copies.severity == .warning)
        facts.replicaCount = 2
        #expect(findings(facts).isEmpty)
    }

    @Test func aWitnessCompletesTheConfiguredReplicas() {
        var facts = cluster(voters: 3, witness: 3)
        facts.replicaCount = 3
        facts.shards = [ClusterFacts.Shard(leader: 1, placement: ([1, 2, 3], [1, 2], []))]
        #expect(counts(facts) == [2, 1])
        #expect(findings(facts).isEmpty)
    }

    @Test func aMoveNeedsTheFormerVotersToo() {
        var facts = cluster(voters: 5)
        facts.shards = distributed().shards
        facts.shards[0].outgoing = [5]
        #expect(counts(facts) == [3, 1])
        facts.nodes[4].presence = .silent(nil)
        #expect(counts(facts) == [3, 0])
        facts.nodes[1].presence = .silent(nil)
        let problems = ShardFindings(assessment: ClusterAssessment(facts)).problems
        #expect(problems.map(\.condition) == [.noQuorum])
        #expect(problems.first?.nodes == [2, 5])
    }

    @Test func aShardWhoseMajorityLostItsVotesNeedsAnOperator() {
        var facts = distributed()
        for position in [2, 3] { facts.nodes[position].symptoms.isRegainingVote = true }
        let problems = ShardFindings(assessment: ClusterAssessment(facts)).problems
        #expect(problems.first?.remedy.contains("stop nodes 3, 4") == true)
    }

    @Test(arguments: [(3, 0), (5, 2)])
    func aBrokenLinkCountsIfAQuorumMayNeedIt(voters: Int, tolerated: Int) {
        var facts = cluster(voters: UInt64(voters))
        facts.nodes[2].symptoms.brokenLinks = [2]
        #expect(counts(facts) == [voters, tolerated])
        #expect(findings(facts).map(\.text) == ["node 3 can't reach node 2 directly"])
    }

    @Test func aRebuildIsPromisedOnlyIfItCanHappen() {
        func outlook(_ change: (inout ClusterFacts) -> Void) -> RepairOutlook {
            var facts = distributed()
            facts.nodes[3].symptoms.stall = "its disk is full"
            facts.nodes[3].repairMilliseconds = 9500
            change(&facts)
            let assessment = ClusterAssessment(facts)
            return RepairOutlook(for: assessment.shards, assessment)
        }
        let scheduled = outlook { _ in }
        #expect(scheduled.isAutomatic && scheduled.text.hasSuffix("in 10 s"))
        let blocked: [RepairOutlook] = [
            outlook { $0.isPaused = true }, outlook { $0.leader = nil },
            outlook { $0.nodes[0].acceptsReplicas = false },
            outlook { $0.nodes[3].repairMilliseconds = nil },
        ]
        #expect(blocked.map(\.isAutomatic) == [false, false, false, false])
    }

    @Test func aReportOfTheFirstReleaseIsReadAndRedacted() throws {
        let text = #"{"components": {"log": {"healthy": false, "reason": "table salaries"}}}"#
        let health = try JSONDecoder().decode(HealthReport.self, from: Data(text.utf8))
        #expect(!health.isReady)
        #expect(health.redacted.failures.map { $0.reason.contains("salaries") } == [false])
    }
}
