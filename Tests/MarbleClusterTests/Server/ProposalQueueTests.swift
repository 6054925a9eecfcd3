import MarbleRaft
import NIOCore
import Testing

@testable import MarbleCluster

@Suite struct ProposalQueueTests {
    private final class Owner: RaftProposalOwner {
        func proposalsApplied(_ results: [RaftProposalResult]) {}
        func proposalsFailed(_ tokens: [UInt64], _ error: RaftError) {}
    }

    private let queue = ProposalQueue()
    private let start = RaftInstant(nanoseconds: 1000)

    private func append(_ token: UInt64, byteCount: Int = 100) -> Bool {
        queue.append(
            ProposalQueue.Proposal(
                payloads: [ByteBuffer(repeating: 0, count: byteCount)], owner: Owner(),
                firstToken: token, haveLinks: false))
    }

    private func take(isRoundOpen: Bool, after delay: Duration = .zero) -> [UInt64] {
        var taken: [ProposalQueue.Proposal] = []
        _ = queue.take(into: &taken, isRoundOpen: isRoundOpen, now: start.advanced(by: delay))
        return taken.map(\.firstToken)
    }

    @Test func `a lone client is not delayed`() {
        for token: UInt64 in 1...3 {
            #expect(append(token))
            #expect(take(isRoundOpen: false) == [token])
        }
    }

    @Test func `proposals wait for the open round, and keep their order`() {
        #expect(append(1))
        #expect(take(isRoundOpen: true) == [])
        #expect(!append(2), "the loop already knows that something waits")
        #expect(take(isRoundOpen: false) == [1, 2])
    }

    @Test func `later proposals do not prolong the delay`() {
        #expect(append(1))
        var taken: [ProposalQueue.Proposal] = []
        #expect(
            queue.take(into: &taken, isRoundOpen: true, now: start)
                == start.advanced(by: ProposalQueue.delayMax))
        _ = append(2)
        #expect(take(isRoundOpen: true, after: ProposalQueue.delayMax / 2) == [])
        #expect(take(isRoundOpen: true, after: ProposalQueue.delayMax) == [1, 2])
    }

    @Test(arguments: [
        ([100, 80_000], false), ([2000, 80_000], true), ([90, 100, 900, 900], false),
    ])
    func `the delay is short if the majority is distant`(microseconds: [Int], isShort: Bool) {
        queue.setRoundTrips(microseconds.reversed().map { .microseconds($0) })
        #expect(append(1))
        #expect(take(isRoundOpen: true) == [])
        #expect(take(isRoundOpen: true, after: ProposalQueue.distantDelayMax).isEmpty != isShort)
    }

    @Test func `enough bytes start a round of their own`() {
        #expect(append(1))
        #expect(take(isRoundOpen: true) == [])
        #expect(append(2, byteCount: ProposalQueue.delayedByteCountMax))
        #expect(take(isRoundOpen: true) == [1, 2])
    }
}
