import MarbleArrow
import MarbleEnvironment
import MarbleQuery
import Testing

@testable import MarbleStore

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

    private static let rowCount: Int = 48_000

    /// Rows of three files and of memory, with mixed keys. Each of them has a run of dead rows that is longer than a slice.
    private func interleaved(prefix: String) throws -> [RowChunk] {
        let directory = TableDirectory(fileSystem: VirtualFileSystem(), path: "tables")
        var rows = SpillingRows(schema: StoreFixtures.schema, keyColumns: [0])
        var random = SeededGenerator(seed: 1)
        let numbers = (0..<Self.rowCount).shuffled(using: &random)
        for first in 0..<4 {
            let own = stride(from: first, to: Self.rowCount, by: 4).map { numbers[$0] }
            try rows.add(
                StoreFixtures.batch(
                    own.map { StoreFixtures.Row(key: "\(prefix)\(10_000 + $0)", value: Int64($0)) })
            )
            if first < 3 { try rows.spill(to: directory) }
        }
        var chunks: [RowChunk] = rows.capture.chunks.compactMap { $0 }
        for place in chunks.indices {
            let values = try chunks[place].rows.read(columns: nil).columns[1]
            for row in 0..<values.length where !Self.isLive(Int(values.int64(at: row))) {
                chunks[place].kill(row)
            }
        }
        return chunks
    }

    private static func isLive(_ number: Int) -> Bool {
        !(14_000..<35_000).contains(number) && !number.isMultiple(of: 7)
    }

    @Test(arguments: ["", "the same "], [false, true])
    func `slices return the same rows with less memory`(prefix: String, descending: Bool) throws {
        let chunks = try interleaved(prefix: prefix)
        let columns: [ArrowArray] = try chunks.map { try $0.rows.read(columns: nil).columns[1] }
        func merge(from start: Int, skipping offset: Int, wholeByteCountMax: Int?) throws -> Int {
            let condition = try RowCondition("value >= \(start)", schema: StoreFixtures.schema)
            var merge = try MergeScanSteps(
                chunks, schema: StoreFixtures.schema, descending: descending,
                condition: start == 0 ? nil : condition, wholeByteCountMax: wholeByteCountMax)
            var skipCount = offset
            var peak = 0
            var values: [Int] = []
            var steps: [ScanStep] = []
            repeat {
                steps = []
                try merge.next(&steps, skipping: &skipCount)
                peak = max(peak, merge.heldByteCount)
                for step in steps {
                    for row in step.rows {
                        guard skipCount == 0 else {
                            skipCount -= 1
                            continue
                        }
                        values.append(Int(columns[step.chunk].int64(at: row)))
                    }
                }
            } while !steps.isEmpty
            var expected: [Int] = (start..<Self.rowCount).filter { Self.isLive($0) }
            if descending { expected.reverse() }
            let isRight: Bool = values == Array(expected.dropFirst(offset))
            #expect(isRight)
            // No chunk keeps the condition's bitmap.
            #expect(merge.chunks.map(\.liveCount) == chunks.map(\.liveCount))
            return peak
        }
        for (start, offset) in [(0, 0), (0, 13_000), (3000, 0), (40_000, 5)] {
            let whole = try merge(from: start, skipping: offset, wholeByteCountMax: nil)
            let sliced = try merge(from: start, skipping: offset, wholeByteCountMax: 0)
            _ = try merge(from: start, skipping: offset, wholeByteCountMax: 100_000)
            if start == 0, offset == 0 { #expect(sliced < whole / 4 * 3) }
        }
    }
}
