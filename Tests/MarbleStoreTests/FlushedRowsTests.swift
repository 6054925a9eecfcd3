import MarbleArrow
import MarbleEnvironment
import Testing

@testable import MarbleStore

@Suite struct FlushedRowsTests {
    private typealias Row = StoreFixtures.Row

    private let configuration: StoreConfiguration = StoreFixtures.filedConfiguration(
        VirtualFileSystem(), sealedRowCount: 100)

    private func batch(_ numbers: Range<Int>) -> ArrowRecordBatch {
        StoreFixtures.batch(numbers.map { Row(key: "key \(1000 + $0)", value: Int64($0)) })
    }

    private func memoryRowCount(of capture: TableCapture) -> Int {
        capture.chunks.reduce(0) { $0 + ($1?.rows.stored == nil ? $1?.liveCount ?? 0 : 0) }
    }

    @Test(arguments: [false, true])
    func `a capture reads flushed rows from their files`(isKeyed: Bool) throws {
        let table: any ShardStore =
            isKeyed
            ? KeyedTable(
                schema: StoreFixtures.schema, keyColumns: [0], configuration: configuration)
            : AppendTable(schema: StoreFixtures.schema, configuration: configuration)
        for start in stride(from: 0, to: 250, by: 50) {
            table.upsert(batch(start..<start + 50), version: 1)
        }
        _ = try table.delete(batch(90..<110), keyColumns: [0], version: 2)
        let order: StoreScanOrder = isKeyed ? .keyAscending : .stored
        var capture: TableCapture = table.capture()
        let expected: [Row] = try StoreFixtures.rows(capture, order: order)
        _ = try table.delete(batch(0..<10), keyColumns: [0], version: 3)

        capture.releaseFlushedRows()
        #expect(memoryRowCount(of: capture) == 230)
        let jobs: [RunJob] = table.takeJobs()
        try #require(jobs.count == 2)
        for (job, left) in zip(jobs, [140, 50]) {
            try job.run()
            capture.releaseFlushedRows()
            #expect(memoryRowCount(of: capture) == left)
            #expect(try StoreFixtures.rows(capture, order: order) == expected)
        }
        #expect(capture.sealedByteCount == 0)
        guard isKeyed else { return }
        let found: [Int] = try capture.rows(
            withKeys: batch(0..<250).select([0]), schema: StoreFixtures.schema
        ).found
        #expect(found == Array(0..<90) + Array(110..<250))
    }

    @Test func `a waiting merge releases the memory of its flushed inputs`() throws {
        let table: KeyedTable = KeyedTable(
            schema: StoreFixtures.schema, keyColumns: [0], configuration: configuration)
        table.upsert(batch(0..<100), version: 1)
        table.upsert(batch(50..<150), version: 2)
        table.compact()
        var jobs: [RunJob] = table.takeJobs()
        let merge: RunJob = try #require(jobs.last { $0.isMerge })
        jobs.removeAll(where: \.isMerge)
        weak var flush: RunJob?
        flush = jobs.last
        var earlier: TableCapture? = table.capture()
        while !jobs.isEmpty { try jobs.removeFirst().run() }
        table.placeFiles()
        merge.releaseFlushedRows()

        // A snapshot that was captured before the flush still finds its files.
        #expect(try earlier?.storedRuns().flatMap(\.parts).flatMap(\.files).count == 2)
        earlier = nil
        #expect(flush == nil)
        try merge.run()
        table.placeFiles()
        #expect(try StoreFixtures.rows(table.capture(), order: .keyAscending).count == 150)
    }
}
