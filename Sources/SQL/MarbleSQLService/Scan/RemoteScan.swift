internal import MarbleArrow
internal import MarbleDB
internal import MarbleFlight
internal import MarbleReplication
internal import MarbleSQLProcess
internal import MarbleStore
internal import NIOCore

/// Sends the SQL process what it needs from a table's remote shards: rows by key, the results of a query, or else a scan.
struct RemoteScan {
    let scan: SQLTableScan
    let request: ScanRequest
    /// Of the request's columns.
    let schema: ArrowSchema
    let writer: FlightWriter<FlightData>

    /// A lookup returns all columns, so a scan is cheaper if there is a key for one in so many rows.
    private static let rowCountPerKeyMin: Int = 4
    private static let lookedUpKeyCountMax: Int = 8192

    private var log: ScanLog? { scan.sql?.scanLog }

    func run(keys: ArrowRecordBatch?) async throws {
        let table: DatabaseState.TableOutline = try scan.snapshot.outline(of: request.table)
        guard let remote = scan.snapshot.remote else { return }
        var request: ScanRequest = request
        request.table = table.name
        request.shards = scan.request.shards.map {
            ShardSelection(ShardSet(rawValue: $0.shards), of: $0.shardCount)
        }
        var remaining: ShardSelection? = request.shards
        if scan.request.holderQuery?.isPartials != true {
            try await writer.write(FlightData(schema: schema), isFollowed: true)
        }
        if let query = scan.request.holderQuery {
            remaining = try await write(query, on: request, of: remote)
            guard !query.isPartials else {
                guard let remaining else { return }
                let shards = SQLShards(
                    shards: remaining.shards.rawValue, shardCount: remaining.shardCount)
                return try await writer.write(
                    FlightData(appMetadata: try ByteBuffer(message: shards)))
            }
        } else if let keys, request.shards == nil,
            keys.rowCount * Self.rowCountPerKeyMin <= remote.rowCount(of: table.name) ?? .max
        {
            return try await lookUp(keys, in: table, of: remote)
        }
        guard remaining?.shards.isEmpty != true else { return }
        request.shards = remaining
        let examinedCount: Int = try await remote.scan(request) { try await write($0) }
        log?.addRemote(to: self.request, rowCount: examinedCount)
    }

    private func write(_ batch: ArrowRecordBatch) async throws {
        log?.addRemote(to: request, byteCount: batch.byteCount)
        try await writer.write(FlightData(batch: batch))
    }

    private func lookUp(
        _ keys: ArrowRecordBatch, in table: DatabaseState.TableOutline, of remote: any RemoteShards
    ) async throws {
        let columns: [Int] = request.columns?.compactMap(table.schema.index(of:)) ?? []
        // A key that is listed twice must not return its row twice.
        let keys: ArrowRecordBatch = try keys.distinctKeys()
        for start in stride(from: 0, to: keys.rowCount, by: Self.lookedUpKeyCountMax) {
            let count: Int = min(Self.lookedUpKeyCountMax, keys.rowCount - start)
            let rows: ArrowRecordBatch = try await remote.rows(
                withKeys: keys.slice(offset: start, length: count), of: table.name)
            log?.addRemote(to: request, rowCount: rows.rowCount, byteCount: rows.byteCount)
            for part in rows.select(columns).parts(byteCountMax: 4 << 20) where part.rowCount > 0 {
                try await writer.write(FlightData(batch: part))
            }
        }
    }

    /// Sends the results of the holders that have run a query. Returns the shards of the others; nil if no holder was asked.
    private func write(
        _ query: SQLHolderQuery, on request: ScanRequest, of remote: any RemoteShards
    )
        async throws -> ShardSelection?
    {
        var query: SQLHolderQuery = query
        (query.timeZone, query.isExact) = (scan.sql?.host.timeZone, !request.isConditionLoose)
        query.isRefresh = scan.sql?.host.isForRefreshes
        guard let results = try await remote.query(ByteBuffer(json: query), on: request) else {
            return nil
        }
        var remaining = ShardSelection([], of: results.first?.shards.shardCount ?? 1)
        var expected: ArrowSchema? = query.isPartials ? nil : schema
        var partials: FlightBatchWriter?
        for result in results {
            guard let batches = Self.batches(of: result, like: expected) else {
                remaining.shards.formUnion(result.shards.shards)
                continue
            }
            log?.addRemote(
                to: self.request, rowCount: result.examinedRowCount,
                byteCount: batches.reduce(0) { $0 + $1.byteCount }, query: query.sql)
            for batch in batches {
                guard query.isPartials else {
                    try await writer.write(FlightData(batch: batch))
                    continue
                }
                if partials == nil {
                    (expected, partials) = (batch.schema, try await writer.begin(batch.schema))
                }
                try await partials?.write(batch)
            }
        }
        return remaining
    }

    /// Nil if the holder has no result, or one whose columns have another layout than `expected`.
    private static func batches(of result: HolderResult, like expected: ArrowSchema?)
        -> [ArrowRecordBatch]?
    {
        var decoder = FlightBatchDecoder()
        let batches: [ArrowRecordBatch]? = try? result.messages?.compactMap {
            try decoder.decode(FlightData(dataHeader: $0.header, dataBody: $0.body))
        }
        guard let batches, let found = decoder.schema else { return nil }
        let fits: Bool? = expected?.fields.elementsEqual(found.fields) {
            $0.type.hasSameBytes(as: $1.type)
        }
        return fits == false ? nil : batches.filter { $0.rowCount > 0 }
    }
}
