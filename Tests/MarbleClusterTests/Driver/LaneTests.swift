import MarbleRaft
import NIOConcurrencyHelpers
import NIOCore
import Testing

@testable import MarbleReplication

@Suite("Lanes")
struct LaneTests {
    private static let large = 1 << 20

    /// A leader whose first entry node 2 has acknowledged.
    private func leader() -> DriverFixture {
        let node = DriverFixture()
        node.lead()
        node.accept(through: 1, from: 2)
        _ = appends(node)
        return node
    }

    /// The appends to node 2 since the last call, each as its lane and its range of entries.
    private func appends(_ node: DriverFixture) -> [String] {
        defer { node.ports.batches = [] }
        return node.ports.batches.flatMap { batch in
            batch.messages.compactMap { message -> String? in
                guard message.to == 2, case .appendRequest(let append) = message.body else {
                    return nil
                }
                return "\(batch.lane) (\(append.previousIndex), \(append.lastIndex)]"
            }
        }
    }

    private func answerHeartbeat(_ node: DriverFixture, after time: Duration = .zero) {
        node.now = node.now.advanced(by: time)
        node.hear(.heartbeatResponse(readSequence: 0, lastIndex: 1, countsForQuorum: true))
    }

    @Test func `appends stay in order when they change lanes`() {
        let node = leader()
        node.propose(byteCount: 10)
        #expect(appends(node) == ["control (1, 2]"])
        node.propose(byteCount: Self.large)
        node.propose(byteCount: 10)
        #expect(appends(node) == ["bulk (1, 2]", "bulk (2, 3]", "bulk (3, 4]"])
        node.now = node.now.advanced(by: .milliseconds(200))
        node.accept(through: 4, from: 2)
        _ = appends(node)
        node.propose(byteCount: 10)
        #expect(appends(node) == ["control (4, 5]"])
    }

    @Test func `many small entries move to the bulk lane`() {
        let node = leader()
        for _ in 0..<200 { node.propose(byteCount: 1000) }
        #expect(appends(node).count { $0.hasPrefix("control") } == (128 << 10) / 1040)
    }

    @Test func `a heartbeat that overtakes an entry causes no append`() {
        let node = leader()
        node.propose(byteCount: Self.large)
        _ = appends(node)
        for _ in 0..<9 { answerHeartbeat(node, after: .milliseconds(100)) }
        #expect(appends(node) == [])
        // The follower may have dropped it, which an empty append on the same lane reveals.
        for _ in 0..<9 { answerHeartbeat(node, after: .milliseconds(100)) }
        #expect(appends(node) == ["bulk (2, 2]"])
    }

    @Test func `a large entry is sent once after a broken connection`() {
        let node = leader()
        node.propose(byteCount: Self.large)
        _ = appends(node)
        node.driver.peerUnreachable(2, now: node.now)
        for _ in 0..<2 { answerHeartbeat(node) }
        #expect(appends(node) == ["control (1, 1]", "control (1, 1]"])
        for _ in 0..<2 { node.accept(through: 1, from: 2) }
        #expect(appends(node) == ["bulk (1, 2]"])
    }

    @Test func `the limits in flight follow the link`() {
        let gigabit = RaftLinkEstimate(roundTrip: .milliseconds(80), bytesPerSecond: 125_000_000)
        for (byteCount, count, plain, measured) in [(Self.large, 40, 16, 36), (1, 2000, 256, 1856)]
        {
            let node = leader()
            for _ in 0..<count { node.propose(byteCount: byteCount) }
            let before = node.driver.core.progress(of: 2)?.nextIndex
            #expect(before == RaftIndex(2 + plain))
            let distant = leader()
            distant.driver.setLink(gigabit, to: 2)
            for _ in 0..<count { distant.propose(byteCount: byteCount) }
            #expect(distant.driver.core.progress(of: 2)?.nextIndex == RaftIndex(2 + measured))
        }
    }

    @Test func `a read waits for as long as its entry is in transit`() {
        let node = DriverFixture { $0.core.preVote = true }
        func passSecond(transitIndex: RaftIndex) {
            var heartbeat = RaftMessage(
                from: 2, to: 1, term: 1, body: .heartbeat(commitIndex: 0, readSequence: 0))
            heartbeat.transitIndex = transitIndex
            node.now = node.now.advanced(by: .seconds(1))
            node.driver.receive(RaftBatch(messages: [heartbeat]), now: node.now)
            node.driver.tick(now: node.now)
            node.flush()
        }
        passSecond(transitIndex: 1)
        let answerCount = NIOLockedValueBox(0)
        node.driver.readIndex(now: node.now) { _ in answerCount.withLockedValue { $0 += 1 } }
        node.flush()
        node.hear(.readIndexResponse(context: node.driver.configuration.core.seed, index: 1))
        for _ in 0..<30 { passSecond(transitIndex: 1) }
        #expect(answerCount.withLockedValue { $0 } == 0)
        for _ in 0..<2 { passSecond(transitIndex: 0) }
        #expect(answerCount.withLockedValue { $0 } == 1)
    }

    @Test func `a read doesn't wait for the answers to earlier reads`() {
        let node = DriverFixture()
        node.hear(.heartbeat(commitIndex: 0, readSequence: 0))
        node.ports.sent = []
        for _ in 0..<4 {
            node.driver.readIndex(now: node.now) { _ in }
            node.flush()
        }
        #expect(node.ports.sent.count == 2)
        #expect(node.driver.nextDeadline == node.now.advanced(by: .milliseconds(5)))
        node.now = node.driver.nextDeadline
        node.flush()
        #expect(node.ports.sent.count == 3)
    }
}
