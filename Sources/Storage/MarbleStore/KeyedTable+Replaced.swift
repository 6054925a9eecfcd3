package import MarbleArrow
import Synchronization

/// Consecutive rows of a write, each with the row that it replaces or deletes.
package struct ReplacedRows: Sendable {
    package var written: ArrowRecordBatch
    /// All columns are null where the key had no row.
    package var previous: ArrowRecordBatch
    /// By row: whether its key had a row.
    package var existed: [Bool]

    /// The size of the previous rows that exist. Its sum over a write is the same on all replicas, although the parts are not.
    package func previousByteCount(blank: ArrowRecordBatch) -> Int {
        let absentCount: Int = existed.count { !$0 }
        guard absentCount < existed.count else { return 0 }
        return previous.valueByteCount - absentCount
            * blank.slice(offset: 0, length: 1).valueByteCount
    }

    /// Rows that replace nothing.
    ///
    /// - Parameter blank: null rows. No part has more rows than this batch.
    package static func none(of batch: ArrowRecordBatch, blank: ArrowRecordBatch) -> [ReplacedRows]
    {
        stride(from: 0, to: batch.rowCount, by: blank.rowCount).map { start in
            let count: Int = min(blank.rowCount, batch.rowCount - start)
            return ReplacedRows(
                written: batch.slice(offset: start, length: count),
                previous: blank.slice(offset: 0, length: count),
                existed: Array(repeating: false, count: count))
        }
    }
}

extension KeyedTable {
    private typealias Origin = PreviousRows.Origin

    /// Finds the rows that a write is about to replace or delete. Only the table's writer may call it.
    ///
    /// A delete's result has only the keys that delete a row, each once.
    ///
    /// - Parameters:
    ///   - batches: the write's rows, in order.
    ///   - keyColumns: the positions of the key's columns in the batches, in key order.
    ///   - blank: null rows with the columns of the previous rows. No part has more rows than this batch.
    ///   - columns: the positions of those columns; nil for all.
    package func replacedRows(
        by batches: [ArrowRecordBatch], keyColumns: [Int], isDelete: Bool, blank: ArrowRecordBatch,
        columns: [Int]? = nil
    ) throws -> [ReplacedRows] {
        let origins: [Origin] = try origins(of: batches, keyColumns: keyColumns, isDelete: isDelete)
        var parts: [ReplacedRows] = []
        try PreviousRows(
            lookups: configuration.files?.directory.lookups, chunk: rows(ofChunk:), columns: columns
        )
        .forEachPart(of: batches, origins: origins, isDelete: isDelete, blank: blank) {
            parts.append($0)
        }
        return parts
    }

    private func origins(
        of batches: [ArrowRecordBatch], keyColumns: [Int], isDelete: Bool
    ) throws(ArrowError) -> [Origin] {
        let selected: [ArrowRecordBatch] = batches.map { $0.select(keyColumns) }
        guard let first = selected.first else { return [] }
        let keys = ChunkKeys(
            of: selected.count == 1 ? first : try .concatenate(selected),
            columns: Array(keyColumns.indices))
        var origins = [Origin](repeating: .none, count: keys.count)
        var isRepeated = [Bool](repeating: false, count: keys.count)
        var ends: [Int] = []
        for batch in batches { ends.append((ends.last ?? 0) + batch.rowCount) }
        for (earlier, later) in keys.count > 1 ? keys.repeated : [] {
            isRepeated[later] = true
            guard !isDelete, let batch = ends.firstIndex(where: { $0 > earlier }) else { continue }
            origins[later] = .write(
                batch: batch, row: earlier - ends[batch] + batches[batch].rowCount)
        }
        var unindexedRows: [UInt32] = []
        for row in 0..<keys.count where !isRepeated[row] {
            let hash: UInt32 = keys.hash(row, seed: configuration.hashSeed)
            guard let position = find(hash: hash, row: row, of: keys) else {
                unindexedRows.append(UInt32(row))
                continue
            }
            let slot = index[position]
            if content.withLock({ $0.chunks[Int(slot.chunk)]?.isLive(Int(slot.row)) == true }) {
                origins[row] = .table(Place(chunk: slot.chunk, row: slot.row))
            }
        }
        let unindexed = unindexedKeys.narrowed(to: keys)
        forEachUnindexed(in: unindexed, rows: unindexedRows, of: keys) {
            origins[$0] = .table($1)
        }
        located = nil
        // Only a search of files costs more than remembering its result.
        if !unindexed.files.isEmpty, batches.count == 1, staged == nil, failure == nil {
            let places: [Place] = origins.compactMap {
                if case .table(let place) = $0 { place } else { nil }
            }
            located = content.withLock { LocatedRows(keys: keys, places: places, in: $0) }
        }
        return origins
    }

    private func rows(ofChunk place: Int) -> ChunkRows {
        guard let rows = content.withLock({ $0.chunks[place]?.rows }) else {
            preconditionFailure("a live row is in chunk \(place), which is gone")
        }
        return rows
    }
}
