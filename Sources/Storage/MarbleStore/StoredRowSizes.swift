package import MarbleArrow
import Synchronization

/// Finds how large the stored rows with some keys are, without holding them all in memory. It does only as much work as it takes to
/// show that they are small.
package struct StoredRowSizes {
    package enum Size: Equatable, Sendable {
        case atMost(Int)
        case exactly(Int)
    }

    private let capture: TableCapture
    private let fixedByteCount: Int
    /// The columns without a fixed width.
    private let variableColumns: [Int]
    /// Those of them whose sizes are needed.
    private let neededColumns: [Int]

    /// Measuring so many bytes of a file costs about as much as looking up one key.
    private static let creditPerKey: Int = 4 << 10
    private static let creditMax: Int = 64 << 20
    private static let decodedByteCountMax: Int = 1 << 20
    /// Rows that are this far apart on average are read one by one.
    private static let sparseDistanceMin: Int = 64

    /// - Parameter columns: the only ones for which sizes will be requested; nil for all.
    package init(_ capture: TableCapture, schema: ArrowSchema, columns: [Int]? = nil) {
        let widths: [Int?] = schema.fields.map(\.type.fixedValueByteCount)
        self.capture = capture
        fixedByteCount = widths.reduce(0) { $0 + ($1 ?? 0) }
        variableColumns = widths.indices.filter { widths[$0] == nil }
        neededColumns = columns?.filter { widths[$0] == nil } ?? variableColumns
    }

    /// What the cost of `rowByteCountMax` depends on.
    package var chunkCount: Int { capture.chunks.count }

    /// A size that no row exceeds. It reads no file.
    ///
    /// - Parameter wanted: a result that is low enough. Chunks in memory that could exceed it are measured.
    package func rowByteCountMax(wanted: Int) -> Int {
        var credit: Int = 0
        return rowByteCountMax(wanted: wanted, credit: &credit)
    }

    /// The size of some columns of the rows with a batch's keys. A repeated key counts each time. It may block.
    ///
    /// - Parameters:
    ///   - keyColumns: the positions of the key's columns in the batch, in key order.
    ///   - tolerated: the result is exact unless it is known not to exceed this.
    ///   - credit: how many bytes of files may be measured to spare later calls their lookup. Each lookup adds to it.
    package func size(
        ofRowsWith batch: ArrowRecordBatch, keyColumns: [Int], columns: [Int], tolerated: Int,
        credit: inout Int
    ) throws(StoreError) -> Size {
        guard batch.rowCount > 0, !columns.isEmpty else { return .exactly(0) }
        let wanted: Int = tolerated / batch.rowCount
        credit = min(credit + batch.rowCount * Self.creditPerKey, Self.creditMax)
        let widest: Int = rowByteCountMax(wanted: wanted, credit: &credit)
        guard widest > wanted else { return .atMost(widest * batch.rowCount) }
        var extent: ScanExtent = ScanExtent()
        let places: [KeyedTable.Place?] = try capture.places(
            of: ChunkKeys(of: batch, columns: keyColumns), extent: &extent)
        var bound: Int = 0
        for case let place? in places where bound <= tolerated {
            bound += rowByteCountMax(of: capture.rows(at: Int(place.chunk)))
        }
        guard bound > tolerated else { return .atMost(bound) }
        var found: [Int: [Int]] = [:]
        for case let place? in places {
            found[Int(place.chunk), default: []].append(Int(place.row))
        }
        var sum: Int = 0
        for (chunk, rows) in found {
            sum += try byteCount(of: rows, columns: columns, in: capture.rows(at: chunk))
        }
        return .exactly(sum)
    }

    private func rowByteCountMax(wanted: Int, credit: inout Int) -> Int {
        var result: Int = fixedByteCount
        guard !neededColumns.isEmpty else { return result }
        for case let chunk? in capture.chunks where chunk.liveCount > 0 {
            let rows: ChunkRows = chunk.rows
            if rows.widestByteCount.load(ordering: .relaxed) < 0, rowByteCountMax(of: rows) > wanted
            {
                let cost: Int = rows.isInFile ? rows.byteCount : 0
                if cost <= credit {
                    credit -= cost
                    measure(rows)
                }
            }
            result = max(result, rowByteCountMax(of: rows))
        }
        return result
    }

    private func rowByteCountMax(of rows: ChunkRows) -> Int {
        guard !neededColumns.isEmpty else { return fixedByteCount }
        let widest: Int = rows.widestByteCount.load(ordering: .relaxed)
        if widest >= 0 { return fixedByteCount + widest }
        if rows.columnMap == nil, rows.stored?.hasDictionaries(for: neededColumns) == true {
            // A view or a pair of offsets adds up to 16 bytes to a value.
            return fixedByteCount + neededColumns.count * (DictionaryBuilder.valueByteCountMax + 16)
        }
        return fixedByteCount + rows.byteCount + (rows.columnMap?.columns.addedByteCount ?? 0)
    }

    /// A damaged chunk keeps the bound that its size gives.
    private func measure(_ rows: ChunkRows) {
        let widest: Int? = try? byteCounts(ofAll: rows, columns: variableColumns).max()
        rows.widestByteCount.store(widest ?? rowByteCountMax(of: rows), ordering: .relaxed)
    }

    private func byteCount(of found: [Int], columns: [Int], in rows: ChunkRows) throws(StoreError)
        -> Int
    {
        guard found.count * Self.sparseDistanceMin <= rows.rowCount else {
            let all: [Int] = try byteCounts(ofAll: rows, columns: columns)
            return found.reduce(0) { $0 + all[$1] }
        }
        let distinct: [Int] = Set(found).sorted()
        let checked: CheckedRows = try rows.checked(columns: columns, at: distinct)
        var own: [Int: Int] = [:]
        for row in distinct {
            own[row] = try Self.byteCounts(of: checked.select(columns, rows: row..<row + 1)).first
        }
        return found.reduce(0) { $0 + (own[$1] ?? 0) }
    }

    private func byteCounts(ofAll rows: ChunkRows, columns: [Int]) throws(StoreError) -> [Int] {
        let checked: CheckedRows = try rows.checked(columns: columns)
        let count: Int = Self.decodedByteCountMax / (rows.rowByteCount + 1) + 1
        var result: [Int] = []
        for start in stride(from: 0, to: rows.rowCount, by: count) {
            let part: Range<Int> = start..<min(start + count, rows.rowCount)
            result += try Self.byteCounts(of: checked.select(columns, rows: part))
        }
        return result
    }

    /// By row. A gatherer copies nothing until it is finished.
    private static func byteCounts(of batch: ArrowRecordBatch) throws(StoreError) -> [Int] {
        var gather: ArrowGather = ArrowGather(schema: batch.schema)
        let source: Int = try gathering { try gather.addSource(batch) }
        return (0..<batch.rowCount).map { row in
            let before: Int = gather.byteCount
            gather.append(source: source, row: row)
            return gather.byteCount - before
        }
    }
}
