import NIOCore
import TestTier
import Testing

@testable import MarbleFlight

@Suite struct LinkEstimatorTests {
    private static let megabits = [10.0, 100, 1000]
    private static let milliseconds = [0.0, 10, 80, 300]

    /// The queue that one connection may keep: a round trip or 50 ms, and a frame.
    private func standingQueueTime(_ link: ModelledLink) -> Double {
        1.1 * max(link.roundTrip, 0.05) + Double(16 << 10) / link.bytesPerSecond
    }

    /// After a pause, a sender sends its whole limit at once.
    private func burstQueueTime(_ link: ModelledLink) -> Double {
        1.15 * (link.roundTrip + standingQueueTime(link))
    }

    @Test(arguments: megabits, milliseconds)
    func `one sender fills the link and queues about one round trip`(
        megabits: Double, milliseconds: Double
    ) throws {
        var link = ModelledLink(megabits: megabits, milliseconds: milliseconds)
        link.connect()
        let start = link.run(for: 12 * link.roundTrip + 0.7)
        #expect(start.queueTimeMax <= max(burstQueueTime(link), 0.125))
        let report = link.run(for: 30)
        #expect(report.utilization >= 0.95)
        #expect(report.queueTimeMean <= standingQueueTime(link))
        #expect(report.queueTimeMax <= burstQueueTime(link))
        let estimator = link.senders[0].estimator
        let rate = Double(try #require(estimator.bytesPerSecond))
        #expect(abs(rate / link.bytesPerSecond - 1) < 0.05)
        let roundTrip = Double(try #require(estimator.roundTrip).nanoseconds) / 1e9
        #expect(abs(roundTrip - link.roundTrip) < 0.001)
    }

    @Test(arguments: seeds(40))
    func `senders that join a busy link queue about one round trip each`(seed: UInt64) {
        var numbers = SeededNumbers(state: seed)
        var link = ModelledLink(
            megabits: [10, 30, 100, 300, 1000][Int.random(in: 0..<5, using: &numbers)],
            milliseconds: [0, 20, 80, 150, 300][Int.random(in: 0..<5, using: &numbers)], seed: seed)
        link.jitter = 0.003
        let count = Int.random(in: 2...5, using: &numbers)
        for _ in 0..<count {
            link.connect()
            link.run(for: Double.random(in: 0.1...5, using: &numbers))
        }
        link.run(for: 15)
        let report = link.run(for: 60)
        #expect(report.utilization >= 0.95)
        #expect(report.queueTimeMean <= Double(count) * standingQueueTime(link))
        // A sender may try a longer round trip for a few rounds.
        #expect(report.queueTimeMax <= 3 * Double(count) * standingQueueTime(link))
    }

    @Test(arguments: [
        [1000.0, 80, 10, 80], [10, 80, 1000, 80], [100, 80, 60, 80], [1000, 0, 100, 80],
        [100, 0, 100, 300], [100, 300, 100, 0], [100, 20, 100, 65], [10000, 0, 10, 300],
    ])
    func `the limit follows a link that changes`(change: [Double]) {
        var link = ModelledLink(megabits: change[0], milliseconds: change[1])
        link.connect()
        link.run(for: 5)
        let inFlight = Double(link.senders[0].estimator.inFlightByteCount)
        link.bytesPerSecond = change[2] * 125_000
        link.roundTrip = change[3] / 1000
        // What was in flight has to pass the slower link first.
        link.run(for: 2 * inFlight / link.bytesPerSecond + 40 * link.roundTrip + 2)
        let report = link.run(for: 20)
        #expect(report.utilization >= 0.93)
        #expect(report.queueTimeMean <= standingQueueTime(link))
        #expect(report.queueTimeMax <= burstQueueTime(link))
    }

    @Test(arguments: UInt64(0)..<5)
    func `a longer round trip with much jitter is accepted too`(seed: UInt64) {
        var link = ModelledLink(megabits: 100, milliseconds: 0, seed: seed)
        link.connect()
        link.run(for: 2)
        (link.roundTrip, link.jitter) = (0.15, 0.05)
        link.run(for: 20)
        #expect(link.run(for: 30).utilization >= 0.85)
    }

    @Test func `the rate outlasts idle periods and small messages`() {
        var link = ModelledLink(megabits: 1000, milliseconds: 80)
        link.connect(sending: 300 << 20)
        link.run(for: 60)
        let limit = link.senders[0].estimator.limit
        #expect(limit > 15_000_000)
        for _ in 0..<2000 {
            link.senders[0].pendingByteCount = 3000
            link.run(for: 0.05)
        }
        #expect(link.senders[0].estimator.limit >= limit)
    }

    @Test func `a stall of the receiver does not lower the rate`() throws {
        var link = ModelledLink(megabits: 100, milliseconds: 80)
        link.connect()
        link.run(for: 3)
        for _ in 0..<20 {
            link.stall(for: 0.4)
            link.run(for: 0.41)
            #expect(try #require(link.senders[0].estimator.bytesPerSecond) > 11_000_000)
            link.run(for: 0.4)
        }
    }

    @Test(arguments: UInt64(0)..<20)
    func `processes that wait for the CPU transfer a large message in a few turns`(seed: UInt64) {
        var link = ModelledLink(megabits: 1000, milliseconds: 0, seed: seed)
        link.connect(sending: 0)
        link.run(for: 1)
        link.turnInterval = 0.1...0.4
        // The second message starts from whatever limit the first and the small ones have left.
        for _ in 0..<2 {
            link.senders[0].pendingByteCount = 4 << 20
            link.run(for: 4)
            #expect(link.senders[0].pendingByteCount == 0)
            for _ in 0..<20 {
                link.senders[0].pendingByteCount += 3000
                link.run(for: 1)
            }
        }
    }

    @Test(arguments: [10.0, 100], [0.0, 80])
    func `the queue of a slow link follows the wait for the CPU`(
        megabits: Double, milliseconds: Double
    ) {
        var link = ModelledLink(megabits: megabits, milliseconds: milliseconds)
        link.connect()
        link.run(for: 3)
        link.turnInterval = 0.1...0.4
        let waiting = link.run(for: 60)
        #expect(waiting.utilization >= 0.35)
        #expect(waiting.queueTimeMean <= 0.2)
        link.turnInterval = nil
        link.run(for: 5)
        #expect(link.run(for: 10).queueTimeMean <= standingQueueTime(link))
    }

    @Test func `heartbeats alone reveal a longer round trip`() throws {
        var link = ModelledLink(megabits: 100, milliseconds: 1)
        link.connect(sending: 0)
        link.run(for: 1)
        link.roundTrip = 0.2
        for _ in 0..<70 {
            link.senders[0].pendingByteCount = 60
            link.run(for: 0.1)
        }
        #expect(try #require(link.senders[0].estimator.roundTrip) >= .milliseconds(200))
    }

    @Test func `small messages are not marked individually`() {
        var link = ModelledLink(megabits: 10000, milliseconds: 0)
        link.connect(sending: 0)
        link.run(for: 0.1)
        let initial = link.senders[0].markCount
        for _ in 0..<10_000 {
            link.senders[0].pendingByteCount = 100
            link.run(for: 0.0002)
        }
        #expect(link.senders[0].markCount - initial <= 10_000 * 100 / (16 << 10) + 2)
    }

    @Test func `small frames pass a full limit, up to an allowance`() {
        var estimator = LinkEstimator()
        estimator.sent(LinkEstimator.initialByteCount)
        #expect(!estimator.allows(LinkEstimator.smallByteCountMax + 1))
        #expect(estimator.allows(LinkEstimator.smallByteCountMax))
        estimator.sent(LinkEstimator.allowanceByteCount)
        #expect(!estimator.allows(1))
    }

    @Test(arguments: UInt64(0)..<20)
    func `every byte is sent whatever the link and the sender do`(seed: UInt64) {
        var numbers = SeededNumbers(state: seed)
        var link = ModelledLink(megabits: 100, milliseconds: 10, seed: seed)
        link.connect(sending: 0)
        for _ in 0..<100 {
            link.bytesPerSecond = Double(1 << Int.random(in: 18...31, using: &numbers))
            link.roundTrip = Double.random(in: 0...0.3, using: &numbers)
            link.jitter = Bool.random(using: &numbers) ? 0 : 0.5
            link.senders[0].pendingByteCount += 1 << Int.random(in: 0...22, using: &numbers)
            link.run(for: Double.random(in: 0.001...2, using: &numbers))
            #expect(LinkEstimator.limitRange.contains(link.senders[0].estimator.limit))
        }
        link.run(for: 10_000)
        #expect(link.senders[0].pendingByteCount == 0)
    }
}
