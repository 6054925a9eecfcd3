import MarbleArrow
import TestTier
import Testing

@testable import MarbleStore

@Suite struct ValueLookupTests {
    /// The index is on the tag, or on the tag and the partition.
    @Test(arguments: seeds(8), [[4], [4, 0]])
    func `values find exactly the live rows of the model`(seed: UInt64, columns: [Int]) throws {
        var series = SeriesTable(seed: seed)
        for step in 0..<60 {
            try series.change()
            let lowest = series.number(below: 3 * step + 1) - 25
            let sought = (0..<series.number(below: 20)).map { _ in
                (tag: Int64(lowest + series.number(below: 30)), partition: series.key().partition)
            }
            var builder = ArrowRecordBatchBuilder(schema: SeriesTable.schema.select(columns))
            for value in sought {
                builder.columns[0].append(value.tag)
                if columns.count > 1 { builder.columns[1].append(value.partition) }
            }
            let wanted = series.ids.filter { key, id in
                sought.contains {
                    $0.tag == SeriesTable.tag(of: id)
                        && (columns.count == 1 || $0.partition == key.partition)
                }
            }.values.sorted()
            let lookup = ValueLookup(builder.finish(), columns: columns)
            let capture = series.table.capture()
            func found(byteCountMax: Int = 1 << 20) throws -> [Int64]? {
                try lookup.rows(
                    in: capture, schema: SeriesTable.schema, columns: [SeriesTable.idColumn, 0, 4],
                    byteCountMax: byteCountMax
                ).map { SeriesTable.ids(in: $0).sorted() }
            }
            // A new file lacks its index until the search for duplicates has built it.
            if let early = try found() { #expect(early == wanted, "step \(step)") }
            _ = try UniqueIndex(
                of: capture, on: columns, directory: series.configuration.files?.directory
            ).duplicate()
            try #require(try found() == wanted, "step \(step)")
            if !wanted.isEmpty { #expect(try found(byteCountMax: 8 * wanted.count) == nil) }
        }
        #expect(!series.table.capture().placedFiles.isEmpty)
    }
}
