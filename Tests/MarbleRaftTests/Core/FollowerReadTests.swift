import Testing

@testable import MarbleRaft

@Suite("Follower reads in one round trip")
struct FollowerReadTests {
    private static let distant = RaftLinkEstimate(roundTrip: .milliseconds(80))

    /// Node 1, which leads term 1 and has committed its first entry.
    private func leader(voters: [RaftNodeID], learners: [RaftNodeID] = []) -> CoreFixture {
        var node = CoreFixture(voters: voters) { $0.learners = learners }
        node.lead()
        _ = node.ship(node.drain())
        for peer in voters.dropFirst() { node.accept(1, from: peer) }
        _ = node.drain()
        return node
    }

    /// Node 1 of five, which has two uncommitted entries of the distant node 2, and has begun read 7.
    private func pollingFollower(mayVote: Bool = true) -> (CoreFixture, [RaftMessage]) {
        var node = CoreFixture(voters: [1, 2, 3, 4, 5]) { $0.mayVote = mayVote }
        node.core.setLink(Self.distant, to: 2)
        node.step(CoreFixture.append(term: 1, after: (0, 0), [1, 1]))
        _ = node.drain()
        node.core.readIndex(context: 7, now: node.now)
        let requests = node.drain().messages
        return (node, requests)
    }

    private func request(
        from sender: RaftNodeID, term: RaftTerm = 1, isCounted: Bool = true, isPoll: Bool = false
    ) -> RaftMessage {
        var message = RaftMessage(
            from: sender, to: 1, term: term, body: .readIndexRequest(context: 7))
        message.readEvidence = RaftReadEvidence(isCounted: isCounted, isPoll: isPoll)
        return message
    }

    private func answer(
        from sender: RaftNodeID, term: RaftTerm = 1, isCounted: Bool = true, commit: RaftIndex = 0
    ) -> RaftMessage {
        var message = RaftMessage(
            from: sender, to: 1, term: term, body: .readIndexResponse(context: 7, index: nil))
        message.readEvidence = RaftReadEvidence(
            isCounted: isCounted, isPoll: true, commitIndex: commit)
        return message
    }

    private func answersAtOnce(_ node: CoreFixture, _ request: RaftMessage) -> Bool {
        var node = node
        node.step(request)
        return node.drain().messages.contains {
            $0.body == .readIndexResponse(context: 7, index: 1)
        }
    }

    @Test func `a leader answers at once only if it and the requester are a quorum`() {
        let three = leader(voters: [1, 2, 3], learners: [4])
        #expect(answersAtOnce(three, request(from: 2)))
        #expect(!answersAtOnce(three, request(from: 2, isCounted: false)))
        #expect(!answersAtOnce(three, request(from: 2, term: 0)))
        #expect(!answersAtOnce(three, request(from: 4)))
        #expect(!answersAtOnce(leader(voters: [1, 2, 3, 4]), request(from: 2)))
    }

    @Test func `a joint membership needs both majorities`() throws {
        var node = leader(voters: [1, 2, 3], learners: [4])
        _ = try node.core.changeMembership(to: RaftMembership(voters: [1, 2, 4])).get()
        #expect(answersAtOnce(node, request(from: 2)))
        #expect(!answersAtOnce(node, request(from: 3)))
        #expect(!answersAtOnce(node, request(from: 4)))
    }

    @Test func `a new leader reports no index before its first commit`() {
        var node = CoreFixture()
        node.lead()
        _ = node.drain()
        node.step(request(from: 2))
        #expect(node.drain().messages == [])
    }

    @Test func `a leader gives a poll its commit index unless its membership is changing`() throws {
        var node = leader(voters: [1, 2, 3, 4, 5])
        node.step(request(from: 2, isPoll: true))
        #expect(node.drain().messages.first?.readEvidence.commitIndex == 1)
        _ = try node.core.changeMembership(to: RaftMembership(voters: [1, 2, 3, 4])).get()
        node.step(request(from: 2, isPoll: true))
        #expect(node.drain().messages.first?.readEvidence.commitIndex == 0)
    }

    @Test func `a distant follower of five needs the leader and one more voter`() {
        var (node, requests) = pollingFollower()
        #expect(requests.map(\.to) == [2, 3, 4, 5])
        node.step(answer(from: 2, commit: 2))
        node.step(answer(from: 2, commit: 2))
        node.step(answer(from: 3, isCounted: false))
        #expect(node.drain().readStates.isEmpty)
        node.step(answer(from: 4))
        #expect(node.drain().readStates.map(\.index) == [2])
        #expect(node.core.commitIndex == 2)
    }

    @Test func `a follower that may not vote doesn't count itself`() {
        var (node, _) = pollingFollower(mayVote: false)
        node.step(answer(from: 2, commit: 2))
        node.step(answer(from: 3))
        #expect(node.drain().readStates.isEmpty)
        node.step(answer(from: 4))
        #expect(node.drain().readStates.map(\.index) == [2])
    }

    @Test func `a poll decides nothing if the follower may not know the leader's membership`() {
        var (node, _) = pollingFollower()
        node.step(answer(from: 2, commit: 3))
        for peer: RaftNodeID in [3, 4, 5] { node.step(answer(from: peer)) }
        #expect(node.drain().readStates.isEmpty)
    }

    @Test func `answers of different terms are not combined`() {
        var (node, _) = pollingFollower()
        node.step(answer(from: 2, commit: 2))
        for peer: RaftNodeID in [3, 4] { node.step(answer(from: peer, term: 2)) }
        #expect(node.drain().readStates.isEmpty)
    }

    @Test func `a follower near its leader asks only the leader`() {
        var node = CoreFixture(voters: [1, 2, 3, 4, 5])
        node.core.setLink(RaftLinkEstimate(roundTrip: .microseconds(200)), to: 2)
        node.step(.heartbeat(commitIndex: 0, readSequence: 0), from: 2, term: 1)
        _ = node.drain()
        node.core.readIndex(context: 7, now: node.now)
        #expect(node.drain().messages.map(\.to) == [2])
    }

    @Test func `a read index commits entries as soon as they match the leader's`() {
        var node = CoreFixture(terms: [1, 1])
        node.step(.readIndexResponse(context: 7, index: 2), from: 2, term: 2)
        #expect(node.core.commitIndex == 0)
        node.step(CoreFixture.append(term: 2, after: (1, 1), [2, 2]))
        #expect(node.core.commitIndex == 2)
        node.step(.readIndexResponse(context: 8, index: 3), from: 2)
        #expect(node.core.commitIndex == 3)
    }
}
