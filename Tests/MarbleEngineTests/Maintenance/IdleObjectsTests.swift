import Testing

@testable import MarbleEngine

@Suite struct IdleObjectsTests {
    @Test func `a staging table is abandoned after an hour without a write`() {
        var tables = IdleObjects()
        let start = ContinuousClock.now
        #expect(tables.update([("idle", 5), ("busy", 6)], now: start) == [])
        #expect(tables.update([("idle", 5), ("busy", 7)], now: start + .seconds(3599)) == [])
        #expect(tables.update([("idle", 5), ("busy", 7)], now: start + .seconds(3600)) == ["idle"])
    }
}
