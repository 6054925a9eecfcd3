import MarbleArrow
import TestTier
import Testing

@testable import MarbleStore

@Suite struct RangeLookupTests {
    private typealias Span = (partition: [UInt8], low: [UInt8], high: [UInt8])

    private func batch(_ spans: [Span]) -> ArrowRecordBatch {
        var builder = ArrowRecordBatchBuilder(
            schema: ArrowSchema(["partition", "low", "high"].map { ArrowField($0, .binary) }))
        for span in spans {
            builder.columns[0].append(span.partition)
            builder.columns[1].append(span.low)
            builder.columns[2].append(span.high)
        }
        return builder.finish()
    }

    private func expected(_ span: Span, before: Int, after: Int, in series: SeriesTable) -> [Int64]
    {
        let rows = series.ids.filter { $0.key.partition == span.partition }
        let orders = Set(rows.keys.map(\.order)).sorted { $0.lexicographicallyPrecedes($1) }
        let start = orders.count { $0.lexicographicallyPrecedes(span.low) }
        let end = orders.count { !span.high.lexicographicallyPrecedes($0) }
        let wanted = Set(orders[max(start - before, 0)..<min(end + after, orders.count)])
        return rows.filter { wanted.contains($0.key.order) }.map(\.value)
    }

    @Test(arguments: seeds(16))
    func `ranges and their margins have exactly the live rows of the model`(seed: UInt64) throws {
        var series = SeriesTable(seed: seed)
        for step in 0..<60 {
            let (before, after) = (series.number(below: 4), series.number(below: 4))
            var lookup = RangeLookup(in: series.table.capture(), before: before, after: after)
            var wanted: Set<Int64> = []
            for _ in 0...series.number(below: 2) {
                let spans = (0..<series.number(below: 16)).map { _ -> Span in
                    let key = series.key()
                    let other = series.number(below: 4) == 0 ? series.key().order : key.order
                    let ends = [key.order, other].sorted { $0.lexicographicallyPrecedes($1) }
                    let isAbsent = series.number(below: 10) == 0
                    return (isAbsent ? key.partition + [0, 0] : key.partition, ends[0], ends[1])
                }
                try lookup.add(batch(spans))
                for span in spans {
                    wanted.formUnion(expected(span, before: before, after: after, in: series))
                }
            }
            var (rows, found) = (lookup.rows, [Int64]())
            #expect(rows.rowCount == wanted.count, "step \(step)")
            while let part = try rows.next(columns: [SeriesTable.idColumn], of: SeriesTable.schema)
            {
                found += SeriesTable.ids(in: part)
            }
            try #require(found.sorted() == wanted.sorted(), "step \(step)")
            try series.change()
        }
        #expect(!series.table.capture().placedFiles.isEmpty)
    }
}
