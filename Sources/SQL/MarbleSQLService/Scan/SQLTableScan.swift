internal import MarbleArrow
internal import MarbleArrowNIO
internal import MarbleDB
internal import MarbleFlight
internal import MarbleSQLProcess
internal import MarbleStore
internal import NIOCore

/// One scan of a snapshot for the SQL process.
struct SQLTableScan {
    let request: SQLScanRequest
    let snapshot: DatabaseState
    let database: Database
    /// Records the read; nil for a query outside a transaction.
    let scope: StatementScope?
    /// Nil for a statement that isn't a client's.
    let sql: SQLService?

    /// A message costs more than DuckDB needs for a batch of numbers, so one message names several.
    private static let stretchCountMax: Int = 64
    /// For the same reason, a short scan joins small batches.
    private static let joinedByteCountMax: Int = 256 << 10

    /// The scan of an idle cursor holds a few messages.
    private static let messageByteCountMax: Int = 1 << 20

    /// The keys outside of which the statement needs no row.
    func keys() throws -> ArrowRecordBatch? {
        guard let stream = request.selection.keys else { return nil }
        let table: DatabaseState.TableOutline = try snapshot.outline(of: request.table)
        return try table.keys(of: ArrowRecordBatch(stream: ByteBuffer(bytes: stream)))
    }

    private func begin(_ request: SQLScanRequest, keys: ArrowRecordBatch? = nil)
        throws(DatabaseError) -> (request: ScanRequest, scan: TableScan)
    {
        var whole = ScanRequest(table: request.table)
        whole.limit = request.limit
        return try request.narrowing(whole) {
            (request) throws(DatabaseError) in
            try database.reader.scan(request, of: snapshot, keys: keys)
        }
    }

    /// How many of this node's rows the scan can't skip.
    func extent() throws(FlightError) -> Int {
        try withStatus { () throws(DatabaseError) in try begin(request).scan.extent.rowCount }
    }

    /// Sends this node's rows, or those of the remote shards.
    func write(to writer: FlightWriter<FlightData>) async throws {
        let keys: ArrowRecordBatch? = try keys()
        if request.isRemote {
            let (narrowed, schema) = try request.narrowing(ScanRequest(table: request.table)) {
                (request) throws(DatabaseError) in
                try database.reader.schema(of: request, in: snapshot)
            }
            return try await RemoteScan(
                scan: self, request: narrowed, schema: schema, writer: writer
            )
            .run(keys: keys)
        }
        let table: DatabaseState.TableOutline = try snapshot.outline(of: request.table)
        if let keys {
            scope?.recordScan(of: table, keys: keys)
        } else {
            // A condition that doesn't fit the table's columns counts as none, both here and in the scan.
            scope?.recordScan(
                of: table, condition: request.selection.condition,
                parameters: request.selection.parameters.map(ScanParameter.text))
        }
        if request.isNumbered, let scope { return try await writeNumbered(in: scope, to: writer) }
        let (narrowed, scan) = try begin(request, keys: keys)
        let bitmaps =
            scan.bitmapByteCount < ReadMemory.stepByteCount
            ? nil : try sql?.host.memory.reserve(scan.bitmapByteCount, for: .result)
        defer { bitmaps?.release() }
        sql?.scanLog?.add(scan, for: narrowed, keyCount: keys?.rowCount)
        try await write(scan, to: writer)
    }

    private func write(_ scan: TableScan, to writer: FlightWriter<FlightData>) async throws {
        try await writer.write(FlightData(schema: scan.schema), isFollowed: true)
        var pending: SQLStoredRows?
        // The first rows go out at once, for a query that needs few.
        var stretchCountMax: Int = request.isShort ? Self.stretchCountMax : 1
        var (small, byteCount): ([ArrowRecordBatch], Int) = ([], 0)
        func flush() async throws {
            if case let batches = exchange(&small, with: []), !batches.isEmpty {
                byteCount = 0
                // Joining nested values can exceed a limit of their type.
                for batch in batches.count == 1
                    ? batches : (try? [.concatenate(batches)]) ?? batches
                {
                    try await writer.write(FlightData(batch: batch), isFollowed: request.isShort)
                }
            }
            guard let rows = pending.take() else { return }
            stretchCountMax = min(stretchCountMax * 8, Self.stretchCountMax)
            try await writer.write(
                FlightData(appMetadata: try ByteBuffer(message: rows)), isFollowed: request.isShort)
        }
        while let next = try scan.nextStored() {
            switch next {
            case .batch(let batch) where batch.byteCount > Self.messageByteCountMax:
                try await flush()
                for part in batch.parts(byteCountMax: Self.messageByteCountMax) {
                    try await writer.write(FlightData(batch: part))
                }
            case .batch(let batch):
                if pending != nil || byteCount + batch.byteCount > Self.joinedByteCountMax {
                    try await flush()
                }
                small.append(batch)
                byteCount += batch.byteCount
                if !request.isShort { try await flush() }
            case .stored(let place):
                // The state keeps the file where it is.
                let path: String = "\(database.storage.tableDirectory ?? ".")/\(place.file)"
                if pending?.path != path {
                    try await flush()
                    pending = SQLStoredRows(path: path, columns: place.columns)
                }
                pending?.append(batch: place.batch, row: place.row, rowCount: place.rowCount)
                if pending?.stretchCount == stretchCountMax { try await flush() }
            }
        }
        try await flush()
    }

    /// Sends the rows of all shards as `SQLNumberedRows`.
    private func writeNumbered(in scope: StatementScope, to writer: FlightWriter<FlightData>)
        async throws
    {
        var read: SQLScanRequest = request
        read.columns.removeAll { $0 == SQLNumberedRows.column }
        if read.columns.isEmpty {
            read.columns = try snapshot.outline(of: request.table).schema.fields.prefix(1).map(
                \.name)
        }
        let (narrowed, scan) = try begin(read)
        sql?.scanLog?.add(scan, for: narrowed, keyCount: nil, isPlanned: true)
        let rows = try NumberedRows(
            of: request.table, where: narrowed.condition, parameters: narrowed.parameters,
            in: snapshot, of: database)
        scope.noteScan(of: rows, inState: request.state)
        let schema = ArrowSchema(scan.schema.fields + [SQLNumberedRows.field])
        let wanted: [Int] = request.columns.compactMap(schema.index(of:))
        try await writer.gather(FlightData(schema: schema.select(wanted)))
        try await rows.scan(columns: read.columns) { batch, numbers in
            let numbered = try ArrowRecordBatch(
                schema: schema, columns: batch.columns + [ArrowArray(numbers.map { Int64($0) })])
            try await writer.write(FlightData(batch: numbered.select(wanted)))
        }
    }
}

extension SQLScanRequest {
    /// Narrows a scan to DuckDB's columns and condition, and calls `body` with it; again without the condition if that is refused.
    func narrowing<Result>(
        _ whole: ScanRequest, _ body: (ScanRequest) throws(DatabaseError) -> Result
    ) throws(DatabaseError) -> (ScanRequest, Result) {
        var scan = whole
        scan.columns = columns
        scan.isUnordered = true
        scan.condition = selection.condition
        scan.parameters = selection.parameters.map(ScanParameter.text)
        scan.isConditionLoose = !selection.isExact
        do throws(DatabaseError) {
            return (scan, try body(scan))
        } catch
            where scan.condition != nil && scan.isConditionLoose && error.code == .invalidArgument
        {
            // It only says which rows may be left out, and DuckDB may mean something else by it than a ticket does.
            (scan.condition, scan.parameters) = (nil, [])
            return (scan, try body(scan))
        }
    }
}
