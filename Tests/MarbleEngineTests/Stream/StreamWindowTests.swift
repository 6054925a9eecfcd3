import Testing

@testable import MarbleEngine

@Suite struct StreamWindowTests {
    private let start: Instant = .now

    /// A window after one second at a steady rate.
    private func window(bytesPerSecond: Int, roundTrip: Duration) -> StreamWindow {
        var window = StreamWindow(budget: WriteBudget(), now: start)
        for step in 1...Int64(100) {
            window.committed(
                bytesPerSecond / 100, now: start + .milliseconds(10 * step),
                roundTrip: roundTrip)
        }
        return window
    }

    @Test
    func `at 1 Gbit/s and 80 ms, reading resumes while three large batches remain`() {
        let marks = window(bytesPerSecond: 125_000_000, roundTrip: .milliseconds(80))
            .watermarks
        #expect(marks.low > 3 * (15 << 20))
        #expect(marks.high + WriteStream.largeByteCountMin <= StreamBuffer.byteCountMax)
    }

    @Test func `a local or a slow link adds little`() {
        #expect(window(bytesPerSecond: 1 << 30, roundTrip: .zero).allowanceByteCount == 0)
        let slow = window(bytesPerSecond: 1_250_000, roundTrip: .milliseconds(300))
        #expect((1_499_999...1_500_001).contains(slow.allowanceByteCount))
    }

    @Test func `a pause halves the allowance, and a spent budget suspends it`() {
        var window = window(bytesPerSecond: 125_000_000, roundTrip: .milliseconds(80))
        window.charge(WriteBudget.byteCountMax)
        #expect(window.watermarks.high == StreamWindow.shareByteCount)
        window.committed(1, now: start + .seconds(9), roundTrip: .milliseconds(80))
        #expect(window.allowanceByteCount == StreamWindow.allowanceByteCountMax / 2)
    }
}
