internal import MarbleEngine
internal import MarbleFlight
internal import MarbleFlightSQL
internal import MarbleSQLProcess
internal import MarbleSQLService
internal import NIOCore

/// The Flight service for a node's clients. It only passes each call to the read, write, admin or SQL service.
struct DatabaseFlightService: RefusingService {
    let services: NodeServices

    /// Calls that one node passes on to another need the role of a peer, whoever made them first. What else a `do_put`
    /// needs, its first message says: the parameters of a query come by one, too.
    func requiredRole(for method: FlightMethod, metadata: FlightMetadata) -> FlightRole {
        guard metadata.first(Forwarding.header) == nil, metadata.first(PromptCall.header) == nil
        else { return .peer }
        return method == .doPut ? .reader : method.requiredRole
    }

    func status(of refusal: FlightError, for call: FlightCall) -> FlightError {
        services.flightSQL.status(of: refusal, beforeParsing: nil, FlightCallContext(call))
    }

    func streamDelegate(for call: FlightCall) -> (any FlightStreamDelegate)? {
        if call.method == .doAction, call.metadata.first(PromptCall.header) != nil {
            return PromptAnswer(services.engine)
        }
        return call.method == .doPut ? PutStream(call, services: services) : nil
    }

    func doGet(
        _ ticket: FlightTicket, writer: FlightWriter<FlightData>, context: FlightCallContext
    ) async throws {
        try await answering {
            try await services.stalledReads.watching(writer) {
                try await services.reads.read(ticket, to: writer, context)
            }
        }
    }

    func getFlightInfo(
        _ descriptor: FlightDescriptor, context: FlightCallContext
    ) async throws -> FlightInfo {
        try await answering {
            try await services.reads.info(descriptor, isForSchema: false, context)
        }
    }

    /// Every query is complete at once.
    func pollFlightInfo(
        _ descriptor: FlightDescriptor, context: FlightCallContext
    ) async throws -> FlightPollInfo {
        FlightPollInfo(info: try await getFlightInfo(descriptor, context: context), progress: 1)
    }

    func getSchema(
        _ descriptor: FlightDescriptor, context: FlightCallContext
    ) async throws -> FlightSchemaResult {
        let info = try await answering {
            try await services.reads.info(descriptor, isForSchema: true, context)
        }
        return FlightSchemaResult(schema: info.schema)
    }

    func listFlights(
        _ criteria: FlightCriteria, flights: FlightWriter<FlightInfo>, context: FlightCallContext
    ) async throws {
        try await answering { try await services.reads.list(criteria, to: flights, context) }
    }

    func listActions(context: FlightCallContext) async throws -> [FlightActionType] {
        ServerAction.allCases.map {
            FlightActionType(type: $0.rawValue, description: $0.declaration.summary)
        } + FlightPins.standardActions + FlightSQLAction.types
    }

    func doAction(
        _ action: FlightAction, writer: FlightWriter<FlightResult>, context: FlightCallContext
    ) async throws {
        do {
            if let request = PeerRequest(rawValue: action.type) {
                try context.require(.peer, for: "the action \(action.type)")
                let answer: ByteBuffer = try await answer(request, action.body, context)
                if request == .upkeep || request == .holdChanges { return }
                return try await writer.gather(FlightResult(body: answer))
            }
            if action.type == NodeActivity.Request.action {
                try context.require(.peer, for: "the action \(action.type)")
                let rows = try services.activity.answer(
                    action.body.decoded(NodeActivity.Request.self))
                return try await writer.gather(FlightResult(body: ByteBuffer(json: rows)))
            }
            if let result = try await services.uploads.perform(action, context) {
                return try await writer.gather(result)
            }
            let results = try await services.callLog.timing(
                action.body, action: action.type, context
            ) {
                try await perform(action, context)
            }
            await services.reads.leases.forward(action, context)
            var output = writer
            if results.reduce(0, { $0 + $1.body.readableBytes }) >= ReadMemory.stepByteCount {
                output = writer.metered(
                    by: ReadMemory(context.memory, for: .result, isFrugal: true))
                // Only a listing may be refused now, because any other action may have taken effect.
                let listings: [ServerAction] = [
                    .tables, .positions, .materializedViews, .sources, .sinks,
                ]
                if !listings.contains(where: { $0.rawValue == action.type }) {
                    output.memory?.force(heldByteCount: 0)
                }
            }
            for result in results { try await output.gather(result) }
        } catch {
            if (error as? EngineError)?.delivery == .declined {
                context.addResponseTrailer(Forwarding.refusedTrailer, "1")
            }
            throw FlightError(answering: error)
        }
    }

    /// Only the requests of commits are logged if they are slow, and without their bodies, which contain rows.
    private func answer(_ request: PeerRequest, _ body: ByteBuffer, _ context: FlightCallContext)
        async throws -> ByteBuffer
    {
        guard request == .commit || request == .reserve else {
            return try await services.engine.answer(request, body)
        }
        return try await services.callLog.timing(ByteBuffer(), action: request.rawValue, context) {
            try await services.engine.answer(request, body)
        }
    }

    private func perform(
        _ action: FlightAction, _ context: FlightCallContext
    ) async throws -> [FlightResult] {
        if services.router.isWitness,
            FlightSQLAction.types.contains(where: { $0.type == action.type })
        {
            throw await WitnessProxy(router: services.router).needsTables("SQL")
        }
        try await RequestAdmission(action.body, context, services.flightSQL)?.waitToParse()
        if let result = try await services.pins.performStandard(action, context) { return [result] }
        let tickets = TicketService(services.flightSQL, context)
        if let results = try await FlightSQLService(tickets).perform(action) { return results }
        if action.type == "sql" {
            return [try await SQLAction(tickets).perform(action.body)]
        }
        return try await services.admin.perform(action, of: tickets.session, context)
    }

    func handshake(
        requests: FlightReader<FlightHandshakeRequest>,
        responses: FlightWriter<FlightHandshakeResponse>, context: FlightCallContext
    ) async throws {
        // Drivers that were given a user and a password send these first, and pass on what they get. Here nobody asks for it.
        context.addResponseHeader("authorization", "Bearer none")
        try await responses.write(FlightHandshakeResponse())
    }

    /// `streamDelegate(for:)` takes these calls, but for those that came while the node was starting.
    func doPut(
        reader: FlightReader<FlightData>, writer: FlightWriter<FlightPutResult>,
        context: FlightCallContext
    ) async throws {
        throw FlightError(.unavailable, "this node was still starting; try again")
    }

    func doExchange(
        reader: FlightReader<FlightData>, writer: FlightWriter<FlightData>,
        context: FlightCallContext
    ) async throws {
        throw FlightError(
            .unimplemented,
            "do_exchange is reserved for cluster nodes; write with do_put, read with do_get")
    }
}
