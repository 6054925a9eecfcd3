import MarbleArrow
import MarbleEnvironment
import Testing

@testable import MarbleStore

@Suite struct RetainedMemtablesTests {
    @Test func `a failed move is delayed, moved rows stay the same, and their indexes are limited`()
        throws
    {
        var configuration = StoreConfiguration(hashSeed: 1)
        let directory = TableDirectory(fileSystem: VirtualFileSystem(), path: "tables")
        configuration.files = TableFilesConfiguration(directory: directory, tableID: 1)
        let table = KeyedTable(
            schema: StoreFixtures.schema, keyColumns: [0], configuration: configuration)
        let rows = (0..<5000).map {
            StoreFixtures.Row(key: "shared prefix \(10_000 + $0)", value: Int64($0))
        }
        table.upsert(StoreFixtures.batch(rows.reversed()), version: 1)
        let capture = table.capture()
        let chunks: [ChunkRows] = capture.chunks.compactMap { $0?.rows }
        let chunk = try #require(chunks.first)
        let memtable = try #require(chunk.memtableRows)
        func read() throws {
            let keys = StoreFixtures.keys([rows[77].key, "none"])
            let missing = try capture.missing(of: keys, keyColumns: [0])
            #expect(missing?.rowCount == 1)
            _ = try chunk.index(on: [1])
            let isSame: Bool = try StoreFixtures.rows(capture, order: .keyAscending) == rows
            #expect(isSame)
        }
        var retained = RetainedMemtables()
        func review(lasting: Int, current: [TableCapture] = []) -> Bool {
            retained.review(directory.memtableChunks, lasting: lasting, brief: lasting) { current }
        }

        try read()
        #expect(!review(lasting: 0, current: [capture]))
        #expect(review(lasting: 0))
        for pauseCount in [4, 8, 16, 32, 64, 128, 128] {
            retained.noteFailure()
            let skippedCount: Int? = (0...200).first { _ in review(lasting: 0) }
            #expect(skippedCount == pauseCount)
        }
        try retained.spill(to: directory)
        let filterByteCount = memtable.indexByteCount
        #expect(memtable.file != nil && (1..<2 * rows.count).contains(filterByteCount))

        try read()
        #expect(!review(lasting: 1 << 30) && memtable.indexByteCount > 10 * filterByteCount)
        #expect(!review(lasting: 2 * filterByteCount) && memtable.indexByteCount == filterByteCount)
        #expect(!review(lasting: 0) && memtable.indexByteCount == 0)
        try read()
    }
}
