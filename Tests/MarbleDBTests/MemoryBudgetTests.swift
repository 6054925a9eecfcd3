import MarbleArrow
import MarbleEnvironment
import MarbleStore
import Testing

@testable import MarbleDB

/// A database with the smallest budget, whose flushes run only when a test runs them.
@Suite struct MemoryBudgetTests {
    private let log: LoggedDatabase
    private var database: Database { log.database }

    init() {
        var configuration: DatabaseConfiguration = DatabaseConfiguration()
        configuration.memoryByteCountMax = DatabaseConfiguration.memoryByteCountMin
        log = LoggedDatabase(
            Database(
                configuration: configuration, fileSystem: VirtualFileSystem(), directory: "tables",
                sealedRowCount: 20_000, hasThreads: false))
    }

    private func rows(_ ids: Range<Int64>) -> [DatabaseFixtures.Row] {
        ids.map { DatabaseFixtures.Row(id: $0, price: 1) }
    }

    @Test func `past the limit, writes slow down but do not wait for the whole flush`() throws {
        let jobs: FileJobs = try #require(database.files).jobs
        func pause(ofWriting count: Int64) throws -> Duration {
            let before: Duration = jobs.writePauses
            try log.write(rows(0..<count))
            return jobs.writePauses - before
        }
        try log.create()
        #expect(try pause(ofWriting: 20_000) == .zero)
        jobs.setMemoryLimit(byteCount: jobs.sealedByteCount + 1)
        let first: Duration = try pause(ofWriting: 8000)
        let second: Duration = try pause(ofWriting: 8000)
        // These pauses are computed, not measured. Small writes to other tables wait behind them.
        #expect(.zero < first && first < second && second < .milliseconds(500))

        database.runFileJobs()
        #expect(try pause(ofWriting: 8000) == .zero)
    }

    @Test(arguments: [false, true])
    func `the snapshot of a refresh releases its sealed rows after their flush`(isPartitioned: Bool)
        throws
    {
        try log.create(primaryKey: ["id"])
        if isPartitioned {
            try log.commit(database.commands.partitionTableCommand(name: "t", partitionBy: "id"))
        }
        try log.write(rows(0..<20_000))
        try log.write(rows(19_000..<21_000))
        let fields: [ArrowField] = DatabaseFixtures.schema.fields
        try log.commit(
            database.commands.redefineTableCommand(
                name: "t",
                schemaMessage: DatabaseFixtures.schemaMessage(ArrowSchema([fields[1], fields[3]])),
                renamed: [:], defaults: nil, columnsUnchangedSince: nil))
        var snapshot: RefreshSnapshot = try RefreshSnapshot(
            database.reader.state(of: ["t"]), of: [], after: nil, in: database)
        let fitsBefore: Bool = snapshot.releaseFlushedRows()
        database.runFileJobs()
        let fitsAfter: Bool = snapshot.releaseFlushedRows()
        #expect(!fitsBefore && fitsAfter)

        let scan: TableScan = try database.reader.scan(ScanRequest(table: "t"), of: snapshot.state)
        var ids: [Int64] = []
        while let batch = try scan.next() {
            ids += (0..<batch.rowCount).map { batch.columns[0].int64(at: $0) }
        }
        let isComplete: Bool = ids.sorted() == Array(0..<21_000)
        #expect(isComplete)
    }

    @Test func `an idle process above its budget rarely trims, until its memory grows`() {
        let budget: MemoryBudget = database.storage.budget
        var schedule: TrimSchedule = TrimSchedule()
        let idle: [(trims: Bool, pause: Duration)] = (0..<1000).map { _ in
            schedule.check(usedByteCount: 400 << 20, budget: budget)
        }
        let trimCount: Int = idle.filter(\.trims).count
        #expect(trimCount == 11)
        #expect(idle.last?.pause == .seconds(1))

        schedule.noteTrim(usedByteCount: 350 << 20)
        let (trims, pause) = schedule.check(usedByteCount: 400 << 20, budget: budget)
        #expect(trims && pause == .milliseconds(50))
    }

    @Test func `complete scratch tables share one limit`() throws {
        let schema: ArrowSchema = ArrowSchema([ArrowField(WeightedRows.weightColumn, .int8)])
        func scratch(rowCount: Int) throws -> WeightedRows {
            var rows: WeightedRows = try WeightedRows(schema: schema, in: database)
            try rows.append(
                ArrowRecordBatch(
                    schema: schema, columns: [.repeating(Int8(1), rowCount, as: .int8)]))
            try rows.finish()
            return rows
        }
        // With its overhead, each of the large tables counts as 10 MB.
        var tables: [WeightedRows] = [try scratch(rowCount: 300_000), try scratch(rowCount: 100)]
        #expect(database.storage.load.counters.fileCount == 0)
        tables.append(try scratch(rowCount: 300_000))
        #expect(database.storage.load.counters.fileCount == 1)
        #expect(tables.map(\.rowCount) == [300_000, 100, 300_000])

        tables = []
        _ = try scratch(rowCount: 300_000)
        #expect(database.storage.load.counters.fileCount == 1)
    }
}
