internal import MarbleArrow
internal import MarbleArrowNIO
internal import MarbleDB
internal import MarbleEnvironment
internal import MarbleFlight
internal import MarbleSQLProcess
internal import NIOCore

/// Calls the SQL process for one statement, and gives it the statement's tables, views and types.
struct SQLProcessClient: Sendable {
    let sql: SQLService
    /// Empty tables that take the place of the catalog's definitions.
    var standIns: DatabaseState?
    /// It takes the place of the session's.
    var timeZone: String?

    /// What a stalled result holds besides its unread messages: the call's window, and the batches of the scan that feeds it.
    private static let backlogByteCount: Int = 4 << 20

    private var names: StatementNames { sql.names }

    /// Has the SQL process run a statement, and takes the messages of its result.
    ///
    /// - Parameter isForClient: whether `take` waits for a client, so that the messages behind must be reserved.
    func read(
        _ request: SQLRequest, from source: StatementSource, isForClient: Bool = false,
        _ take: (FlightData) async throws -> Void
    ) async throws {
        var request: SQLRequest = request
        if isForClient { request.isForClient = true }
        try await call(request, from: source) {
            try await receive($1, from: $0, isForClient: isForClient, take)
        }
    }

    /// The same for a client's query that has its rows with it. There is no message if the process declines.
    func read(_ query: SQLSmallQuery, _ take: (FlightData) async throws -> Void) async throws {
        var request = try SQLRequest(sql: "")
        (request.smallQuery, request.timeZone) = (query, sql.session?.timeZone)
        if sql.hasExactResults { request.isStored = true }
        let bytes = try ByteBuffer(message: request)
        try await sql.host.callProcess(for: request) {
            try await receive(bytes, from: $0, isForClient: true, take)
        }
    }

    private func receive(
        _ request: ByteBuffer, from client: SQLChannel, isForClient: Bool,
        _ take: (FlightData) async throws -> Void
    ) async throws {
        var isFirst: Bool = true
        let reader = try await client.doGet(FlightTicket(request))
        if isForClient {
            reader.meter(in: sql.host.memory, backlogByteCount: Self.backlogByteCount)
        }
        for try await data in reader {
            try await take(isFirst ? names.respelled(schemaMessage: data) : data)
            isFirst = false
        }
    }

    /// The same for the rows that a statement writes. It may wait while the process has many large results of that kind.
    func readForWrite(
        _ request: SQLRequest, from source: StatementSource,
        _ take: (FlightData) async throws -> Void
    ) async throws {
        var request: SQLRequest = request
        request.isForWrite = true
        try await read(request, from: source, take)
    }

    /// Has DuckDB find the rows of a write, and returns them as one batch.
    func findRows(
        _ text: String, _ change: SQLSearchSteps, _ parameters: ArrowRecordBatch?,
        in scope: StatementScope?
    ) async throws -> ArrowRecordBatch {
        let byteCountMax: Int = sql.host.statementByteCountMax
        var rows = CollectedRows(byteCountMax: byteCountMax)
        let request = try SQLRequest(sql: text, change: change, parameters: parameters)
        try await readForWrite(request, from: StatementSource(scope)) { data in
            guard try rows.append(data) else {
                throw FlightError.statementTooLarge(limit: "\(byteText(byteCountMax)) of rows")
            }
            try await scope?.memory(forWeight: rows.byteCount)?.hold(
                batchOf: rows.byteCount, weight: rows.byteCount)
        }
        return try rows.batch()
    }

    /// The same for any number of rows. DuckDB has read all tables by the first call of `take`.
    ///
    /// - Parameter take: is called at least once, and told whether the rows are all.
    func findRows(
        _ search: SQLRowSearch, _ parameters: ArrowRecordBatch?, in scope: StatementScope,
        deletesKeys: Bool = false, _ take: (ArrowRecordBatch, _ isWhole: Bool) async throws -> Void
    ) async throws {
        let drafting: DraftStorage = sql.host.database.drafting
        guard let threshold = scope.draftThreshold(deletingKeys: deletesKeys),
            parameters?.rowCount ?? 1 <= 1
        else {
            return try await take(findRows(search.text, search.change, parameters, in: scope), true)
        }
        var (rows, isWhole): (CollectedRows, Bool) = (CollectedRows(byteCountMax: threshold), true)
        func takeRows() async throws {
            try await BlockingExecutor.run(if: !isWhole) {
                try await take(rows.take(byteCountMax: drafting.partByteCount), isWhole)
            }
        }
        try await readForWrite(
            SQLRequest(sql: search.text, change: search.change, parameters: parameters),
            from: .scope(scope)
        ) { data in
            let hasRoom = try rows.append(data)
            try await scope.memory(forWeight: rows.byteCount)?.hold(
                batchOf: rows.byteCount, weight: rows.byteCount)
            if hasRoom { return }
            isWhole = false
            try await takeRows()
        }
        try await takeRows()
    }

    /// The rows of a query whose columns are strings.
    func texts(
        of query: String, from source: StatementSource = .definitions, timeZone: String? = nil
    ) async throws -> [[String?]] {
        var rows: [[String?]] = []
        try await readStored(query, from: source, timeZone: timeZone) { rows += $0.textRows }
        return rows
    }

    /// The columns of a table for the result of a query, which should have no rows.
    func storedSchema(of query: String) async throws -> ArrowSchema {
        var schema: ArrowSchema = ArrowSchema([])
        try await readStored(query, from: .definitions) { schema = $0.schema }
        return FlightSQLColumn.removed(from: schema).withoutNullType
    }

    /// Takes the result of a query as a table would store it. The last batch is empty.
    func readStored(
        _ query: String, from source: StatementSource, timeZone: String? = nil,
        _ take: (ArrowRecordBatch) async throws -> Void
    ) async throws {
        var request: SQLRequest = try SQLRequest(sql: query)
        (request.isStored, request.timeZone) = (true, timeZone)
        if case .refresh = source { request.isRefresh = true }
        var decoder: FlightBatchDecoder = FlightBatchDecoder(validation: .structure)
        try await read(request, from: source) {
            if let batch = try decoder.decode($0) { try await take(batch) }
        }
    }

    /// The only scan of a query that only filters and projects one table; nil for any other statement.
    func rowwiseScan(of request: SQLRequest) async throws -> SQLRowwiseScan? {
        try await call(request, from: .definitions) { client, body in
            try await client.doAction(FlightAction(type: SQLRequest.rowwiseScanAction, body: body))
        }.first?.body.message(SQLRowwiseScan.self)
    }

    func describe(_ request: SQLRequest, from source: StatementSource) async throws
        -> StatementDescription
    {
        let results = try await call(request, from: source) { client, body in
            try await client.doAction(FlightAction(type: SQLRequest.describeAction, body: body))
        }
        let description = try (results.first?.body ?? ByteBuffer()).message(SQLDescription.self)
        return StatementDescription(
            schema: names.respelled(
                try ArrowIPC.decodeEncapsulatedSchema(
                    ArrowBuffer(ByteBuffer(bytes: description.schema)))),
            parameterSchema: try ArrowIPC.decodeEncapsulatedSchema(
                ArrowBuffer(ByteBuffer(bytes: description.parameterSchema))),
            dependsOnValues: description.dependsOnValues
        )
    }

    private func call<Result>(
        _ request: SQLRequest, from source: StatementSource,
        _ body: (SQLChannel, _ request: ByteBuffer) async throws -> Result
    ) async throws -> Result {
        var source = source
        if case .definitions = source, let standIns { source = .refresh(standIns) }
        return try await sql.resources.tables.exposing(source, of: sql, reading: names.tables) {
            token in
            var request = request
            request.transaction = token
            request.timeZone = request.timeZone ?? timeZone ?? sql.session?.timeZone
            if !names.views.isEmpty || sql.session?.schemas.isEmpty == false {
                request.names = SQLRequestNames(
                    views: names.views, schemas: sql.session?.schemas ?? [])
            }
            sql.namedTypes.resolve(&request)
            request.prelude = try await sql.host.caller?.prelude?.statements(
                for: request, from: source, of: sql)
            let bytes = try ByteBuffer(message: request)
            return try await sql.showingOwnNames {
                try await sql.host.callProcess(for: request) { try await body($0, bytes) }
            }
        }
    }
}
