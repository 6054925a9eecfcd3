import MarbleRaft
import NIOCore
import Testing

@testable import MarbleCluster
@testable import MarbleReplication

@Suite("RaftDriver on a full disk")
struct FullDiskTests {
    @Test func `a leader hands over to a member that has space`() {
        let leader = DriverFixture()
        leader.lead()
        leader.persist()
        for peer: RaftNodeID in [2, 3] { leader.accept(through: 1, from: peer) }
        let full = RaftMessage(
            from: 2, to: 1, term: 1,
            body: .heartbeatResponse(readSequence: 0, lastIndex: 1, countsForQuorum: true),
            isImpaired: true)
        leader.driver.receive(RaftBatch(messages: [full]), now: leader.now)
        leader.hear(
            .heartbeatResponse(readSequence: 0, lastIndex: 1, countsForQuorum: true), from: 3)
        leader.ports.sent = []
        leader.driver.logSpaceChanged(isLow: true, now: leader.now)
        leader.flush()
        #expect(leader.ports.sent.map(\.message.body) == [.timeoutNow])
        #expect(leader.ports.sent.map(\.message.to) == [3])
    }

    @Test
    func `a leader that nobody can take over from refuses writes, and says where space is missing`()
    {
        let leader = DriverFixture { $0.storageName = "/data on node a:1" }
        leader.lead()
        leader.persist()
        leader.driver.logSpaceChanged(isLow: true, now: leader.now)
        leader.propose(byteCount: 1)
        #expect(leader.owner.refusals.map(\.code) == [.overloaded])
        #expect(leader.owner.refusals.first?.message.contains("/data on node a:1") == true)
        leader.driver.logSpaceChanged(isLow: false, now: leader.now)
        leader.propose(byteCount: 1)
        #expect(leader.owner.refusals.count == 1)
        #expect(leader.driver.core.lastIndex == 2)
    }

    @Test func `who waits while too few members can write is told so`() {
        let leader = DriverFixture()
        leader.lead()
        leader.persist()
        leader.accept(through: 1, from: 2)
        leader.applyAll()
        leader.propose(byteCount: 1)
        leader.persist()
        func pass(isImpaired: Bool) {
            for _ in 0..<90 {
                leader.now = leader.now.advanced(by: .milliseconds(100))
                leader.driver.tick(now: leader.now)
                let answer = RaftMessage(
                    from: 2, to: 1, term: 1,
                    body: .heartbeatResponse(readSequence: 0, lastIndex: 1, countsForQuorum: true),
                    isImpaired: isImpaired)
                leader.driver.receive(RaftBatch(messages: [answer]), now: leader.now)
                leader.flush()
            }
        }
        // It may only be slow.
        pass(isImpaired: false)
        #expect(leader.owner.refusals.isEmpty)
        pass(isImpaired: true)
        #expect(leader.owner.refusals.map(\.code) == [.outcomeUnknown])
        #expect(leader.owner.refusals.first?.message.contains("node 2 can't") == true)
    }

    @Test func `what waits for space isn't acknowledged in the answer to a snapshot either`() {
        let node = DriverFixture()
        node.hearAppend(1, count: 5, byteCount: 10)
        node.driver.logPersisted(
            sequence: node.ports.writes.last?.sequence ?? 0, through: 3, now: node.now)
        node.flush()
        node.ports.sent = []
        node.hear(.snapshotOffer(index: 5, term: 1))
        #expect(
            node.ports.sent.map(\.message.body) == [.snapshotResponse(installed: true, index: 3)])
    }

    @Test func `what waits for space isn't acknowledged, and holds up no vote`() {
        let node = DriverFixture()
        node.hearAppend(1, count: 5, byteCount: 10)
        node.driver.logPersisted(
            sequence: node.ports.writes.last?.sequence ?? 0, through: 3, now: node.now)
        node.flush()
        #expect(
            node.ports.sent.map(\.message.body) == [
                .appendResponse(
                    RaftAppendResponse(outcome: .accepted(matchIndex: 3), countsForQuorum: true))
            ])
        #expect(node.driver.core.persistedIndex == 3)
        node.ports.sent = []
        let request = RaftMessage(
            from: 3, to: 1, term: 2,
            body: .voteRequest(lastIndex: 5, lastTerm: 1, isLeadershipTransfer: true))
        node.driver.receive(RaftBatch(messages: [request]), now: node.now)
        node.flush()
        #expect(node.ports.sent.isEmpty)
        let sequence = node.ports.writes.last?.sequence ?? 0
        node.driver.logPersisted(sequence: sequence, through: 3, now: node.now)
        node.flush()
        #expect(node.ports.sent.map(\.message.body) == [.voteResponse(granted: true)])
        node.driver.logPersisted(sequence: sequence, now: node.now)
        #expect(node.driver.core.persistedIndex == 5)
    }
}
