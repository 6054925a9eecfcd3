package import MarbleArrow

/// Private rows that move from memory into temporary files. The files have no name, so they go with the last copy of this value, or
/// with the process.
package struct SpillingRows: Sendable {
    /// The chunks of files precede those in memory. Without a key, each row keeps its position among the live and dead rows.
    package internal(set) var capture: TableCapture = TableCapture()
    /// The size of the rows that have been added since the last spill.
    package private(set) var memoryByteCount: Int = 0
    let schema: ArrowSchema
    let keyColumns: [Int]

    package init(schema: ArrowSchema, keyColumns: [Int] = []) {
        (self.schema, self.keyColumns) = (schema, keyColumns)
    }

    package var rowCount: Int { capture.rowCount }

    /// See `TableCapture.upsert` and `insert`.
    package mutating func add(_ batch: ArrowRecordBatch, isInsert: Bool = false) throws(StoreError)
    {
        if isInsert {
            try capture.insert(batch, keyColumns: keyColumns)
        } else {
            try capture.upsert(batch, keyColumns: keyColumns)
        }
        memoryByteCount +=
            UnsealedChanges(rowCount: batch.rowCount, byteCount: batch.byteCount).memoryByteCount
    }

    /// Adds a chunk in memory that shares no live key with the other rows.
    mutating func add(_ chunk: RowChunk) {
        capture.chunks.append(chunk)
        capture.rowCount += chunk.liveCount
        memoryByteCount += chunk.rows.byteCount
    }

    /// Moves the rows in memory into files. It blocks.
    ///
    /// - Parameter directory: nil for a database without files, whose rows stay in memory.
    package mutating func spill(to directory: TableDirectory?) throws(StoreError) {
        defer { memoryByteCount = 0 }
        let first: Int = (capture.chunks.lastIndex { $0?.rows.stored != nil } ?? -1) + 1
        let chunks: [RowChunk] = capture.chunks[first...].compactMap { $0 }
        guard let directory, !chunks.isEmpty else { return }
        let inputs: [RowChunk] =
            keyColumns.isEmpty ? chunks.map { RowChunk($0.rows, level: .full) } : chunks
        var writer: RunWriter = RunWriter(
            directory: directory, schema: schema, keyColumns: keyColumns,
            name: TableFileFormat.spillName, compresses: false)
        let output: RunOutput
        do throws(StoreError) {
            output = RunOutput(files: try writer.write(inputs), inputs: inputs)
        } catch {
            writer.abandon()
            throw error
        }
        let stored: StoredRows = output.followedInOrder(chunks)
        capture.chunks.replaceSubrange(first..., with: stored.chunks)
        let places: [UInt32] = capture.chunks.indices[first...].map { UInt32($0) }
        capture.runs.append(
            TableRun(
                id: 0, rowCount: 0, sealCount: 0,
                parts: [RunPart(runID: 0, files: stored.files, places: places)]))
    }

    /// The rows by key, or else in the order in which they were added.
    package func scan(batchByteCountMax: Int, columns: [Int]? = nil) throws(StoreError) -> StoreScan
    {
        try capture.scanInOrder(
            schema: schema, isKeyed: !keyColumns.isEmpty, columns: columns,
            batchByteCountMax: batchByteCountMax)
    }
}

extension TableCapture {
    /// All rows in an order that is the same on all replicas.
    package func scanInOrder(
        schema: ArrowSchema, isKeyed: Bool, columns: [Int]? = nil, batchByteCountMax: Int = 4 << 20
    )
        throws(StoreError) -> StoreScan
    {
        var scan = try StoreScan(
            self, schema: schema, columns: columns, order: isKeyed ? .keyAscending : .stored,
            offset: 0, rowCountMax: nil,
            limit: ScanBatchLimit(rowCount: 65536, byteCount: batchByteCountMax))
        // Journals and large commits store whole rows.
        scan.fillsMemtable = columns == nil
        return scan
    }
}
