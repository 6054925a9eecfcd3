import MarbleArrow
import MarbleEnvironment
import MarbleStore
import Testing

@Suite struct MergeScanTests {
    @Test func `files whose keys begin alike are merged a batch at a time`() throws {
        let directory: TableDirectory = TableDirectory(
            fileSystem: VirtualFileSystem(), path: "tables")
        var rows: SpillingRows = SpillingRows(schema: StoreFixtures.schema, keyColumns: [0])
        let count: Int = 280_000
        // Two files of three batches, whose keys alternate.
        for first in 0..<2 {
            try rows.add(
                StoreFixtures.batch(
                    stride(from: first, to: count, by: 2).map {
                        StoreFixtures.Row(key: "the same \(1_000_000 + $0)", value: Int64($0))
                    }))
            try rows.spill(to: directory)
        }
        for (order, offset) in [(StoreScanOrder.keyAscending, 0), (.keyDescending, 150_001)] {
            var scan: StoreScan = try StoreScan(
                rows.capture, schema: StoreFixtures.schema, columns: [1], order: order,
                offset: offset, rowCountMax: nil,
                limit: ScanBatchLimit(rowCount: 4096, byteCount: 1 << 20))
            var values: [Int] = []
            while let batch = try scan.next() {
                if offset == 0, values.isEmpty { #expect(scan.rowsScanned < count) }
                values += (0..<batch.rowCount).map { Int(batch.columns[0].int64(at: $0)) }
            }
            let isOrdered: Bool =
                values == (offset == 0 ? Array(0..<count) : (0..<count - offset).reversed())
            #expect(isOrdered)
        }
    }
}
