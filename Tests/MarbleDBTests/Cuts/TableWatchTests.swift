import Dispatch
import MarbleArrow
import MarbleRaft
import Testing

@testable import MarbleDB

@Suite struct TableWatchTests {
    typealias Row = DatabaseFixtures.Row

    private let log = LoggedDatabase()
    private var database: Database { log.database }

    private func contents(_ state: DatabaseState) throws -> [String: [Row]] {
        var contents: [String: [Row]] = [:]
        for outline in state.outlines {
            let scan = try database.reader.scan(ScanRequest(table: outline.askedName), of: state)
            contents[outline.askedName] = []
            while let batch = try scan.next() {
                contents[outline.askedName]? += DatabaseFixtures.rows(batch)
            }
        }
        return contents
    }

    @Test(arguments: [nil, ["a", "B"]] as [[String]?], 1...4 as ClosedRange<UInt64>)
    func `a watch has the state of every index since it began`(
        names: [String]?, seed: UInt64
    ) async throws {
        var random = SeededGenerator(seed: seed)
        for name in ["a", "b"] { try log.create(name, primaryKey: ["id"]) }
        let watch = try await database.watches.begin(names) { $0() }
        var expected = [database.lastApplied: try contents(database.reader.state(of: names))]
        for step in 0..<80 {
            let tables = ["a", "b", "c"].shuffled(using: &random)
            let (table, other) = (tables[0], tables[1])
            switch Int.random(in: 0..<12, using: &random) {
            case _ where !database.catalog.hasTable(named: table):
                try log.create(table, primaryKey: ["id"])
            case 0: try log.commit(database.dropTableCommand(name: table))
            case 1: try log.commit(database.commands.truncateTableCommand(name: table))
            case 2 where !database.catalog.hasTable(named: other):
                try log.commit(database.commands.renameTableCommand(name: table, to: other))
            default: try log.write([Row(id: Int64(step % 5), price: Double(step))], table: table)
            }
            expected[database.lastApplied] = try contents(database.reader.state(of: names))
        }
        for (index, tables) in expected {
            let state = try #require(await watch.state(at: index))
            #expect(state.index == index)
            #expect(try contents(state) == tables)
        }
    }

    @Test func `a watch has no state before its start, and the current one at a later no-op`()
        async throws
    {
        try log.create()
        try log.write([Row(id: 1)])
        let watch = try await database.watches.begin(["t"]) { $0() }
        #expect(watch.first.index == 2)
        #expect(try await watch.state(at: 1) == nil)
        let state = try #require(await watch.state(at: 3))
        #expect(try contents(state) == ["t": [Row(id: 1)]])
    }

    @Test func `a watch waits for the entry that is being applied on another thread`() async throws
    {
        try log.create()
        let (database, release) = (database, DispatchSemaphore(value: 0))
        await withCheckedContinuation { isHeld in
            DispatchQueue.global().async {
                database.progress.betweenEntries {
                    isHeld.resume()
                    release.wait()
                    database.progress.advance(to: 2)
                }
            }
        }
        let watch = try await database.watches.begin(["t"]) { job in
            DispatchQueue.global().async(execute: job)
            release.signal()
        }
        #expect(watch.first.index == 2)
    }

    @Test func `restoring a snapshot ends a watch`() async throws {
        let other = LoggedDatabase()
        for each in [log, other] { try each.create() }
        for id in 1...2 { try other.write([Row(id: Int64(id))]) }
        let watch = try await database.watches.begin(["t"]) { $0() }
        try database.restore(from: SnapshotChunks(of: other.database), index: 3)
        #expect(try await watch.state(at: 2) == nil)
        try other.write([Row(id: 3)])
        _ = database.apply([other.entries[3]])
        #expect(try await watch.state(at: 2) == nil)
    }
}
