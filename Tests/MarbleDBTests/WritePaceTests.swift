import Testing

@testable import MarbleDB

@Suite struct WritePaceTests {
    /// Writes through a memory of 300 MB to a disk, and returns the longest pause and the most that waited.
    private func write(
        byteCount: Int, every interval: Duration, diskSpeed: Double
    ) -> (longestPause: Duration, mostWaiting: Double) {
        var pace = WritePace(limitByteCount: 300_000_000)
        var waiting = 0.0
        var most = 0.0
        var longest = Duration.zero
        for _ in 0..<2000 {
            waiting += Double(byteCount)
            let pause = pace.pause(beforeApplying: byteCount, waitingByteCount: Int(waiting))
            let written = min(waiting, (interval + pause) / .seconds(1) * diskSpeed)
            waiting -= written
            pace.wrote(2_000_000, in: .seconds(2e6 / diskSpeed))
            most = max(most, waiting)
            longest = max(longest, pause)
        }
        return (longest, most)
    }

    @Test func `what waits is limited however much memory there is`() {
        var pace = WritePace(limitByteCount: 100 << 30)
        pace.wrote(100_000_000, in: .seconds(1))
        #expect(pace.pause(beforeApplying: 1_000_000, waitingByteCount: 400 << 20) == .zero)
        #expect(
            pace.pause(beforeApplying: 1_000_000, waitingByteCount: 1 << 30) >= .milliseconds(15))
    }

    @Test func `writers are slower than the disk before twice the backlog is the replay limit`() {
        var pace = WritePace(limitByteCount: 100 << 30)
        pace.replayByteCountMax = 1 << 30
        pace.wrote(100_000_000, in: .seconds(1))
        #expect(pace.pause(beforeApplying: 1_000_000, waitingByteCount: 256 << 20) == .zero)
        #expect(
            pace.pause(beforeApplying: 1_000_000, waitingByteCount: 400 << 20) > .milliseconds(10))
    }

    @Test func `unsealed rows count only under a small budget, and only during a flush`() {
        func pace(budget: Int) -> WritePace {
            var pace = WritePace(
                limitByteCount: MemoryBudget(byteCount: budget).unflushedByteCountMax)
            pace.unsealedByteCount = 200 << 20
            return pace
        }
        let (small, large): (WritePace, WritePace) = (
            pace(budget: 512 << 20), pace(budget: 4 << 30)
        )
        #expect(small.waitingByteCount(sealedByteCount: 0) == 0)
        #expect(small.waitingByteCount(sealedByteCount: 64 << 20) == 264 << 20)
        #expect(large.waitingByteCount(sealedByteCount: 1 << 30) == 1 << 30)
    }

    @Test func `at the limit of the smallest budget, a pause lasts as long as the write's flush`() {
        let limit: Int = MemoryBudget(byteCount: 512 << 20).unflushedByteCountMax
        var pace = WritePace(limitByteCount: limit)
        pace.wrote(100_000_000, in: .seconds(1))
        let pause = pace.pause(beforeApplying: 1_000_000, waitingByteCount: limit)
        #expect(pause > .milliseconds(9) && pause < .milliseconds(11))
    }

    @Test func `who writes slower than the disk never waits`() {
        let run = write(byteCount: 1_000_000, every: .milliseconds(10), diskSpeed: 200e6)
        #expect(run.longestPause == .zero)
    }

    @Test(arguments: [20e6, 50e6, 90e6])
    func `who writes faster is slowed in short pauses, and memory stays within its limit`(
        diskSpeed: Double
    ) {
        let run = write(byteCount: 1_000_000, every: .milliseconds(1), diskSpeed: diskSpeed)
        #expect(run.longestPause > .zero)
        // About as long as the disk takes for what was written.
        #expect(run.longestPause <= .seconds(2 * 1_000_000 / diskSpeed))
        #expect(run.mostWaiting < 300e6)
    }
}
