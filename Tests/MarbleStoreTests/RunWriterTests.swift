import MarbleArrow
import MarbleEnvironment
import Testing

@testable import MarbleStore

@Suite struct RunWriterTests {
    /// The names of the files, which have the checksum of their batches.
    private func write(_ rows: ArrowRecordBatch, inChunksOf size: Int) throws -> (
        names: [String], slicedRowCount: Int
    ) {
        let chunks: [RowChunk] = stride(from: 0, to: rows.rowCount, by: size).map { start in
            let batch = rows.slice(offset: start, length: min(size, rows.rowCount - start))
            return RowChunk(ChunkRows(batch: batch, keys: nil), level: .sealed)
        }
        var writer = RunWriter(
            directory: TableDirectory(fileSystem: VirtualFileSystem(), path: "tables"),
            schema: rows.schema, keyColumns: [], name: "run", compresses: false)
        return (try writer.write(chunks).map(\.name), writer.slicedRowCount)
    }

    /// The first block has 64 rows. The larger count fills two batches.
    @Test(arguments: [64, 10_000])
    func `blocks of long chunks are not copied, and give the same files`(rowCount: Int) throws {
        let rows: ArrowRecordBatch = StoreFixtures.batch(
            (0..<rowCount + 3).map {
                StoreFixtures.Row(
                    key: String(repeating: "k", count: $0 % 1000),
                    value: $0 % 3001 == 7 ? nil : Int64($0))
            }
        ).slice(offset: 3, length: rowCount)
        let copied = try write(rows, inChunksOf: 50)
        #expect(copied.slicedRowCount == 0)
        for size in [4999, rowCount] {
            let sliced = try write(rows, inChunksOf: size)
            #expect(sliced.names == copied.names)
            #expect(sliced.slicedRowCount > rowCount / 3)
        }
    }
}
