package import MarbleArrow

/// Merges streams of batches that are each in key order, and holds one batch per stream.
///
/// It works in windows. No stream can have an unseen row before the earliest last key of the current batches, so the rows up to
/// that key are merged by a `StoreScan`. Each window uses up at least one batch.
package struct KeyMerge {
    /// What the caller has to do next.
    package enum Step {
        /// Pass these rows on.
        case rows(ArrowRecordBatch)
        /// Call `add` with the next batch of this stream.
        case fetch(stream: Int)
        case end
    }

    private let schema: ArrowSchema
    private let keyColumns: [Int]
    private let columns: [Int]?
    private let isDescending: Bool
    private let limit: ScanBatchLimit
    /// The unmerged rows of each stream that hasn't ended; nil if the next batch is needed.
    private var streams: [(number: Int, rows: ArrowRecordBatch?)]
    private var skipCount: Int
    private var leftCount: Int
    private var window: StoreScan?

    /// - Parameters:
    ///   - schema: of the streams. No key may be in two streams.
    ///   - keyColumns: positions in the schema, in key order.
    ///   - columns: the positions of the columns to return; nil for all.
    package init(
        streamCount: Int, schema: ArrowSchema, keyColumns: [Int], columns: [Int]?,
        isDescending: Bool, offset: Int, rowCountMax: Int?, limit: ScanBatchLimit
    ) {
        self.schema = schema
        self.keyColumns = keyColumns
        self.columns = columns
        self.isDescending = isDescending
        self.limit = limit
        streams = (0..<streamCount).map { ($0, nil) }
        skipCount = offset
        leftCount = rowCountMax ?? .max
    }

    /// Supplies the batch that `next` requested; nil ends the stream. Throws if a key is null.
    package mutating func add(_ batch: ArrowRecordBatch?, to stream: Int) throws(StoreError) {
        guard let position = streams.firstIndex(where: { $0.number == stream && $0.rows == nil })
        else { preconditionFailure("no batch of stream \(stream) was requested") }
        guard let batch else {
            streams.remove(at: position)
            return
        }
        guard keyColumns.allSatisfy({ batch.columns[$0].nullCount == 0 }) else {
            throw StoreError(.gather, "rows with a null key can't be merged")
        }
        if batch.rowCount > 0 { streams[position].rows = batch }
    }

    package mutating func next() throws(StoreError) -> Step {
        while leftCount > 0 {
            if let rows = try window?.next() {
                leftCount -= rows.rowCount
                return .rows(rows)
            }
            window = nil
            if let empty = streams.first(where: { $0.rows == nil }) {
                return .fetch(stream: empty.number)
            }
            guard !streams.isEmpty else { break }
            try openWindow()
        }
        return .end
    }

    private mutating func openWindow() throws(StoreError) {
        let lastKeys = streams.compactMap(\.rows).map { key($0.rowCount - 1, of: $0) }
        guard let bound = lastKeys.min(by: precedes) else { return }
        var parts: [ArrowRecordBatch] = []
        for position in streams.indices {
            guard let rows = streams[position].rows else { continue }
            let count = lastKeys[position] == bound ? rows.rowCount : count(of: rows, before: bound)
            guard count > 0 else { continue }
            parts.append(rows.slice(offset: 0, length: count))
            streams[position].rows =
                count == rows.rowCount
                ? nil : rows.slice(offset: count, length: rows.rowCount - count)
        }
        let rowCount = parts.reduce(0) { $0 + $1.rowCount }
        guard rowCount > skipCount else {
            skipCount -= rowCount
            return
        }
        let chunks = parts.map { rows in
            let keys = ChunkKeys(of: rows, columns: keyColumns)
            return RowChunk(
                ChunkRows(batch: rows, keyColumns: keyColumns, keys: keys), level: .full)
        }
        window = try StoreScan(
            TableCapture(chunks: chunks, rowCount: rowCount), schema: schema, columns: columns,
            order: isDescending ? .keyDescending : .keyAscending, offset: skipCount,
            rowCountMax: leftCount, limit: limit, keyColumns: keyColumns)
        skipCount = 0
    }

    /// The number of leading rows whose keys precede `bound`.
    private func count(of rows: ArrowRecordBatch, before bound: [UInt8]) -> Int {
        var (low, high) = (0, rows.rowCount)
        while low < high {
            let middle = (low + high) / 2
            if precedes(key(middle, of: rows), bound) { low = middle + 1 } else { high = middle }
        }
        return low
    }

    private func key(_ row: Int, of rows: ArrowRecordBatch) -> [UInt8] {
        var bytes: [UInt8] = []
        for column in keyColumns { rows.columns[column].appendKeyBytes(row, to: &bytes) }
        return bytes
    }

    private func precedes(_ key: [UInt8], _ other: [UInt8]) -> Bool {
        isDescending ? other.lexicographicallyPrecedes(key) : key.lexicographicallyPrecedes(other)
    }
}
