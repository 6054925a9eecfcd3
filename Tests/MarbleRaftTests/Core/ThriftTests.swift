import Testing

@testable import MarbleRaft

@Suite("Thrifty rounds")
struct ThriftTests {
    private var node = CoreFixture()

    /// Makes a leader whose peer 2 has answered first in a streak of rounds.
    private mutating func lead(roundCount: Int = 4, witnesses: [RaftNodeID] = []) {
        node = CoreFixture {
            $0.thrift = RaftThrift.Limits()
            $0.thrift?.streakMin = 4
            $0.commitNoticeDelay = .milliseconds(2)
            $0.witnesses = witnesses
        }
        node.lead()
        answer(ship())
        for _ in 0..<roundCount {
            let receivers = propose()
            #expect(receivers == [2, 3])
            answer(receivers)
        }
    }

    private mutating func ship() -> [RaftNodeID] { node.ship(node.drain()).map(\.to) }

    private mutating func propose(count: Int = 1, byteCount: Int = 100) -> [RaftNodeID] {
        _ = node.core.propose(count: count, byteCount: byteCount, now: node.now)
        return ship()
    }

    private mutating func answer(_ peers: [RaftNodeID]) {
        for peer in peers { node.accept(node.core.lastIndex, from: peer) }
    }

    @Test mutating func `a busy leader commits with a quorum, and sends the rest in one append`() {
        lead()
        for _ in 0..<3 {
            #expect(propose() == [2])
            answer([2])
            #expect(node.core.commitIndex == node.core.lastIndex)
        }
        node.passTime(.milliseconds(7))
        let appends = node.ship(node.drain()).filter { $0.to == 3 }.compactMap(\.append)
        #expect(appends.map { $0.lastIndex - $0.previousIndex } == [3])
        #expect(appends.map(\.commitIndex) == [node.core.lastIndex])
    }

    @Test mutating func `few proposals of many entries make a leader busy`() {
        lead(roundCount: 1)
        #expect(propose(count: 4) == [2])
    }

    @Test mutating func `occasional bursts go to all peers`() {
        lead(roundCount: 0)
        for round in 0..<40 {
            if round % 2 == 0 { node.passTime(.milliseconds(20)) }
            #expect(propose() == [2, 3])
            answer([2, 3])
        }
    }

    @Test mutating func `a silent peer delays one commit, and loses its place`() {
        lead()
        #expect(propose() == [2])
        #expect(node.core.nextDeadline <= node.now.advanced(by: .milliseconds(3)))
        node.timeOut()
        #expect(ship() == [3])
        answer([3])
        #expect(node.core.commitIndex == node.core.lastIndex)
        for _ in 0..<4 {
            #expect(propose().contains(3))
            answer([3])
        }
        #expect(propose() == [3])
    }

    @Test mutating func `a broken connection ends the wait`() {
        lead()
        #expect(propose() == [2])
        node.core.peerUnreachable(2)
        #expect(ship() == [3])
    }

    @Test mutating func `a read on a peer brings it the deferred entries`() {
        lead()
        #expect(propose() == [2])
        #expect(ship() == [])
        node.step(.readIndexRequest(context: 1), from: 3)
        #expect(ship() == [3])
    }

    @Test mutating func `a transfer brings its target the deferred entries`() {
        lead()
        #expect(propose() == [2])
        _ = node.core.transferLeadership(to: 3, now: node.now)
        #expect(ship() == [3])
    }

    @Test mutating func `large entries go to all peers`() {
        lead()
        #expect(propose(byteCount: 64 << 10) == [2, 3])
    }

    @Test mutating func `no entry depends on a witness alone`() {
        lead(witnesses: [2])
        #expect(propose() == [2, 3])
    }

    @Test(arguments: [2, 3] as [RaftNodeID])
    mutating func `a distant peer is neither relied on nor kept waiting`(peer: RaftNodeID) {
        lead()
        node.core.setLink(
            RaftLinkEstimate(roundTrip: .milliseconds(40), bytesPerSecond: nil, windowByteCount: 0),
            to: peer)
        answer(propose())
        #expect(propose() == [2, 3])
    }
}
