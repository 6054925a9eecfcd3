import MarbleRaft
import NIOCore
import NIOEmbedded
import Testing

@testable import MarbleCluster

@Suite struct DeadlineTimerTests {
    @Test func `only an earlier deadline arms a timer, and none fires after the stop`() {
        let loop = EmbeddedEventLoop()
        var fired: [UInt64] = []
        let timer = DeadlineTimer(eventLoop: loop) { fired.append(loop.now.uptimeNanoseconds) }
        for deadline: UInt64 in [50, 60, 20, 30] { timer.wake(by: .init(nanoseconds: deadline)) }
        loop.advanceTime(by: .nanoseconds(25))
        timer.wake(by: RaftInstant(nanoseconds: 40))
        loop.advanceTime(by: .nanoseconds(75))
        #expect(fired == [20, 40, 50])
        timer.wake(by: RaftInstant(nanoseconds: 110))
        timer.stop()
        timer.wake(by: RaftInstant(nanoseconds: 105))
        loop.advanceTime(by: .nanoseconds(100))
        #expect(fired.count == 3)
    }
}
