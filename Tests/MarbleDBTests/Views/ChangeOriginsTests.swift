import Testing

@testable import MarbleDB

struct ChangeOriginsTests {
    /// Refresh `n` commits at the index `10 * n`, and has the origin `100 * n`.
    private func entry(_ number: Int) -> ChangeOrigins.Entry {
        ChangeOrigins.Entry(index: UInt64(10 * number), microseconds: Int64(100 * number))
    }

    @Test func `an origin is kept until all readers have consumed its refresh`() {
        let origins: ChangeOrigins = ChangeOrigins(entries: [entry(1), entry(2), entry(3)])
        #expect(origins.unconsumed(byViewsAt: [30, 10]) == [entry(2), entry(3)])
        #expect(origins.unconsumed(byViewsAt: [30]).isEmpty)
        #expect(origins.unconsumed(byViewsAt: []).isEmpty)
    }

    @Test func `merging makes no change later, and spares a prompt reader`() throws {
        var origins: ChangeOrigins = ChangeOrigins()
        for number in 1...1000 {
            origins.entries.append(entry(number))
            origins.entries = origins.unconsumed(byViewsAt: [0, entry(number - 1).index])
            #expect(origins.entries.last == entry(number))
        }
        #expect(origins.entries.count == ChangeOrigins.entryCountMax)
        for number in 1...1000 {
            let time: CommitTime = try #require(origins.time(from: entry(number).index))
            let error: Int64 = entry(number).microseconds - time.microseconds
            #expect(error >= 0 && error < 10_000)
        }
    }

    @Test func `a change gets its origin or its commit time, and the clock never goes back`() {
        let earlier: ChangeOrigins.Entry = ChangeOrigins.Entry(index: 40, microseconds: 0)
        var clock: FreezeClock = FreezeClock(
            origins: ChangeOrigins(entries: [entry(1), entry(3), earlier]),
            time: CommitTime(microseconds: 150))
        var times: [Int64] = []
        let changes: [(UInt64, Int64)] = [(10, 900), (20, 250), (30, 900), (40, 900), (50, 950)]
        for (index, committed) in changes {
            let time: CommitTime = clock.advance(
                toChangeAt: index, committed: CommitTime(microseconds: committed))
            times.append(time.microseconds)
        }
        #expect(times == [150, 250, 300, 300, 950])
    }

    @Test func `a record of removals is stored among the origins, and is none of them`() {
        let record: RemovalRecord = RemovalRecord(
            last: CommitTime(microseconds: 9), cleanup: DelayedCleanup(start: 2, end: 7))
        var position: ViewProgress.Position = ViewProgress.Position()
        position.microseconds = 50
        position.earlierOrigins = [entry(1)]
        #expect(position.removals == RemovalRecord(last: CommitTime(microseconds: 50)))
        let origins: ChangeOrigins = ChangeOrigins(entries: record.entries + [entry(1)])
        position.earlierOrigins = origins.entries
        #expect(position.removals == record)
        #expect(origins.time(from: 1)?.microseconds == 100)
        #expect(origins.unconsumed(byViewsAt: [0]) == [entry(1)])
    }

    @Test func `the request for a build has only the members that every release writes`() throws {
        let view: MaterializedView = MaterializedView(id: "id", name: "v", stagingTable: "s")
        var positions: NamedPositions = NamedPositions()
        positions.apply(ViewTransition.positions(of: view, value: ""), at: 1)
        let progress: ViewProgress = try #require(ViewProgress(of: view, in: positions))
        var position: ViewProgress.Position = ViewProgress.Position()
        let plain: String? = progress.advancing(to: position).value
        position.originMicroseconds = 1
        position.earlierOrigins = [entry(1)]
        position.frozenMicroseconds = 1
        #expect(progress.advancing(to: position).value == plain)
    }
}
