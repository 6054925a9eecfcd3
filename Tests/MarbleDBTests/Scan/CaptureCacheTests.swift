import MarbleArrow
import MarbleStore
import Testing

@testable import MarbleDB

extension Database {
    /// Compares the cached state of the whole catalog with the stores.
    func expectCurrentCaptures() throws {
        let state: DatabaseState = try reader.state(of: nil)
        let direct: DatabaseState = try reader.state(of: tables.map(\.name))
        #expect(state.tables.names.sorted() == direct.tables.names.sorted())
        #expect(state.holdings == direct.holdings && state.coverages == direct.coverages)
        #expect(state.hasMissingShards == direct.hasMissingShards)
        for (table, capture) in direct.tables.values {
            let cached: DatabaseState.Captured = try state.captured(table.name)
            #expect(cached.table === table)
            #expect(cached.capture.version == capture.version)
            #expect(cached.capture.rowCount == capture.rowCount)
        }
    }
}

@Suite struct CaptureCacheTests {
    private typealias Row = DatabaseFixtures.Row

    private let log = LoggedDatabase()
    private var database: Database { log.database }

    @Test func `a state of all tables captures only those that have changed`() async throws {
        for number in 0..<150 { try log.create("t\(number)") }
        let before: DatabaseState = try database.reader.state(of: nil)
        let watch: TableWatch = try await database.watches.begin(nil) { $0() }
        for table in ["t3", "t140", "t3"] { try log.write([Row(id: 1)], table: table) }
        let between: DatabaseState = try #require(await watch.state(at: before.index + 1))
        let states: [DatabaseState] = [before, between, try database.reader.state(of: nil)]
        #expect(try states.map { try $0.outline(of: "t3").rowCount } == [0, 1, 2])
        #expect(try states.map { try $0.outline(of: "t140").rowCount } == [0, 0, 1])
        #expect(database.catalog.captureCount == 152)
    }

    @Test(arguments: 1...4 as ClosedRange<UInt64>)
    func `the cache follows writes, maintenance and changes of the catalog`(seed: UInt64) throws {
        var random = SeededGenerator(seed: seed)
        for step in 0..<150 {
            let names: [String] = ["a", "b", "c"].shuffled(using: &random)
            switch Int.random(in: 0..<16, using: &random) {
            case _ where !database.catalog.hasTable(named: names[0]):
                try log.create(names[0], primaryKey: ["id"])
            case 0: try log.commit(database.dropTableCommand(name: names[0]))
            case 1: try log.commit(database.commands.truncateTableCommand(name: names[0]))
            case 2...4 where !database.catalog.hasTable(named: names[1]):
                try log.commit(database.commands.renameTableCommand(name: names[0], to: names[1]))
            case 5...7: _ = database.maintain()
            default: try log.write([Row(id: Int64(step))], table: names[0])
            }
            if Bool.random(using: &random) { try database.expectCurrentCaptures() }
        }
    }

    @Test func `maintenance releases a dropped table`() throws {
        try log.create()
        weak var table: Table?
        table = try database.reader.state(of: nil).captured("t").table
        try log.commit(database.dropTableCommand(name: "t"))
        _ = database.maintain()
        #expect(table == nil)
    }

    @Test func `a name in another case is resolved while only one table matches`() throws {
        for name in ["ab", "AB"] { try log.create(name) }
        let both: DatabaseState = try database.reader.state(of: nil)
        #expect(throws: DatabaseError.self) { try database.catalog.outline(of: "Ab") }
        try log.commit(database.dropTableCommand(name: "ab"))
        #expect(try database.catalog.outline(of: "Ab").name == "AB")
        #expect(try database.reader.state(of: nil).outline(of: "ab").name == "AB")
        #expect(try both.outline(of: "ab").name == "ab")
        #expect(throws: DatabaseError.self) { try both.outline(of: "Ab") }
        #expect(throws: DatabaseError.self) { try both.only(["ab", "AB"]) }
    }
}
