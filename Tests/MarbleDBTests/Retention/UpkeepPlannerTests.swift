import MarbleArrow
import MarbleEnvironment
import MarbleRaft
import MarbleReplication
import MarbleStore
import NIOCore
import Testing

@testable import MarbleDB

@Suite struct UpkeepPlannerTests {
    /// Applies what the planner proposes in each second of a range, and returns those seconds.
    private func run(
        _ planner: inout UpkeepPlanner, _ table: TimedTable, _ seconds: Range<Int64>,
        isLeader: Bool = true
    ) throws -> [Int64] {
        try seconds.filter { second in
            let commands = planner.commands(
                at: TimedTable.time(second), uptime: .seconds(second), isLeader: isLeader)
            for command in commands { try table.log.commit(command) }
            table.settle()
            return !commands.isEmpty
        }
    }

    @Test func `the leader proposes an expiry only when a row is due`() throws {
        let table = try TimedTable()
        try table.write([.init(id: 1, time: 10), .init(id: 2, time: 30), .init(id: 3, time: nil)])
        var planner = UpkeepPlanner(table.database)
        #expect(try run(&planner, table, 0..<120) == [111])
        #expect(try run(&planner, table, 120..<140, isLeader: false) == [])
        #expect(try run(&planner, table, 140..<200) == [140])
        #expect(try table.rows.map(\.id) == [3])
    }

    @Test func `a table that was filled under another name is examined at once`() throws {
        let table = try TimedTable(options: ["retention": "1 day", "retention_column": "at"])
        var planner = UpkeepPlanner(table.database)
        #expect(try run(&planner, table, 90_000..<90_001) == [])
        try table.write(TimedTable.ascending(0..<3))
        try table.log.commit(table.database.commands.renameTableCommand(name: "t", to: "u"))
        #expect(try run(&planner, table, 90_001..<90_002) == [90_001])
    }

    @Test func `a shorter period takes effect at once, and its rows are counted beforehand`() throws
    {
        let table = try TimedTable(options: ["retention": "30 days", "retention_column": "at"])
        try table.write(TimedTable.ascending(0..<150))
        var planner = UpkeepPlanner(table.database)
        #expect(try run(&planner, table, 200..<201) == [])
        let change = try OptionChange([("retention", "80 s")], table: "t")
        let (command, options) = try table.database.commands.setOptionsCommand(name: "t", change)
        let forecast = try table.database.catalog.forecastExpiry(
            of: "t", under: options, at: TimedTable.time(201))
        if case .rowCount(let count) = forecast {
            #expect(count == 121)
        } else {
            Issue.record("all rows are here")
        }
        try table.log.commit(command)
        #expect(try run(&planner, table, 201..<202) == [201])
        #expect(try table.rows.count == 29)
    }

    @Test(arguments: [TimedTable.Kind.keyed, .partitionedKeyed])
    func `an idle table loses its files without live rows`(kind: TimedTable.Kind) throws {
        let table = try TimedTable(kind, options: [:], sealedRowCount: 5000)
        try table.write(TimedTable.ascending(0..<1000))
        try table.log.commit(table.database.commands.compactTableCommand(name: "t"))
        try table.write(TimedTable.ascending(0..<999), "delete")
        var planner = UpkeepPlanner(table.database)
        _ = try run(&planner, table, 0..<30)
        #expect(table.files.count == 1, "a small file with a live row isn't worth a rewrite")
        try table.write(TimedTable.ascending(999..<1000))
        #expect(try run(&planner, table, 30..<90).count == 1)
        #expect(table.files == [])
        #expect(try table.rows == TimedTable.ascending(999..<1000))
    }

    @Test func `a run is rewritten for rows that never expire, but not for those that soon will`()
        throws
    {
        let table = try TimedTable(.keyless, sealedRowCount: 100_000)
        try table.write(
            (0..<100_000).map { .init(id: $0, time: $0 < 80_000 ? 0 : $0 < 99_990 ? 20 : nil) })
        table.settle()
        var planner = UpkeepPlanner(table.database)
        #expect(try run(&planner, table, 101..<120) == [101])
        #expect(table.database.storage.tableFiles.map(\.file.rowCount) == [100_000])
        #expect(try run(&planner, table, 120..<160).count == 2)
        #expect(table.database.storage.tableFiles.map(\.file.rowCount) == [10])
    }

    @Test func `an entry is requested if the newest snapshot keeps obsolete files`() throws {
        let table = try TimedTable(options: [:])
        for parity in [0, 1] as [Int64] {
            try table.write(TimedTable.ascending(0..<200).filter { $0.id % 2 == parity })
        }
        table.settle()
        try table.log.commit(table.database.commands.compactTableCommand(name: "t"))
        func snapshot() throws {
            _ = try SnapshotChunks(of: table.database)
            table.database.snapshotsKept([table.database.lastApplied])
        }
        try snapshot()
        var planner = UpkeepPlanner(table.database)
        #expect(try run(&planner, table, 0..<20, isLeader: false).count == 1)
        #expect(table.database.maintain())
        try snapshot()
        #expect(try table.disk.list("tables") == table.files)
        #expect(table.files.count == 1 && !table.database.maintain())
    }

    @Test func `files are measured for as long as a scan keeps them`() throws {
        let table = try TimedTable(.keyless)
        try table.write(TimedTable.ascending(0..<100))
        table.settle()
        let byteCount = table.database.storage.tableFiles[0].file.byteCount
        var retired = RetiredFiles()
        var scan: TableScan? = try table.database.scan(ScanRequest(table: "t"))
        #expect(table.database.measure(&retired, uptime: .seconds(1)) == RetiredFiles.Usage())
        try table.expire(at: 500)
        let usage = table.database.measure(&retired, uptime: .seconds(8))
        #expect(usage.readByteCount == byteCount && usage.readAge == .seconds(7))
        #expect(try scan?.next()?.rowCount == 100)
        scan = nil
        #expect(table.database.measure(&retired, uptime: .seconds(9)) == RetiredFiles.Usage())
    }
}
