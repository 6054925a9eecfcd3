import Testing

@testable import MarbleDB

struct RollupLifeTests {
    private func time(_ seconds: Int64) -> CommitTime {
        CommitTime(microseconds: seconds * 1_000_000)
    }

    @Test func `late rows are logged every ten minutes, and reported for a day`() {
        var progress = RollupProgress()
        let warnings = [0, 599, 600].map { progress.noteLateRows(-1...1, at: time($0)) }
        #expect(warnings == [true, false, true])
        let rows = progress.lateRows(at: time(86_999))
        #expect(rows?.start == -1_000_000)
        #expect(rows?.end == 1_000_000)
        #expect(progress.lateRows(at: time(87_000)) == nil)
    }

    @Test func `only recomputations that cover the late rows end their report`() {
        var progress = RollupProgress()
        _ = progress.noteLateRows(0...9_000_000, at: time(0))
        let ranges: [Range<Int64>] = [
            -5..<0, 1..<2, 20_000_000..<30_000_000, 0..<7, 7..<10_000_000,
        ]
        for times in ranges {
            #expect(progress.lateRows(at: time(0)) != nil)
            progress.noteRecomputation(of: times)
        }
        #expect(progress.lateRows(at: time(0)) == nil)
    }

    @Test func `a lagging rollup keeps the buckets that it may still change`() {
        var view = MaterializedView(id: "id", name: "v", stagingTable: "s")
        view.freeze = MaterializedView.Freeze(timeColumn: "t", retentionSecondsMin: 60)
        let retention = BucketRetention(of: view, period: .seconds(100), column: "b")
        #expect(retention.expiryTime(at: time(1000), watermark: nil) == time(1000))
        #expect(retention.expiryTime(at: time(1000), watermark: time(500)) == time(535))
    }

    @Test func `the buckets of pruned groups never open again`() {
        var position = ViewProgress.Position()
        position.frozenMicroseconds = 0
        let pruned = [10_000, 10_599, 10_600].map { (seconds: Int64) in
            RollupWork(
                advancing: &position, watermark: time(seconds), origin: time(seconds), cutoff: nil,
                recomputation: nil
            ).pruningTime
        }
        #expect(pruned == [time(6400), nil, time(7000)])
        #expect(position.frozenMicroseconds == time(7000).microseconds)
    }

    @Test(arguments: [false, true])
    func `only a marked command allows the retention of a view`(isMarked: Bool) throws {
        var change = try OptionChange([("retention", "1 day")], table: "v")
        change.allowsViewRetention = isMarked
        var decoded: OptionChange?
        if case .setOptions(_, let own) = try CommandDecoder.decode(
            CommandEncoder.setOptions(id: 1, change))
        {
            decoded = own
        }
        #expect(decoded == change)
    }
}
