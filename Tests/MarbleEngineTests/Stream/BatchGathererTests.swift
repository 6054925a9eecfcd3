import Testing

@testable import MarbleEngine

@Suite struct BatchGathererTests {
    private var gatherer = BatchGatherer()
    private let start = Instant.now

    private mutating func answer(window: Int, isDistant: Bool = false, at milliseconds: Int = 0) {
        let now = start + .milliseconds(milliseconds)
        gatherer.answered(window: window, isDistant: isDistant, now: now)
    }

    @Test mutating func `small batches wait for half of the window`() {
        #expect(!gatherer.holds(count: 1, byteCount: 1))
        answer(window: 128)
        #expect(gatherer.holds(count: 63, byteCount: 1))
        #expect(!gatherer.holds(count: 64, byteCount: 1))
        #expect(!gatherer.holds(count: 1, byteCount: 256 << 10))
    }

    @Test(arguments: [(15, false), (128, true)])
    mutating func `a small window or a long link ends the waiting`(window: Int, isDistant: Bool) {
        answer(window: 128)
        answer(window: window, isDistant: isDistant)
        #expect(!gatherer.holds(count: 1, byteCount: 1))
    }

    @Test mutating func `the linger follows the time of a flight, not the client's pauses`() {
        answer(window: 128)
        let later = start + .seconds(60)
        gatherer.sent(isIdle: true, now: later)
        answer(window: 128, at: 60_008)
        #expect(gatherer.lingerEnd == start + .milliseconds(60_010))
        answer(window: 128, at: 90_000)
        #expect(gatherer.lingerEnd == start + .milliseconds(90_050))
    }
}
