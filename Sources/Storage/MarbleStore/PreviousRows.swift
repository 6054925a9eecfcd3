package import MarbleArrow

/// Copies the rows that a write replaces or deletes, once they have been found.
struct PreviousRows {
    enum Origin {
        case none
        case table(KeyedTable.Place)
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

    let lookups: KeyLookups?
    /// The rows at a place of the table.
    let chunk: (Int) -> ChunkRows
    /// The positions of the columns to copy; nil for all.
    var columns: [Int]?

    /// - Parameter origins: one for each row of the batches.
    func forEachPart(
        of batches: [ArrowRecordBatch], origins: [Origin], isDelete: Bool, blank: ArrowRecordBatch,
        _ body: (ReplacedRows) throws -> Void
    ) throws {
        let steps: [ScanStep] = origins.compactMap {
            if case .table(let place) = $0 { place.step } else { nil }
        }
        var sources = Sources(
            gather: ArrowGather(
                schema: blank.schema, rowCountMax: blank.rowCount,
                byteCountMax: Self.replacedByteCountMax),
            blank: blank, found: steps[...])
        var start: Int = 0
        for batch in batches {
            var (written, own) = (batch, Array(origins[start..<start + batch.rowCount]))
            start += batch.rowCount
            let found: [Int] = own.indices.filter {
                if case .none = own[$0] { false } else { true }
            }
            if found.isEmpty {
                if isDelete { continue }
                for part in ReplacedRows.none(of: batch, blank: blank) { try body(part) }
                continue
            }
            if isDelete, found.count < batch.rowCount {
                (written, own) = (try batch.take(rows: found), found.map { own[$0] })
            }
            var first: Int = 0
            while first < own.count {
                let (previous, existed) = try gather(own[first...], batches: batches, &sources)
                try body(
                    ReplacedRows(
                        written: written.slice(offset: first, length: existed.count),
                        previous: previous, existed: existed))
                first += existed.count
            }
        }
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
                    try sources.written[batch]
                    ?? sources.gather.addSource(
                        columns.map(batches[batch].select) ?? batches[batch])
                sources.written[batch] = source
                sources.gather.append(source: source, row: row)
            case .table:
                if !exchange(&hasDecoded, with: true) {
                    sources.steps = try sources.gather.addSources(
                        for: &sources.found,
                        columns: columns ?? Array(sources.blank.columns.indices),
                        byteCountMax: Self.decodedByteCountMax,
                        noting: lookups, chunk)
                }
                let step: ScanStep = sources.steps.removeFirst()
                sources.gather.append(source: step.chunk, rows: step.rows)
            }
            if case .none = origin { existed.append(false) } else { existed.append(true) }
            if sources.gather.isFull { break }
        }
        return (try sources.gather.finish(), existed)
    }
}

extension TableCapture {
    /// Like `KeyedTable.replacedRows`, for a batch with distinct keys, on any thread, and with one part in memory at a time.
    package func forEachReplaced(
        by batch: ArrowRecordBatch, keyColumns: [Int], isDelete: Bool, blank: ArrowRecordBatch,
        noting lookups: KeyLookups?, _ body: (ReplacedRows) throws -> Void
    ) throws {
        var extent = ScanExtent()
        let origins: [PreviousRows.Origin] = try places(
            of: ChunkKeys(of: batch, columns: keyColumns), extent: &extent, noting: lookups
        ).map { $0.map(PreviousRows.Origin.table) ?? PreviousRows.Origin.none }
        try PreviousRows(lookups: lookups, chunk: rows(at:))
            .forEachPart(of: [batch], origins: origins, isDelete: isDelete, blank: blank, body)
    }
}
