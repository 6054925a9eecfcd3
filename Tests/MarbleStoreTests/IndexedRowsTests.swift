import MarbleArrow
import MarbleEnvironment
import MarbleQuery
import Testing

@testable import MarbleStore

/// Searches through the hash indexes of a table without a key.
@Suite struct IndexedRowsTests {
    private typealias Row = StoreFixtures.Row

    private let configuration: StoreConfiguration = StoreFixtures.filedConfiguration(
        VirtualFileSystem(), sealedRowCount: 1 << 20)

    /// Each list of rows becomes a file.
    private func capture(_ files: [[Row]]) throws -> TableCapture {
        let table: AppendTable = AppendTable(
            schema: StoreFixtures.schema, configuration: configuration)
        for (number, rows) in files.enumerated() {
            table.upsert(StoreFixtures.batch(rows), version: UInt64(number + 1))
            table.seal()
            for job in table.takeJobs() { try job.run() }
            table.placeFiles()
        }
        return table.capture()
    }

    /// Also builds the indexes of the files.
    private func duplicate(in capture: TableCapture, on columns: [Int]) throws -> String? {
        try UniqueIndex(of: capture, on: columns, directory: configuration.files?.directory)
            .duplicate()
    }

    @Test(arguments: [[0], [1], [0, 1]])
    func `a removal finds the same rows with an index as without`(columns: [Int]) throws {
        func row(_ number: Int) -> Row {
            Row(key: "k\(number % 200)", value: number % 400 == 7 ? nil : Int64(number % 400))
        }
        let rows: [Row] = (0..<2000).map(row)
        let stored: TableCapture = try capture([Array(rows[..<1000]), Array(rows[1000...])])
        // Each row occurs five times. These remove some copies, too many, a null, and a row that only shares values.
        let removals: [[Row]] = [
            [3, 203, 3, 399].map(row), [3, 3, 3, 3, 5].map(row), [7, 8].map(row),
            [Row(key: "k1", value: 2)],
        ]
        for hasIndex in [false, true] {
            if hasIndex { _ = try duplicate(in: stored, on: columns) }
            #expect(stored.placedFiles.map { !$0.0.indexes.all.isEmpty } == [hasIndex, hasIndex])
            var (left, expected): (TableCapture, [Row]) = (stored, rows)
            for removal in removals {
                var multiset: RowMultiset = RowMultiset(StoreFixtures.batch(removal))
                try left.remove(&multiset, at: 0..<left.chunkCount)
                let found: [Row] = removal.compactMap {
                    expected.firstIndex(of: $0).map { expected.remove(at: $0) }
                }
                #expect(try multiset.remainder().rowCount == removal.count - found.count)
                #expect(try StoreFixtures.rows(left, order: .stored) == expected)
            }
        }
    }

    @Test(arguments: [[0], [1], [1, 0]])
    func `a removal looks up each row only in the file whose bounds include it`(columns: [Int])
        throws
    {
        let rows: [Row] = (1000..<4000).map { Row(key: "k\($0)", value: Int64($0) - 2500) }
        var stored: TableCapture = try capture(
            stride(from: 0, to: 3000, by: 1000).map { Array(rows[$0..<$0 + 1000]) })
        _ = try duplicate(in: stored, on: columns)
        let removed: [Row] = [1999, 0, 999, 1000, 1500].map { rows[$0] }
        let batch: ArrowRecordBatch = StoreFixtures.batch(removed)
        let probes: IndexProbes = IndexProbes(batch, columns: columns)
        #expect(
            stored.placedFiles.map { probes.hashes(for: $0.file.indexes.all[0]).count } == [
                2, 3, 0,
            ])
        var removal: RowMultiset = RowMultiset(batch)
        try stored.remove(&removal, at: 0..<stored.chunkCount)
        #expect(
            try StoreFixtures.rows(stored, order: .stored) == rows.filter { !removed.contains($0) })
    }

    @Test(arguments: [[0], [1], [1, 0]])
    func `a condition reads no index of a file whose bounds exclude its values`(columns: [Int])
        throws
    {
        let rows: [Row] = (1000..<4000).map { Row(key: "k\($0)", value: Int64($0) - 2500) }
        let stored: TableCapture = try capture(
            stride(from: 0, to: 3000, by: 1000).map { Array(rows[$0..<$0 + 1000]) })
        _ = try duplicate(in: stored, on: columns)
        stored.placedFiles[2].file.indexes.all[0].bytes.withUnsafeBytes { bytes in
            for byte in bytes.indices { UnsafeMutableRawBufferPointer(mutating: bytes)[byte] ^= 4 }
        }
        let condition = try RowCondition(
            "key in ('k1000', 'k1999', 'k2000', 'k2999') and value in (-1500, -501, -500, 499)",
            schema: StoreFixtures.schema)
        let lookup = try #require(
            IndexLookup(condition, indexes: [columns], schema: StoreFixtures.schema))
        var files: [ObjectIdentifier] = []
        #expect(
            try lookup.candidates(in: stored, files: &files, where: { _ in true }) == [
                [0, 999], [0, 999], [],
            ])
    }

    @Test func `values that only share a hash are no duplicates`() throws {
        let rows: [Row] = (0..<400_000).map { Row(key: "k\($0)") }
        var entries: [RankedRow] = []
        IndexValues(of: StoreFixtures.batch(rows), columns: [0]).appendHashes(to: &entries)
        RadixSort.sort(&entries)
        let pairs: [(RankedRow, RankedRow)] = zip(entries, entries.dropFirst()).filter {
            $0.rank == $1.rank
        }
        let files: [[Row]] = [pairs.map { rows[Int($0.0.row)] }, pairs.map { rows[Int($0.1.row)] }]
        let repeated: Row = try #require(files[0].last)
        var stored: TableCapture = try capture(files + [[repeated]])
        #expect(try duplicate(in: stored, on: [0])?.contains(repeated.key) == true)
        var removal: RowMultiset = RowMultiset(StoreFixtures.batch([repeated]))
        try stored.remove(&removal, at: 0..<stored.chunkCount)
        #expect(try duplicate(in: stored, on: [0]) == nil)
    }
}
