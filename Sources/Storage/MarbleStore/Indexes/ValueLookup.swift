package import MarbleArrow
import MarbleQuery

/// Finds the rows that have some values in the columns of a secondary index. Unlike a condition, it takes any number of them.
package struct ValueLookup {
    private let values: ArrowRecordBatch
    private let columns: [Int]

    /// - Parameter values: a column for each of the index's, with its type, and without nulls or floating-point numbers.
    package init(_ values: ArrowRecordBatch, columns: [Int]) {
        (self.values, self.columns) = (values, columns)
    }

    /// Some columns of those rows, which include the index's. Nil if a file lacks its index, or if the rows are too large.
    package func rows(
        in capture: TableCapture, schema: ArrowSchema, columns wanted: [Int], byteCountMax: Int
    ) throws(StoreError) -> ArrowRecordBatch? {
        guard values.rowCount > 0 else { return .empty(schema.select(wanted)) }
        guard var found = try candidates(in: capture, countMax: byteCountMax / 16) else {
            return nil
        }
        var (parts, byteCount): ([ArrowRecordBatch], Int) = ([], 0)
        while let part = try found.next(columns: wanted, of: schema) {
            byteCount += part.byteCount
            guard byteCount <= byteCountMax else { return nil }
            parts.append(part)
        }
        guard !parts.isEmpty else { return .empty(schema.select(wanted)) }
        return try gathering {
            let rows = try parts.count == 1 ? parts[0] : .concatenate(parts)
            // The index has only hashes.
            let keys = ChunkKeys(of: rows, columns: columns.compactMap(wanted.firstIndex(of:)))
            let sought = KeySlots(ChunkKeys(of: values, columns: Array(columns.indices)))
            let kept = (0..<rows.rowCount).filter { sought.row(withKey: $0, of: keys) != nil }
            return try kept.count == rows.rowCount ? rows : rows.take(rows: kept)
        }
    }

    private func candidates(in capture: TableCapture, countMax: Int) throws(StoreError)
        -> FoundRows?
    {
        let probes = IndexProbes(values, columns: Array(columns.indices))
        let range = ColumnStatistics(of: values.columns[0])
        var (found, room) = ([[Int]?](repeating: nil, count: capture.chunks.count), countMax)
        func rows(in index: HashIndex) -> [Int]? {
            let rows = try? index.rows(with: probes.hashes(for: index), countMax: room)
            room -= rows?.count ?? 0
            return rows
        }
        for (file, places) in capture.placedFiles {
            guard let stored = capture.storedPositions(of: columns, at: places),
                let index = file.indexes[stored]
            else { continue }
            guard let rows = rows(in: index) else { return nil }
            capture.distribute(rows, of: index, over: places, in: &found)
        }
        for place in found.indices where found[place] == nil {
            guard let chunk = capture.chunks[place], chunk.liveCount > 0 else { continue }
            if case let own?? = chunk.rows.statistics(of: [columns[0]]).dropFirst(columns[0]).first,
                Self.precedes(own, range) || Self.precedes(range, own)
            {
                continue
            }
            guard chunk.rows.stored == nil, let rows = rows(in: try chunk.rows.index(on: columns))
            else { return nil }
            found[place] = rows.filter(chunk.isLive)
        }
        return FoundRows(found.map { $0 ?? [] }, in: capture)
    }

    private static func precedes(_ low: ColumnStatistics?, _ high: ColumnStatistics?) -> Bool {
        guard let maximum = low?.maximum, let minimum = high?.minimum else { return false }
        return maximum.lexicographicallyPrecedes(minimum)
    }
}
