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

    @Test mutating func `slow flights carry the whole window, until they are fast again`() {
        for time in [0, 500, 600, 1100] { answer(window: 128, at: time) }
        #expect(gatherer.holds(count: 127, byteCount: 127 << 10))
        #expect(!gatherer.holds(count: 128, byteCount: 128 << 10))
        #expect(gatherer.lingerEnd == start + .milliseconds(1175))
        // These batches would not fit into one flight.
        #expect(gatherer.holds(count: 63, byteCount: 189 << 10))
        #expect(!gatherer.holds(count: 64, byteCount: 192 << 10))
        for time in [1110, 1120] { answer(window: 128, at: time) }
        #expect(!gatherer.holds(count: 64, byteCount: 1))
    }

    @Test(arguments: [(150, 0...0), (500, 90...99)])
    mutating func `whole windows continue only if halves are slow too`(
        latency: Int, wholeCounts: ClosedRange<Int>
    ) {
        for time in [0, 500, 1000, 1500] { answer(window: 128, at: time) }
        var time: Int = 1500
        var wereWhole: [Bool] = []
        for _ in 0..<200 {
            let isWhole: Bool = gatherer.holds(count: 64, byteCount: 1)
            wereWhole.append(isWhole)
            time += isWhole ? latency : latency / 2
            answer(window: 128, at: time)
        }
        let wholeCount: Int = wereWhole.suffix(100).filter { $0 }.count
        #expect(wholeCounts.contains(wholeCount))
    }

    @Test mutating func `a single stall leaves the window in halves`() {
        for time in [0, 10, 5000, 5010, 5020] {
            answer(window: 128, at: time)
            #expect(!gatherer.holds(count: 64, byteCount: 1))
        }
    }
}
