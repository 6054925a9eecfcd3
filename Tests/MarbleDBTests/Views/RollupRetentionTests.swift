import Testing

@testable import MarbleDB

/// A rollup whose buckets are frozen after 60 seconds, and the table `raw`. The time is 1,000 seconds.
struct RollupRetentionTests {
    private func rollup(source: String, period: Int, column: String = "t", yields: Bool = false)
        -> RollupRetention
    {
        var view: MaterializedView = MaterializedView(id: "id", name: "v", stagingTable: "s")
        view.sources = [MaterializedView.Source(table: source, columns: ["t"])]
        view.freeze = MaterializedView.Freeze(timeColumn: "t", retentionSecondsMin: 60)
        view.freeze?.readOnlyRelations = yields ? ["raw"] : nil
        return RollupRetention(
            view: view, rule: RetentionRule(table: "raw", column: "t", secondsMin: 60),
            retention: TableOptions.Retention(period: .seconds(period), column: column))
    }

    private func expirySeconds(_ rollup: RollupRetention, watermark: Int64?) -> Int64 {
        let time: CommitTime = rollup.expiryTime(
            at: CommitTime(microseconds: 1_000_000_000),
            watermark: watermark.map { CommitTime(microseconds: $0 * 1_000_000) })
        return time.microseconds / 1_000_000
    }

    @Test func `expiry waits for a rollup, but only briefly for one that yields`() {
        let (own, foreign): (RollupRetention, RollupRetention) = (
            rollup(source: "raw", period: 60), rollup(source: "raw", period: 60, yields: true)
        )
        #expect(expirySeconds(own, watermark: nil) == 1000)
        #expect(expirySeconds(own, watermark: 100) == 100)
        #expect(expirySeconds(foreign, watermark: 998) == 998)
        #expect(expirySeconds(foreign, watermark: 100) == 995)
        #expect(own.overdueTime(lag: .seconds(900)) == .seconds(890))
        #expect(foreign.overdueTime(lag: .seconds(900)) == .zero)
    }

    @Test func `rows behind a view outlive their bucket, even with a stored period that is short`()
    {
        #expect(expirySeconds(rollup(source: "view", period: 600), watermark: nil) == 1000)
        #expect(expirySeconds(rollup(source: "view", period: 60), watermark: nil) == 995)
        let short: RollupRetention = rollup(source: "view", period: 15)
        #expect(short.isConflicting)
        #expect(expirySeconds(short, watermark: nil) == 950)
    }

    @Test func `a rollup that expiry waits for protects only its own buckets of its own table`() {
        func expiredSeconds(beside others: [RollupRetention]) -> Int64? {
            RollupRetention.expiredTime(
                among: [rollup(source: "view", period: 60, yields: true)] + others,
                at: CommitTime(microseconds: 1_000_000_000),
                watermark: CommitTime(microseconds: 100_000_000)
            ).map { $0.microseconds / 1_000_000 }
        }
        func awaited(table: String, secondsMin: Double) -> RollupRetention {
            let own = rollup(source: "view", period: 60)
            return RollupRetention(
                view: own.view,
                rule: RetentionRule(table: table, column: "t", secondsMin: secondsMin),
                retention: own.retention)
        }
        #expect(expiredSeconds(beside: []) == 995)
        #expect(expiredSeconds(beside: [awaited(table: "raw", secondsMin: 60)]) == 95)
        #expect(expiredSeconds(beside: [awaited(table: "raw", secondsMin: 10)]) == 145)
        #expect(expiredSeconds(beside: [awaited(table: "other", secondsMin: 60)]) == 995)
    }

    @Test func `a long period behind a view lets the rollup lag`() {
        let long: RollupRetention = rollup(source: "view", period: 600)
        #expect(expirySeconds(long, watermark: 500) == 1000)
        #expect(expirySeconds(long, watermark: 100) == 635)
    }

    @Test func `a retention on another column is forbidden only for the source itself`() {
        #expect(rollup(source: "raw", period: 600, column: "other").isForbidden)
        #expect(!rollup(source: "view", period: 600, column: "other").isConflicting)
        let short: RollupRetention = rollup(source: "view", period: 1, column: "other")
        #expect(short.isConflicting && !short.isForbidden)
        #expect(expirySeconds(short, watermark: nil) == 995)
    }
}
