internal import Foundation
internal import MarbleArrow
internal import MarbleDB
internal import MarbleEnvironment
package import MarbleFlight
internal import MarbleProtobuf
internal import MarbleSQLProcess
internal import MarbleSQLService
package import MarbleSQLSyntax
internal import NIOCore

/// Arrow Flight SQL: what drivers such as ADBC's and JDBC's call.
package struct FlightSQLService: SQLTransactionControl {
    private let tickets: TicketService

    /// - Parameter tickets: the service of the same call, which runs the statements in Flight SQL's tickets.
    package init(_ tickets: TicketService) { self.tickets = tickets }

    private var call: FlightCaller { tickets.call }
    private var caller: CallOrigin { call.origin }
    private var session: SQLSession { tickets.session }
    private var prepared: PreparedStatements { call.resources.prepared }
    private var transactions: ClientTransactions { call.resources.transactions }

    /// Runs a call of a session, and updates the session's cookie and mark in the response.
    private func inSession<Result>(_ body: () async throws -> Result) async throws -> Result {
        // A later refusal would leave a transaction open that its session has already forgotten.
        try call.isRollbackStrict()
        transactions.endAbandoned(by: caller)
        var hasSucceeded = false
        defer {
            transactions.setCookie(of: caller)
            let marker = SessionMarker(call: call)
            if marker.isReturned { marker.update(afterSuccess: hasSucceeded) }
        }
        let result = try await body()
        hasSucceeded = true
        return result
    }

    // MARK: Queries

    package func info(
        _ command: FlightSQLCommand, _ descriptor: FlightDescriptor, runsChanges: Bool
    ) async throws -> FlightInfo {
        try await inSession {
            if case .metadata(let metadata) = command, case .command(let message) = descriptor {
                return FlightInfo(metadata.schema, descriptor, FlightTicket(message))
            }
            guard let ticket = try await query(command) else {
                throw FlightError(
                    .invalidArgument, "this Flight SQL message isn't valid for get_flight_info")
            }
            // A query is run when it is read. A statement that changes rows is run now, as some drivers send each one as a
            // query, and don't read its result.
            let statement = try await session.prepare(ticket)
            guard statement.returnsRows else {
                let result =
                    runsChanges
                    ? try await session.track(ticket) {
                        try await execute(statement)?.rowCount ?? 0
                    } : -1
                return FlightInfo(
                    schema: ByteBuffer(encapsulating: ArrowSchema([])), descriptor: descriptor,
                    endpoints: [], totalRecords: result)
            }
            if !statement.isQuery, runsChanges {
                let result = try await session.track(ticket) {
                    try await execute(statement)
                }
                let rows: ArrowRecordBatch =
                    if let rows = result?.rows { rows } else {
                        .empty(try await session.describe(statement).schema)
                    }
                let handle = try call.resources.returnedRows.add(rows, in: session.host.memory)
                var info = FlightInfo(
                    rows.schema, descriptor, FlightSQLCommand.ticket(handle: handle))
                info.totalRecords = Int64(rows.rowCount)
                return info
            }
            if runsChanges,
                let divided = try await QueryEndpoints(call: call, session: session).info(
                    statement, descriptor)
            {
                return divided
            }
            // The ticket has all of the statement, so that any node can read it.
            var request = try SQLRequest(
                sql: ticket.sql, parameters: ticket.parameters, transaction: ticket.transaction)
            request.session = call.session?.token
            // ADBC gives its user this schema, instead of the stream's.
            let schema = try await session.describe(statement).schema
            return FlightInfo(
                ResultNotices.adding(session.viewWarnings(of: statement), to: schema),
                descriptor, FlightSQLCommand.ticket(handle: try ByteBuffer(json: request)))
        }
    }

    package func read(
        _ command: FlightSQLCommand, to writer: FlightWriter<FlightData>
    ) async throws {
        switch command {
        case .metadata(let metadata):
            if metadata.source >= .currentCatalog { try await session.host.linearize() }
            let catalog =
                metadata.source == .constants
                ? SQLCatalog()
                : try await session.catalog(rebindsViews: metadata.source == .currentColumns)
            let batch = try metadata.answer(catalog, version: session.host.version)
            try await writer.write(contentsOf: [
                FlightData(schema: batch.schema), FlightData(batch: batch),
            ])
            guard metadata.opensConnection else { return }
            let marker = SessionMarker(call: call, isOpening: true)
            if !caller.hasCookie, marker.isReturned { marker.update(afterSuccess: true) }
        case .statementTicket(let handle):
            if let rows = try call.resources.returnedRows.find(handle) {
                // A refusal would invite the client to run the statement again.
                writer.memory?.force(heldByteCount: 0)
                return try await writer.write(result: rows)
            }
            let request = try handle.decoded(SQLRequest.self)
            guard request.change == nil else {
                throw FlightError(.invalidArgument, "the ticket wasn't returned by get_flight_info")
            }
            let ticket = SQLTicket(
                sql: request.sql, parameters: try request.parameterRows(),
                transaction: request.transaction)
            let shards = try request.endpointScan()
            let tickets = try tickets.inSession(request.session)
            guard let shards else { return try await tickets.run(ticket, to: writer) }
            try await tickets.session.execute(ticket, on: shards, writer.write(part:))
            call.resources.planner.reportRead(ofEndpoint: shards, call.context)
        default:
            guard let ticket = try await query(command) else {
                throw FlightError(.invalidArgument, "this Flight SQL message isn't a ticket")
            }
            guard try await session.prepare(ticket).controlsTransaction else {
                return try await tickets.run(ticket, to: writer)
            }
            _ = try await inSession { try await update(ticket) }
            try await writer.write(FlightData(schema: ArrowSchema([])))
        }
    }

    /// The statement of a query command; nil for another command.
    private func query(_ command: FlightSQLCommand) async throws -> SQLTicket? {
        switch command {
        case .statementQuery(let text, let transaction): ticket(text, transaction)
        case .preparedStatementQuery(let handle): try await statement(handle)
        default: nil
        }
    }

    /// A statement belongs to the transaction that its session has begun with `BEGIN`, if the driver names none.
    private func ticket(_ text: String, _ transaction: String?) -> SQLTicket {
        transactions.associate(transaction, with: caller)
        return SQLTicket(
            sql: text, transaction: transaction ?? transactions.transaction(of: caller))
    }

    private func statement(_ handle: ByteBuffer) async throws -> SQLTicket {
        var ticket = try prepared.find(handle)
        if let name = ticket.transaction {
            let current = caller.mark.driverTransaction
            do {
                ticket.transaction = try await session.guardingRetries(of: current ?? name) {
                    try transactions.transaction(ofStatementPreparedIn: name, by: caller)
                }
            } catch let error as FlightError
                where error.reason == .transactionNotFound && current == nil
            {
                // The client may have lost a later transaction that had an effect. It names that one when it prepares again.
                throw FlightError(.notFound, error.message, reason: .preparedStatementNotFound)
            }
        } else {
            ticket.transaction =
                transactions.transaction(of: caller) ?? transactions.driverTransaction(of: caller)
        }
        return ticket
    }

    // MARK: Actions

    /// - Returns: nil for an action that isn't Flight SQL's.
    package func perform(_ action: FlightAction) async throws -> [FlightResult]? {
        guard let type = FlightSQLAction(rawValue: action.type) else { return nil }
        if type == .closeSession { return try await perform(type, action) }
        return try await inSession { try await perform(type, action) }
    }

    private func perform(_ type: FlightSQLAction, _ action: FlightAction) async throws
        -> [FlightResult]
    {
        // Flight SQL wraps its requests in a `google.protobuf.Any`.
        func request() throws -> ProtobufFields { try .init(ProtobufFields(action.body).bytes(2)) }
        switch type {
        case .createPreparedStatement:
            let fields = try request()
            return [try await prepare(fields.text(1), in: fields.optionalText(2))]
        case .closePreparedStatement:
            prepared.remove(try request().bytes(1))
            return []
        case .beginTransaction:
            let name = try session.begin(SQLTransactionMode(), owners: caller.owners)
            try session.transaction(name).noteBeginByDriver()
            let body = FlightSQLCommand.encode("ActionBeginTransactionResult") {
                $0.string(1, name)
            }
            return [FlightResult(body: body)]
        case .endTransaction:
            let fields = try request()
            let (commit, rollback): (UInt64, UInt64) = (1, 2)
            guard [commit, rollback].contains(fields.number(2)) else {
                throw FlightError(
                    .invalidArgument, "EndTransaction specifies neither commit nor rollback")
            }
            let transaction = try fields.text(1)
            try transactions.all.checkUser(of: transaction, call.identity)
            if caller.isADBC { transactions.forget(transaction, of: caller) }
            _ = try await tickets.end(transaction, commits: fields.number(2) == commit)
            return []
        case .setSessionOptions:
            guard case .setSessionOptions(let options)? = try FlightStandardAction(action) else {
                return []
            }
            return [try await SessionOptions(call: call, session: session).set(options)]
        case .getSessionOptions:
            try call.checkSession(isSettingUp: false, isQualified: false)
            return [SessionOptions(call: call, session: session).current]
        case .closeSession:
            transactions.prepareToClose(caller)
            session.close(owners: caller.owners)
            call.resources.sessions.close(call.lookup, caller)
            transactions.setCookie(of: caller)
            SessionMarker(call: call).clear()
            return [FlightResult(FlightSessionCloseStatus.closed)]
        case .createPreparedSubstraitPlan, .beginSavepoint, .endSavepoint, .cancelQuery:
            throw FlightError(.unimplemented, "\(action.type) isn't supported")
        }
    }

    private func prepare(_ text: String, in transaction: String?) async throws -> FlightResult {
        let statement = try await session.prepare(
            SQLTicket(
                sql: text, transaction: transaction ?? transactions.transaction(of: caller)))
        if !statement.controlsTransaction { transactions.associate(transaction, with: caller) }
        let description = try await session.describe(statement)
        // ADBC's driver may miss the mark in the response to an update, but not in this one.
        if statement.changesRows, let transaction {
            try session.transaction(transaction).notePreparedChange()
        }
        // It reads the mark at once if it sends the statement as a query.
        let needsMark =
            caller.isADBC && (statement.controlsTransaction || statement.setsUpSession)
        let parameters = ParameterTimeUnits(call.context).applied(to: description.parameterSchema)
        let result = FlightSQLCommand.encode("ActionCreatePreparedStatementResult") {
            $0.bytes(1, prepared.add(SQLTicket(sql: text, transaction: transaction)))
            $0.bytes(2, ByteBuffer(encapsulating: description.schema))
            $0.bytes(3, ByteBuffer(encapsulating: parameters))
            $0.flag(4, !statement.returnsRows && !needsMark)  // is_update
        }
        return FlightResult(body: result)
    }

    // MARK: BEGIN, COMMIT and ROLLBACK, whose transaction the node remembers for the client

    package func begin(_ mode: SQLTransactionMode, in transaction: String?) throws -> String {
        try checkNotOfDriver(transaction)
        return try transactions.begin(mode, by: caller, in: session)
    }

    package func end(_ transaction: String?, commits: Bool) async throws -> Int64 {
        try checkNotOfDriver(transaction)
        guard let transaction else {
            // A COMMIT that has failed has ended the transaction, and programs then roll back.
            if !commits, caller.client.flatMap(transactions.failedCommits.remove) != nil {
                return 0
            }
            throw FlightError(.failedPrecondition, "the connection has no transaction")
        }
        transactions.forget(transaction, of: caller)
        do { return try await tickets.end(transaction, commits: commits) } catch {
            if let client = caller.client { transactions.failedCommits.set((), for: client) }
            throw error
        }
    }

    private func checkNotOfDriver(_ transaction: String?) throws(FlightError) {
        guard transaction != transactions.transaction(of: caller) else { return }
        throw FlightError(
            .failedPrecondition,
            "the driver has begun a transaction by itself; end it with the driver's commit or rollback method"
        )
    }

    // MARK: Writes

    /// Runs a statement that changes something, and returns how many rows it did.
    private func update(_ ticket: SQLTicket) async throws -> Int64 {
        try await session.track(ticket) {
            let statement = try await session.prepare(ticket)
            guard !statement.isQuery else {
                try statement.checkIsSupported()
                throw FlightError(
                    .invalidArgument,
                    "the statement was sent as an update, but it is a query or isn't supported; execute it as a query"
                )
            }
            return try await execute(statement)?.rowCount ?? 0
        }
    }

    /// Runs a change once for each row of parameters. Nil if they have no rows.
    private func execute(_ statement: PreparedStatement) async throws -> SQLOutcome? {
        guard statement.ticket.parameters?.rowCount != 0 || statement.controlsTransaction else {
            if statement.changesRows, let name = statement.ticket.transaction {
                try session.transaction(name).noteChangingStatement(on: statement.changedTable)
            }
            return nil
        }
        let outcome = try await session.execute(statement, control: self)
        // The result of an update has no field for warnings, and clients limit the size of trailers.
        if let warning = outcome.warnings.first {
            session.host.logWarning("a Flight SQL update has read outdated rows: \(warning)")
            call.context.addResponseTrailer(
                "marble-notice-bin", Data(warning.utf8).base64EncodedString())
        }
        return outcome
    }

    /// Takes a `do_put`, and returns what it is answered with.
    ///
    /// - Parameter messages: throws if the client cancels the call, so that a part of a stream is never taken for all of it.
    package func take(
        _ command: FlightSQLCommand, _ messages: some AsyncSequence<FlightData, any Error>
    ) async throws -> FlightPutResult {
        try await inSession {
            // Its only field is the number of rows, or the handle that has received parameters.
            var result = ProtobufWriter()
            switch command {
            case .statementUpdate(let text, let transaction):
                result.signed(1, try await update(ticket(text, transaction)))
            case .preparedStatementUpdate(let handle):
                var ticket = try await statement(handle)
                let byteCountMax = session.host.statementByteCountMax
                let rows = try await session.guardingRetries(of: ticket.transaction) {
                    try await parameters(messages, byteCountMax: byteCountMax)
                }
                ticket.parameters = rows ?? ticket.parameters
                result.signed(1, try await update(ticket))
            case .preparedStatementQuery(let handle):
                try await bind(messages, to: handle)
                result.bytes(1, handle)
            case .statementIngest(var ingest):
                ingest.transaction = ingest.transaction ?? transactions.transaction(of: caller)
                if let request = ingest.restore {
                    let (rowCount, notices) = try await RestoreRun(
                        session, ingest: ingest, request: request
                    ).perform(messages)
                    result.signed(1, rowCount)
                    for notice in notices { result.element(RestoreMessages.noticesField, notice) }
                    break
                }
                let rowCount = try await session.ingest(
                    ingest, messages.map { ArrowStreamPart($0) },
                    driverTransaction: transactions.driverTransaction(of: caller))
                result.signed(1, rowCount)
            default:
                throw FlightError(
                    .invalidArgument, "this Flight SQL message isn't valid for do_put")
            }
            return FlightPutResult(appMetadata: result.buffer)
        }
    }

    private func bind(_ messages: some AsyncSequence<FlightData, any Error>, to handle: ByteBuffer)
        async throws
    {
        let byteCountMax = min(
            session.host.statementByteCountMax, PreparedStatements.parameterByteCountMax)
        do {
            let rows = try await parameters(messages, byteCountMax: byteCountMax)
            try prepared.bind(rows, to: handle, in: session.host.memory)
        } catch let error as FlightError where error.reason == .overloaded {
            let transaction = try await statement(handle).transaction
            return try await session.guardingRetries(of: transaction) { throw error }
        }
    }

    /// The rows of a stream as one batch, which may be empty; nil for a stream without columns.
    private func parameters(
        _ messages: some AsyncSequence<FlightData, any Error>, byteCountMax: Int
    ) async throws -> ArrowRecordBatch? {
        var stream = BufferedRows(
            byteCountMax: byteCountMax, reservation: call.context.requestMemory)
        for try await data in messages {
            if try await stream.append(data) { continue }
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
