import Testing

@testable import MarbleEngine

@Suite struct LayoutLatchTests {
    @Test func `a change of the layout waits as long as writes keep ending`() {
        var drain = LayoutLatch.Drain(patience: .seconds(4))
        let start = ContinuousClock.now
        let stuck = [5, 4, 4, 3, 1, 1, 1].enumerated().map {
            drain.isStuck(at: $1, now: start + .seconds(3 * $0))
        }
        #expect(stuck == [false, false, false, false, false, false, true])
    }
}
