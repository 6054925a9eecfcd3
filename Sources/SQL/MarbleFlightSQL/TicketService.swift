internal import MarbleArrow
package import MarbleFlight
internal import MarbleSQLProcess
package import MarbleSQLService
package import MarbleSQLSyntax
internal import NIOCore

/// Serves a call with a statement in a ticket. Every statement has a result, and names its transaction itself.
package struct TicketService: SQLTransactionControl {
    package let session: SQLSession
    let call: FlightCaller

    private static let changeSchema: ArrowSchema = ArrowSchema([.required("rows", .int64)])
    private static let beginSchema: ArrowSchema = ArrowSchema([.required("transaction", .utf8)])

    package init(_ resources: FlightSQLResources, _ context: FlightCallContext) {
        let origin = CallOrigin(context)
        let lookup =
            resources.unreadMarks.hasLostState(origin)
            ? .lost(.unread) : resources.sessions.find(origin)
        self.init(FlightCaller(resources, origin, lookup: lookup))
    }

    init(_ call: FlightCaller) {
        (self.call, session) = (call, SQLSession(call.resources.sql, caller: call))
    }

    /// The flight of a statement as JSON, which is also its ticket.
    ///
    /// - Parameter isForSchema: whether only the schema is wanted. Then no snapshot is pinned, and no lost session is reported.
    package func info(_ request: TicketRequest, _ descriptor: FlightDescriptor, isForSchema: Bool)
        async throws -> FlightInfo
    {
        guard case .command(let json) = descriptor else {
            throw FlightError(.internal, "a statement comes as a command")
        }
        let session = isForSchema && call.hasLostSession ? try inSession(nil).session : session
        let statement = try await session.prepare(request.ticket)
        if !isForSchema,
            let divided = try await QueryEndpoints(call: call, session: session)
                .info(statement, descriptor, countMax: request.endpointCountMax)
        {
            return divided
        }
        let schema =
            statement.returnsRows
            ? try await session.describe(statement).schema
            : statement.isBegin ? Self.beginSchema : Self.changeSchema
        return FlightInfo(schema, descriptor, FlightTicket(json))
    }

    /// The service with the session that a ticket names, instead of the call's.
    func inSession(_ token: String?) throws -> TicketService {
        var lookup = ClientSessions.Lookup.none
        if let token {
            lookup = .found(try call.resources.sessions.find(token: token, call.origin))
        }
        return TicketService(FlightCaller(call.resources, call.origin, lookup: lookup))
    }

    /// Runs a statement, and sends its result: rows, or how many were changed.
    package func run(_ ticket: SQLTicket, to writer: FlightWriter<FlightData>) async throws {
        try await session.track(ticket) {
            let statement = try await session.prepare(ticket)
            if statement.isAboutSavepoint { try call.checkKnowsSavepoints() }
            let outcome = try await session.execute(statement, control: self, writer.write(part:))
            if let rows = try finish(statement, outcome) ?? outcome.rows {
                let schema = ResultNotices.adding(
                    outcome.notices + outcome.warnings, to: rows.schema)
                writer.memory?.force(heldByteCount: rows.byteCount)
                try await writer.write(result: rows.with(schema: schema))
            }
        }
    }

    /// Updates the client's mark after a change, and returns the result of a statement that has no rows of its own.
    func finish(_ statement: PreparedStatement, _ outcome: SQLOutcome) throws -> ArrowRecordBatch? {
        if statement.isQuery { return nil }
        if !statement.controlsTransaction, call.session != nil || statement.setsUpSession {
            SessionMarker(call: call).update(afterSuccess: true)
        }
        if let name = outcome.transaction {
            return try ArrowRecordBatch(.text(name), in: Self.beginSchema)
        }
        guard outcome.rows == nil else { return nil }
        return try ArrowRecordBatch(.int(outcome.rowCount), in: Self.changeSchema)
    }

    package func begin(_ mode: SQLTransactionMode, in transaction: String?) throws -> String {
        guard transaction == nil else {
            throw FlightError(.failedPrecondition, "the statement belongs to a transaction")
        }
        return try session.begin(mode)
    }

    package func end(_ transaction: String?, commits: Bool) async throws -> Int64 {
        guard let transaction else {
            throw FlightError(
                .failedPrecondition,
                "there is no transaction; run \"begin\", and pass its result as the ticket's \"transaction\""
            )
        }
        return try await session.end(
            transaction, commits: commits, isStrict: call.isRollbackStrict())
    }
}

extension FlightInfo {
    /// A flight with one endpoint.
    init(_ schema: ArrowSchema, _ descriptor: FlightDescriptor, _ ticket: FlightTicket) {
        self.init(
            schema: ByteBuffer(encapsulating: schema), descriptor: descriptor,
            endpoints: [FlightEndpoint(ticket: ticket)], isOrdered: true)
    }
}

extension FlightWriter<FlightData> {
    /// Sends a complete result, in messages that gRPC's libraries accept by default.
    func write(result rows: ArrowRecordBatch) async throws {
        try await write(FlightData(schema: rows.schema), isFollowed: true)
        for part in rows.parts(byteCountMax: 2 << 20) { try await write(FlightData(batch: part)) }
    }

    func write(part: ArrowStreamPart) async throws {
        try await write(part.message, isFollowed: !part.isEncoded)
    }
}
