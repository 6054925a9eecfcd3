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
    private enum Origin {
        case none
        case table(Place)
        /// An earlier row of the same write.
        case write(batch: Int, row: Int)
    }

    /// What all parts of a write share, so that a file's batch isn't decoded again for each part.
    private struct Sources {
        var gather: ArrowGather
        /// The first source.
        let blank: ArrowRecordBatch
        /// The rows of the table that have yet to be decoded.
        var found: ArraySlice<ScanStep>
        /// The decoded rows that have yet to be gathered.
        var steps: ArraySlice<ScanStep> = []
        /// The sources of the write's batches, by position.
        var written: [Int: Int] = [:]
    }

    private static let replacedByteCountMax: Int = 4 << 20
    private static let decodedByteCountMax: Int = 16 << 20

    /// Finds the rows that a write is about to replace or delete. Only the table's writer may call it.
    ///
    /// A delete's result has only the keys that delete a row, each once.
    ///
    /// - Parameters:
    ///   - batches: the write's rows, in order.
    ///   - keyColumns: the positions of the key's columns in the batches, in key order.
    ///   - blank: null rows with the table's columns. No part has more rows than this batch.
    package func replacedRows(
        by batches: [ArrowRecordBatch], keyColumns: [Int], isDelete: Bool, blank: ArrowRecordBatch
    ) throws -> [ReplacedRows] {
        let origins: [Origin] = try origins(of: batches, keyColumns: keyColumns, isDelete: isDelete)
        let steps: [ScanStep] = origins.compactMap {
            if case .table(let place) = $0 { place.step } else { nil }
        }
        var sources = Sources(
            gather: ArrowGather(
                schema: blank.schema, rowCountMax: blank.rowCount,
                byteCountMax: Self.replacedByteCountMax),
            blank: blank, found: steps[...])
        var parts: [ReplacedRows] = []
        var start: Int = 0
        for batch in batches {
            var (written, own) = (batch, Array(origins[start..<start + batch.rowCount]))
            start += batch.rowCount
            let found: [Int] = own.indices.filter {
                if case .none = own[$0] { false } else { true }
            }
            if found.isEmpty {
                if !isDelete { parts += ReplacedRows.none(of: batch, blank: blank) }
                continue
            }
            if isDelete, found.count < batch.rowCount {
                (written, own) = (try batch.take(rows: found), found.map { own[$0] })
            }
            var first: Int = 0
            while first < own.count {
                let (previous, existed) = try gather(own[first...], batches: batches, &sources)
                parts.append(
                    ReplacedRows(
                        written: written.slice(offset: first, length: existed.count),
                        previous: previous, existed: existed))
                first += existed.count
            }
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
        forEachUnindexed(in: unindexedKeys.narrowed(to: keys), rows: unindexedRows, of: keys) {
            origins[$0] = .table($1)
        }
        return origins
    }

    /// Copies the rows of the first origins, as many as make one part.
    private func gather(
        _ origins: ArraySlice<Origin>, batches: [ArrowRecordBatch], _ sources: inout Sources
    ) throws -> (rows: ArrowRecordBatch, existed: [Bool]) {
        var hasDecoded: Bool = !sources.steps.isEmpty
        if !hasDecoded {
            sources.gather.removeSources()
            sources.written = [:]
            _ = try sources.gather.addSource(sources.blank)
        }
        var existed: [Bool] = []
        for origin in origins {
            // The next part releases the decoded rows before it decodes more.
            if case .table = origin, hasDecoded, sources.steps.isEmpty { break }
            switch origin {
            case .none: sources.gather.append(source: 0, row: existed.count)
            case .write(let batch, let row):
                let source: Int =
                    try sources.written[batch] ?? sources.gather.addSource(batches[batch])
                sources.written[batch] = source
                sources.gather.append(source: source, row: row)
            case .table:
                if !exchange(&hasDecoded, with: true) {
                    sources.steps = try sources.gather.addSources(
                        for: &sources.found, columns: Array(sources.blank.columns.indices),
                        byteCountMax: Self.decodedByteCountMax,
                        noting: configuration.files?.directory.lookups, rows(ofChunk:))
                }
                let step: ScanStep = sources.steps.removeFirst()
                sources.gather.append(source: step.chunk, rows: step.rows)
            }
            if case .none = origin { existed.append(false) } else { existed.append(true) }
            if sources.gather.isFull { break }
        }
        return (try sources.gather.finish(), existed)
    }

    private func rows(ofChunk place: Int) -> ChunkRows {
        guard let rows = content.withLock({ $0.chunks[place]?.rows }) else {
            preconditionFailure("a live row is in chunk \(place), which is gone")
        }
        return rows
    }
}
