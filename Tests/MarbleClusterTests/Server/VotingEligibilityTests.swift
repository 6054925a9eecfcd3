import MarbleRaft
import Testing

@testable import MarbleCluster
@testable import MarbleReplication

@Suite("VotingEligibility")
struct VotingEligibilityTests {
    private var own: VotingEligibility.Own {
        var hello = RaftHello(clusterID: "c", nodeID: 1, endpoint: "a:1", incarnation: 7)
        hello.start = RaftStart(number: 5, id: 50)
        hello.earlierStarts = [RaftStart(number: 2, id: 20), RaftStart(number: 4, id: 40)]
        return VotingEligibility.Own(hello: hello, term: 5, lastIndex: 100)
    }

    private func eligibility(isProven: Bool, loss: VotingEligibility.Loss? = nil)
        -> VotingEligibility
    {
        VotingEligibility(peers: [2, 3], isProven: isProven, loss: loss)
    }

    /// A peer's answer to the greeting.
    private func word(
        knows incarnation: UInt64 = 7, start: RaftStart = RaftStart(),
        acknowledged: RaftAcknowledgement = RaftAcknowledgement()
    ) -> RaftHello {
        var hello = RaftHello(clusterID: "c", nodeID: 2, endpoint: "b:1", incarnation: 9)
        hello.knownIncarnation = incarnation
        hello.knownStart = start
        hello.acknowledged = acknowledged
        return hello
    }

    @Test func `a node without peers votes`() {
        let alone = VotingEligibility(peers: [], isProven: true, loss: nil)
        #expect(alone.verdict == .voter)
    }

    @Test func `a new directory votes once every peer knows it or no other`() {
        var eligibility = eligibility(isProven: false)
        eligibility.answered(by: 2, word(knows: 0), own: own)
        eligibility.failedToReach(3)
        eligibility.waited()
        #expect(eligibility.verdict == .undecided)
        eligibility.answered(by: 3, word(), own: own)
        #expect(eligibility.verdict == .voter)
    }

    @Test func `a new directory doesn't wait for a member that may never come, or have gone`() {
        for (latest, answering) in [([2, 3, 4], [2, 3]), ([2], [2])]
            as [(Set<RaftNodeID>, [RaftNodeID])]
        {
            var eligibility = eligibility(isProven: false)
            eligibility.peersChanged(latest, isSettled: false)
            for peer in answering { eligibility.answered(by: peer, word(knows: 0), own: own) }
            #expect(eligibility.verdict == .voter)
        }
    }

    @Test func `a new directory doesn't vote for reading that its node was alone once`() {
        var eligibility = eligibility(isProven: false)
        eligibility.peersChanged([], isSettled: true)
        #expect(eligibility.verdict == .undecided)
    }

    @Test func `a majority may begin a cluster, once the others have had their time`() {
        var eligibility = VotingEligibility(peers: [2, 3, 4], isProven: false, loss: nil)
        eligibility.answered(by: 2, word(knows: 0), own: own)
        var half = eligibility
        half.waited()
        #expect(half.majorityInReach == nil)
        eligibility.answered(by: 3, word(knows: 0), own: own)
        #expect(eligibility.majorityInReach == nil, "node 4 may know better")
        eligibility.waited()
        #expect(eligibility.majorityInReach == [2: 9, 3: 9])
        #expect(eligibility.verdict == .undecided)
        eligibility.isOfFirstMajority = true
        #expect(eligibility.verdict == .voter)
    }

    @Test func `a new directory of a seat that is known by another one never votes`() {
        var eligibility = eligibility(isProven: false)
        eligibility.answered(by: 2, word(knows: 8), own: own)
        eligibility.answered(by: 3, word(knows: 0), own: own)
        #expect(eligibility.verdict == .learner(.directory))
    }

    @Test func `a restarted node votes when all peers have answered or can't be reached`() {
        var eligibility = eligibility(isProven: true)
        eligibility.failedToReach(3)
        #expect(eligibility.verdict == .undecided, "nobody has said anything yet")
        eligibility.answered(by: 2, word(), own: own)
        #expect(eligibility.verdict == .voter)
    }

    @Test func `a silent peer isn't waited for long`() {
        var eligibility = eligibility(isProven: true)
        eligibility.answered(by: 2, word(), own: own)
        #expect(eligibility.verdict == .undecided)
        eligibility.waited()
        #expect(eligibility.verdict == .voter)
    }

    @Test(arguments: [
        RaftStart(number: 6, id: 1), RaftStart(number: 5, id: 51), RaftStart(number: 4, id: 41),
        RaftStart(number: 3, id: 30),
    ])
    func `a directory that lacks a start which a peer has seen is an old copy`(_ later: RaftStart) {
        var eligibility = eligibility(isProven: true)
        eligibility.answered(by: 2, word(start: later), own: own)
        #expect(eligibility.verdict == .learner(.laterStarts))
    }

    @Test(arguments: [
        RaftStart(number: 5, id: 50), RaftStart(number: 2, id: 20), RaftStart(number: 1, id: 99),
        RaftStart(),
    ])
    func `a start of its own, or one before those it remembers, says nothing`(_ known: RaftStart) {
        var eligibility = eligibility(isProven: true)
        eligibility.answered(by: 2, word(start: known), own: own)
        eligibility.answered(by: 3, word(start: known), own: own)
        #expect(eligibility.verdict == .voter)
    }

    @Test func `a log that lacks acknowledged entries is found out, also late`() {
        var eligibility = eligibility(isProven: true)
        eligibility.answered(by: 2, word(acknowledged: .init(term: 5, index: 100)), own: own)
        eligibility.answered(by: 3, word(acknowledged: .init(term: 4, index: 200)), own: own)
        #expect(
            eligibility.verdict == .voter,
            "a leader of an earlier term may know what was replaced since")
        eligibility.answered(by: 3, word(acknowledged: .init(term: 5, index: 101)), own: own)
        #expect(eligibility.verdict == .learner(.entries))
    }

    @Test func `what was lost before the start stays lost`() {
        var eligibility = eligibility(isProven: true, loss: .log)
        eligibility.answered(by: 2, word(), own: own)
        eligibility.answered(by: 3, word(), own: own)
        #expect(eligibility.verdict == .learner(.log))
    }
}
