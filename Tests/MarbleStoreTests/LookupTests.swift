import MarbleArrow
import MarbleEnvironment
import MarbleQuery
import Testing

@testable import MarbleStore

/// Lookups of scattered rows in a file with many batches.
@Suite struct LookupTests {
    private typealias Row = StoreFixtures.Row

    private let directory = TableDirectory(fileSystem: VirtualFileSystem(), path: "/tables")

    /// The keys ascend, and share their first eight bytes.
    private static func row(_ number: Int) -> Row {
        Row(key: "shared prefix \(100_000 + number)", value: Int64(number))
    }

    private func file(_ batches: [ArrowRecordBatch], keyColumns: [Int], compresses: Bool) throws
        -> TableFile
    {
        var writer = try TableFileWriter(
            directory, name: "t", schema: batches[0].schema, keyColumns: keyColumns,
            compresses: compresses)
        for batch in batches { try writer.append(batch) }
        return try writer.finish()
    }

    private func capture(_ rows: [Row], batchRowCount: Int, keyColumns: [Int], compresses: Bool)
        throws -> TableCapture
    {
        let batches: [ArrowRecordBatch] = stride(from: 0, to: rows.count, by: batchRowCount).map {
            StoreFixtures.batch(Array(rows[$0...].prefix(batchRowCount)))
        }
        let file: TableFile = try file(batches, keyColumns: keyColumns, compresses: compresses)
        let part = RunPart(runID: 1, files: [file], places: file.chunks.indices.map { UInt32($0) })
        return TableCapture(
            chunks: file.chunks.map { RowChunk($0, level: .sealed) },
            runs: [TableRun(id: 1, rowCount: rows.count, sealCount: 1, parts: [part])],
            rowCount: rows.count)
    }

    private func values(
        of numbers: [Int], in capture: TableCapture, order: StoreScanOrder = .stored
    ) throws -> [Int] {
        var scan = try StoreScan(
            capture, schema: StoreFixtures.schema, columns: [1], order: order, offset: 0,
            rowCountMax: nil, limit: StoreFixtures.limit, keyColumns: [0],
            keys: StoreFixtures.keys(numbers.map { Self.row($0).key }))
        var values: [Int] = []
        while let batch = try scan.next() {
            values += (0..<batch.rowCount).map { Int(batch.columns[0].int64(at: $0)) }
        }
        return values
    }

    /// Changes the last value of a column.
    private func damage(_ column: Int, of chunk: ChunkRows) throws {
        let array: ArrowArray = try #require(chunk.checked(columns: [column]).searchable(column))
        let end: Int =
            array.type.byteWidth.map { $0 * array.length }
            ?? array.offsets.offset(at: array.length, width: 4)
        array.values.withUnsafeBytes { UnsafeMutableRawBufferPointer(mutating: $0)[end - 1] ^= 4 }
    }

    @Test(arguments: [false, true])
    func `the rows of consecutive batches are copied into one chunk`(compresses: Bool) throws {
        var stored: TableCapture = try capture(
            (0..<20_000).map(Self.row), batchRowCount: 1000, keyColumns: [0], compresses: compresses
        )
        _ = try IndexFiles(in: directory).requiredIndex(of: stored.placedFiles[0].file, on: [1])
        stored.chunks[0]?.kill(499)
        let scattered: [Int] = Array(stride(from: 0, to: 20_000, by: 499))
        // One batch has too many rows to copy, and separates the others.
        let mixed: [Int] = Set(scattered + stride(from: 7000, to: 7900, by: 3)).sorted()
        for (numbers, chunkCount) in [(scattered, 1), (mixed, 3)] {
            let live: [Int] = numbers.filter { $0 != 499 }
            let list: String = numbers.map { "\($0)" }.joined(separator: ", ")
            let condition = try RowCondition("value in (\(list))", schema: StoreFixtures.schema)
            let selection = try ScanSelection(
                stored, condition, schema: StoreFixtures.schema, keyColumns: [0], columns: nil,
                isOrdered: false,
                index: IndexLookup(condition, indexes: [[1]], schema: StoreFixtures.schema))
            #expect(selection.chunks.count == chunkCount)
            #expect(selection.bitmapByteCount == (chunkCount == 1 ? 0 : 128))
            #expect(selection.extent.batchCount == 20 && selection.extent.rowCount == live.count)
            #expect(
                try StoreFixtures.rows(TableCapture(chunks: selection.chunks), order: .stored)
                    == live.map(Self.row))
            #expect(try values(of: numbers.reversed(), in: stored) == live)
            #expect(try values(of: numbers, in: stored, order: .keyDescending) == live.reversed())
        }
    }

    @Test(arguments: [false, true])
    func `a lookup verifies the blocks of its rows, and no others`(compresses: Bool) throws {
        let stored: TableCapture = try capture(
            (0..<16_000).map(Self.row), batchRowCount: 16_000, keyColumns: [0],
            compresses: compresses)
        #expect(try values(of: [5, 15_999], in: stored) == [5, 15_999])
        try damage(1, of: stored.rows(at: 0))
        #expect(try values(of: [5], in: stored) == [5])
        #expect(throws: StoreError.self) { try values(of: [15_999], in: stored) }
    }

    @Test(arguments: [false, true])
    func `a removal takes the first copies, and reads no batch after them`(compresses: Bool) throws
    {
        let rows: [Row] = (0..<5000).map { Self.row($0 % 700) }
        var stored: TableCapture = try capture(
            rows, batchRowCount: 500, keyColumns: [], compresses: compresses)
        _ = try IndexFiles(in: directory).requiredIndex(of: stored.placedFiles[0].file, on: [1])
        try damage(1, of: stored.rows(at: 9))
        var removal = RowMultiset(StoreFixtures.batch([600, 3, 600, 3, 3, 600].map(Self.row)))
        try stored.remove(&removal, at: 0..<stored.chunkCount)
        let dead: [Int] = rows.indices.filter { stored.chunks[$0 / 500]?.isLive($0 % 500) != true }
        #expect(dead == [3, 600, 703, 1300, 1403, 2000])
    }

    @Test(arguments: [[0], [0, 1]])
    func `strings that begin alike are found`(keyColumns: [Int]) throws {
        var (ends, longest): ([String], [String]) = ([""], [""])
        for _ in 0..<5 {
            longest = longest.flatMap { end in ["\0", "a", "ÿ"].map { end + $0 } }
            ends += longest
        }
        let names: [String] = (["", "\0", "s", "z"] + ends.map { "shared prefix" + $0 }).sorted {
            $0.utf8.lexicographicallyPrecedes($1.utf8)
        }
        let all: [Row] = names.enumerated().flatMap { number, name -> [Row] in
            let count: Int = keyColumns.count == 1 ? 1 : number == 200 ? 170 : 1 + number % 3
            return (0..<count).map { Row(key: name, value: Int64($0)) }
        }
        let written: [Row] = all.indices.filter { $0 % 5 != 3 }.map { all[$0] }
        let stored: TableCapture = try capture(
            written, batchRowCount: 50, keyColumns: keyColumns, compresses: false)
        let sought = SoughtKeys(
            ChunkKeys(of: StoreFixtures.batch(all), columns: keyColumns),
            rows: Array(0..<UInt32(all.count)))
        // Past the filter, which would hide most mistakes about missing keys.
        let found: [FoundKey] = try stored.placedFiles[0].file.find(Array(all.indices), of: sought)
        #expect(found.map { all[$0.position] } == written)
        #expect(found.map { $0.chunk * 50 + $0.row } == Array(written.indices))
    }

    @Test func `a removal confirms the batches of its candidates`() throws {
        let batches: [ArrowRecordBatch] = [0..<100, 100..<200].map {
            StoreFixtures.batch($0.map(Self.row))
        }
        let stored: TableFile = try file(batches, keyColumns: [], compresses: false)
        _ = try IndexFiles(in: directory).requiredIndex(of: stored, on: [1])
        var configuration: StoreConfiguration = StoreFixtures.configuration
        configuration.files = TableFilesConfiguration(directory: directory, tableID: 1)
        let table = AppendTable(schema: StoreFixtures.schema, configuration: configuration)
        let part = StoredRun.Part(runID: 1, files: [stored], liveness: [[], []])
        try table.restore(StoredRun(id: 1, rowCount: 200, sealCount: 1, parts: [part]))
        let removal = RowMultiset(StoreFixtures.batch([5, 199].map(Self.row)))
        #expect(try table.remove(removal, version: 1) == 2)
        try damage(0, of: stored.chunks[1])
        #expect(throws: StoreError.self) { try directory.lookups.confirm() }
    }

    @Test func `a write confirms the batches by which it chose another`() throws {
        let stored: TableCapture = try capture(
            (0..<400).map(Self.row), batchRowCount: 100, keyColumns: [0], compresses: false)
        let sought = SoughtKeys(
            ChunkKeys(of: StoreFixtures.batch([Self.row(5)]), columns: [0]), rows: [0])
        let found: [FoundKey] = try stored.placedFiles[0].file.find(
            [0], of: sought, noting: directory.lookups)
        #expect(found.map(\.row) == [5])
        try damage(0, of: stored.rows(at: 2))
        #expect(throws: StoreError.self) { try directory.lookups.confirm() }
    }
}
