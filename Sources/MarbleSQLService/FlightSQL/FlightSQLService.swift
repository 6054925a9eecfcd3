internal import MarbleArrow
internal import MarbleDB
internal import MarbleEnvironment
package import MarbleFlight
package import MarbleSQL
internal import NIOCore

/// Arrow Flight SQL: what drivers such as ADBC's and JDBC's call.
package struct FlightSQLService: Sendable {
    private typealias Caller = SQLSessions.Caller

    /// ADBC's driver opens a connection by querying whether transactions are supported. Programs can't make it send this request.
    private static let openingRequest: FlightSQLMetadata = .sqlInfo(codes: [8])

    package let sql: SQLService

    package init(sql: SQLService) { self.sql = sql }

    /// The service with the permissions of a call's client. Without them, it reaches no table.
    package func serving(_ context: FlightCallContext) -> FlightSQLService {
        FlightSQLService(sql: sql.serving(context))
    }

    private var prepared: PreparedStatements { sql.resources.prepared }
    private var sessions: SQLSessions { sql.resources.sessions }

    /// Runs a call of a session, and updates the session's cookie and mark in the response.
    private func inSession<Result>(
        _ context: FlightCallContext, _ body: (Caller) async throws -> Result
    ) async throws -> Result {
        // A later refusal would leave a transaction open that its session has already forgotten.
        try SQLService.isRollbackStrict(context)
        let caller = Caller(context)
        sessions.endAbandoned(by: caller, context)
        var hasSucceeded = false
        defer {
            sessions.setCookie(of: caller, in: context)
            let marker = SessionMarker(sql: sql, caller: caller, context: context)
            if marker.isReturned { marker.update(afterSuccess: hasSucceeded) }
        }
        let result = try await body(caller)
        hasSucceeded = true
        return result
    }

    // MARK: Queries

    package func info(
        _ command: FlightSQLCommand, _ descriptor: FlightDescriptor, runsChanges: Bool,
        _ context: FlightCallContext
    ) async throws -> FlightInfo {
        try await inSession(context) { caller in
            if case .metadata(let metadata) = command, case .command(let message) = descriptor {
                return Self.info(metadata.schema, descriptor, FlightTicket(message))
            }
            guard let ticket = try query(command, caller) else {
                throw FlightError(
                    .invalidArgument, "this Flight SQL message isn't valid for get_flight_info")
            }
            // A query is run when it is read. A statement that changes rows is run now, as some drivers send each one as a
            // query, and don't read its result.
            let statement = try await sql.statement(ticket, context)
            guard statement.change == .query || statement.change.returning != nil else {
                let result = runsChanges ? try await update(ticket, caller, context) : -1
                return FlightInfo(
                    schema: ByteBuffer(encapsulating: ArrowSchema([])), descriptor: descriptor,
                    endpoints: [], totalRecords: result)
            }
            if statement.change != .query, runsChanges {
                let result = try await sql.resources.running.track(ticket.sql, context) {
                    try await write(statement, ticket, context)
                }
                let rows: ArrowRecordBatch =
                    if let rows = result.rows { rows } else {
                        .empty(try await sql.describer.describe(statement, ticket).schema)
                    }
                let handle = try sql.resources.returnedRows.add(rows)
                var info = Self.info(
                    rows.schema, descriptor, FlightSQLCommand.ticket(handle: handle))
                info.totalRecords = Int64(rows.rowCount)
                return info
            }
            if runsChanges,
                let divided = try await QueryEndpoints(sql: sql)
                    .info(statement, ticket, descriptor, context)
            {
                return divided
            }
            // The ticket has all of the statement, so that any node can read it.
            var request = try SQLRequest(
                sql: ticket.sql, parameters: ticket.parameters, transaction: ticket.transaction)
            request.session = sql.session?.token
            return Self.info(
                try await sql.describer.describe(statement, ticket).schema,
                descriptor, FlightSQLCommand.ticket(handle: try ByteBuffer(json: request)))
        }
    }

    /// A statement as JSON: its ticket is the same.
    ///
    /// - Parameter context: nil if only the schema is wanted, so that no snapshot is pinned.
    package func info(
        _ ticket: SQLTicket, _ descriptor: FlightDescriptor, _ context: FlightCallContext?
    ) async throws -> FlightInfo {
        guard case .command(let json) = descriptor else {
            throw FlightError(.internal, "a statement comes as a command")
        }
        let statement = try await sql.statement(ticket, context)
        if let context,
            let divided = try await QueryEndpoints(sql: sql)
                .info(statement, ticket, descriptor, context)
        {
            return divided
        }
        let change = statement.change
        let schema =
            change == .query || change.returning != nil
            ? try await sql.describer.describe(statement, ticket).schema
            : SQLService.schema(of: change)
        return Self.info(schema, descriptor, FlightTicket(json))
    }

    private static func info(
        _ schema: ArrowSchema, _ descriptor: FlightDescriptor, _ ticket: FlightTicket
    ) -> FlightInfo {
        FlightInfo(
            schema: ByteBuffer(encapsulating: schema), descriptor: descriptor,
            endpoints: [FlightEndpoint(ticket: ticket)], isOrdered: true)
    }

    package func read(
        _ command: FlightSQLCommand, to writer: FlightWriter<FlightData>,
        context: FlightCallContext
    ) async throws {
        switch command {
        case .metadata(let metadata):
            var catalog = SQLCatalog()
            if metadata.needsCatalog {
                // Drivers list the catalogs and table types when they connect, which works without a leader.
                if metadata != .catalogs, metadata != .tableTypes { try await sql.host.linearize() }
                catalog = try await CatalogBuilder(sql: sql, rebindsViews: metadata.needsColumns)
                    .catalog(of: sql.host.database.reader.state(of: nil))
            }
            let batch = try metadata.answer(catalog, version: sql.host.version)
            try await writer.write(contentsOf: [
                FlightData(schema: batch.schema), FlightData(batch: batch),
            ])
            guard metadata == Self.openingRequest else { return }
            let caller = Caller(context)
            let marker = SessionMarker(sql: sql, caller: caller, context: context, isOpening: true)
            if !caller.hasCookie, marker.isReturned { marker.update(afterSuccess: true) }
        case .statementTicket(let handle):
            if let rows = try sql.resources.returnedRows.find(handle) {
                return try await writer.write(result: rows)
            }
            let request = try handle.decoded(SQLRequest.self)
            guard request.change == nil else {
                throw FlightError(.invalidArgument, "the ticket wasn't returned by get_flight_info")
            }
            var ticket = SQLTicket(
                sql: request.sql, parameters: try request.parameterRows(),
                transaction: request.transaction)
            ticket.endpoint = try request.endpointScan()
            try await sql.inSession(request.session, context).run(
                ticket, to: writer, context: context)
        default:
            let caller = Caller(context)
            guard let ticket = try query(command, caller) else {
                throw FlightError(.invalidArgument, "this Flight SQL message isn't a ticket")
            }
            guard try await sql.statement(ticket, context).change.controlsTransaction else {
                return try await sql.run(ticket, to: writer, context: context)
            }
            _ = try await inSession(context) { try await update(ticket, $0, context) }
            try await writer.write(FlightData(schema: ArrowSchema([])))
        }
    }

    /// The statement of a query command; nil for another command.
    private func query(_ command: FlightSQLCommand, _ caller: Caller) throws -> SQLTicket? {
        switch command {
        case .statementQuery(let text, let transaction): ticket(text, transaction, caller)
        case .preparedStatementQuery(let handle): try statement(handle, caller)
        default: nil
        }
    }

    /// A statement belongs to the transaction that its session has begun with `BEGIN`, if the driver names none.
    private func ticket(_ text: String, _ transaction: String?, _ caller: Caller) -> SQLTicket {
        sessions.associate(transaction, with: caller)
        return SQLTicket(sql: text, transaction: transaction ?? sessions.transaction(of: caller))
    }

    private func statement(_ handle: ByteBuffer, _ caller: Caller) throws(FlightError) -> SQLTicket
    {
        var ticket = try prepared.find(handle)
        if let name = ticket.transaction {
            ticket.transaction = try sessions.transaction(ofStatementPreparedIn: name, by: caller)
        } else {
            ticket.transaction =
                sessions.transaction(of: caller) ?? sessions.driverTransaction(of: caller)
        }
        return ticket
    }

    // MARK: Actions

    /// - Returns: nil for an action that isn't Flight SQL's.
    package func perform(
        _ action: FlightAction, _ context: FlightCallContext
    ) async throws -> [FlightResult]? {
        guard let action = try FlightSQLAction(action) else { return nil }
        if case .closeSession = action {
            return try await perform(action, Caller(context), context)
        }
        return try await inSession(context) { try await perform(action, $0, context) }
    }

    private func perform(
        _ action: FlightSQLAction, _ caller: Caller, _ context: FlightCallContext
    ) async throws -> [FlightResult] {
        switch action {
        case .createPreparedStatement(let text, let transaction):
            let statement = try await sql.parser(
                in: transaction ?? sessions.transaction(of: caller)
            ).statement(text, context)
            let change = statement.change
            // ROLLBACK must work when the transaction is no longer open.
            let description =
                change.controlsTransaction
                ? StatementDescription()
                : try await sql.describer.describe(statement, ticket(text, transaction, caller))
            // ADBC's driver may miss the mark in the response to an update, but not in this one.
            if change.changesRows, let transaction {
                try sql.resources.transactions.checkUser(of: transaction, context)
                try sql.resources.transactions.find(transaction).notePreparedChange()
            }
            // It reads the mark at once if it sends the statement as a query.
            let needsMark = caller.isADBC && (change.controlsTransaction || change.setsUpSession)
            return [
                FlightSQLResult.preparedStatement(
                    handle: prepared.add(SQLTicket(sql: text, transaction: transaction)),
                    schema: ByteBuffer(encapsulating: description.schema),
                    parameterSchema: ByteBuffer(
                        encapsulating: ParameterTimeUnits(context).applied(
                            to: description.parameterSchema)),
                    isUpdate: change != .query && change.returning == nil && !needsMark)
            ]
        case .closePreparedStatement(let handle):
            prepared.remove(handle)
            return []
        case .beginTransaction:
            let name = try sql.resources.transactions.begin(
                SQLTransactionMode(), by: caller.identity, at: caller.address, owners: caller.owners
            )
            try sql.resources.transactions.find(name).noteBeginByDriver()
            return [FlightSQLResult.transaction(name)]
        case .endTransaction(let transaction, let commits):
            try sql.resources.transactions.checkUser(of: transaction, context)
            if caller.isADBC { sessions.forget(transaction, of: caller) }
            _ = try await sql.end(transaction, commits: commits, context)
            return []
        case .setSessionOptions(let options):
            return [try await SessionOptions(sql: sql, context: context).set(options)]
        case .getSessionOptions:
            try sql.checkSession(context)
            return [SessionOptions(sql: sql, context: context).current]
        case .closeSession:
            sessions.close(caller)
            sql.resources.nameSessions.close(sql.sessionLookup, context)
            sessions.setCookie(of: caller, in: context)
            SessionMarker(sql: sql, caller: caller, context: context).clear()
            return [FlightSQLResult.sessionClosed]
        case .other(let type): throw FlightError(.unimplemented, "\(type) isn't supported")
        }
    }

    // MARK: Writes

    /// Runs a statement that changes something, and returns how many rows it did.
    private func update(
        _ ticket: SQLTicket, _ caller: Caller, _ context: FlightCallContext
    ) async throws -> Int64 {
        try await sql.resources.running.track(ticket.sql, context) {
            try await performUpdate(ticket, caller, context)
        }
    }

    /// Runs a change once for each row of parameters.
    private func write(
        _ statement: ParsedStatement, _ ticket: SQLTicket, _ context: FlightCallContext
    ) async throws -> SQLChangeResult {
        guard ticket.parameters?.rowCount != 0 else {
            if statement.change.changesRows, let name = ticket.transaction {
                try sql.resources.transactions.checkUser(of: name, context)
                try sql.resources.transactions.find(name).noteChangingStatement(
                    on: statement.change.table)
            }
            return SQLChangeResult()
        }
        return try await ChangeRun(sql: sql, context: context).perform(statement, ticket)
    }

    private func performUpdate(
        _ ticket: SQLTicket, _ caller: Caller, _ context: FlightCallContext
    ) async throws -> Int64 {
        let statement: ParsedStatement = try await sql.statement(ticket, context)
        let change: SQLChange = statement.change
        guard change != .query else {
            try UnsupportedStatement.check(ticket.sql)
            throw FlightError(
                .invalidArgument,
                "the statement was sent as an update, but it is a query or isn't supported; execute it as a query"
            )
        }
        guard change.controlsTransaction else {
            return try await write(statement, ticket, context).rowCount ?? 0
        }
        let session = sessions.transaction(of: caller)
        guard ticket.transaction == session else {
            throw FlightError(
                .failedPrecondition,
                "the driver has begun a transaction by itself; end it with the driver's commit or rollback method"
            )
        }
        guard change != .begin else {
            try sessions.begin(SQLTransactionMode(begin: ticket.sql), by: caller)
            return 0
        }
        guard let session else {
            // A COMMIT that has failed has ended the transaction, and programs then roll back.
            if change == .rollback, sessions.takeFailedCommit(of: caller) { return 0 }
            throw FlightError(.failedPrecondition, "the connection has no transaction")
        }
        sessions.forget(session, of: caller)
        do {
            return try await sql.end(session, commits: change == .commit, context)
        } catch {
            sessions.noteFailedCommit(of: caller)
            throw error
        }
    }

    /// Takes a `do_put`, and returns what it is answered with.
    ///
    /// - Parameter messages: throws if the client cancels the call, so that a part of a stream is never taken for all of it.
    package func take(
        _ command: FlightSQLCommand, _ messages: some AsyncSequence<FlightData, any Error>,
        _ context: FlightCallContext
    ) async throws -> FlightPutResult {
        try await inSession(context) { caller in
            switch command {
            case .statementUpdate(let text, let transaction):
                return FlightSQLResult.updated(
                    rowCount: try await update(ticket(text, transaction, caller), caller, context))
            case .preparedStatementUpdate(let handle):
                var ticket = try statement(handle, caller)
                let byteCountMax = sql.host.statementByteCountMax
                ticket.parameters =
                    try await parameters(messages, byteCountMax: byteCountMax) ?? ticket.parameters
                return FlightSQLResult.updated(rowCount: try await update(ticket, caller, context))
            case .preparedStatementQuery(let handle):
                let byteCountMax = min(
                    sql.host.statementByteCountMax, PreparedStatements.parameterByteCountMax)
                try prepared.bind(
                    try await parameters(messages, byteCountMax: byteCountMax), to: handle)
                return FlightSQLResult.bound(handle: handle)
            case .statementIngest(var ingest):
                ingest.transaction = ingest.transaction ?? sessions.transaction(of: caller)
                let run = try await IngestRun(
                    sql: sql, ingest: ingest,
                    driverTransaction: sessions.driverTransaction(of: caller), context: context)
                return FlightSQLResult.updated(rowCount: try await run.perform(messages))
            default:
                throw FlightError(
                    .invalidArgument, "this Flight SQL message isn't valid for do_put")
            }
        }
    }

    /// The rows of a stream as one batch, which may be empty; nil for a stream without columns.
    private func parameters(
        _ messages: some AsyncSequence<FlightData, any Error>, byteCountMax: Int
    ) async throws -> ArrowRecordBatch? {
        var stream = BufferedRows(byteCountMax: byteCountMax)
        for try await data in messages where try !stream.append(data) {
            throw FlightError(
                .resourceExhausted,
                "the statement's parameters exceed the limit of \(byteText(byteCountMax)); send fewer rows at a time, or use bulk ingestion"
            )
        }
        guard let schema = stream.schema, !schema.fields.isEmpty else { return nil }
        return stream.batches.isEmpty
            ? .empty(schema) : try NumberParameter.restore(in: .concatenate(stream.batches))
    }
}
