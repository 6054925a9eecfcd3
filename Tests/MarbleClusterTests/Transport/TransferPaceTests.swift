import Testing

@testable import MarbleCluster

@Suite struct TransferPaceTests {
    private let start = ContinuousClock.now

    @Test func `without a limit everything goes at once`() {
        var pace = TransferPace()
        for _ in 0..<3 { #expect(pace.take(upTo: 1 << 20, now: start) == (1 << 20, .zero)) }
    }

    @Test func `receivers share the limit, in parts that come often`() {
        var pace = TransferPace()
        pace.bytesPerSecond = 1600
        for turn in 0..<32 {
            #expect(pace.take(upTo: 1 << 20, now: start) == (100, .seconds(turn) / 16))
        }
    }

    @Test func `time in which nothing was sent isn't saved up`() {
        var pace = TransferPace()
        pace.bytesPerSecond = 1600
        _ = pace.take(upTo: 16, now: start)
        let later = start + .seconds(60)
        #expect(pace.take(upTo: 16, now: later) == (16, .zero))
        #expect(pace.take(upTo: 16, now: later) == (16, .milliseconds(10)))
    }
}
