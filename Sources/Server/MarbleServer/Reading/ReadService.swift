internal import MarbleCluster
internal import MarbleDB
internal import MarbleEngine
internal import MarbleFlight
internal import MarbleFlightSQL
internal import MarbleJSON
internal import MarbleSQLService
internal import NIOCore

/// Answers `do_get`, `get_flight_info` and `list_flights`, by passing each kind of request to its component.
final class ReadService: Sendable {
    private let router: LeaderRouter
    private let barrier: ReadBarrier
    private let engine: Engine
    private let pins: FlightPins
    private let observations: NodeObservations
    private let flightSQL: FlightSQLResources
    private let callLog: CallLog
    private let planner: FlightPlanner
    private let witness: WitnessProxy
    private let entries: SharedEntries = SharedEntries()
    let leases: LeaseForwarder

    init(
        engine: Engine, pins: FlightPins, observations: NodeObservations,
        flightSQL: FlightSQLResources, callLog: CallLog
    ) {
        (self.engine, router, barrier) = (engine, observations.router, engine.node.barrier)
        self.pins = pins
        self.observations = observations
        self.flightSQL = flightSQL
        self.callLog = callLog
        planner = FlightPlanner(router: router, pins: pins)
        witness = WitnessProxy(router: router)
        leases = LeaseForwarder(router: router)
    }

    private func access(_ context: FlightCallContext) -> CallAccess {
        CallAccess(context.identity, router: router)
    }

    private func allowance(of writer: FlightWriter<FlightData>) -> (any ReadAllowance)? {
        writer.memory.map { AccountedRead(memory: $0, entries: entries, writer: writer) }
    }

    // MARK: Rows

    func read(
        _ ticket: FlightTicket, to writer: FlightWriter<FlightData>, _ context: FlightCallContext
    ) async throws {
        if let (kind, request) = try PeerRead.parse(ticket, context) {
            // The other node has admitted the read, which may also be a refresh.
            let writer = writer.metered(by: ReadMemory(context.memory, for: .result))
            writer.memory?.force(heldByteCount: 0)
            return try await engine.answer(
                kind, request, from: context.remoteAddress,
                to: FlightSink(writer: writer, allowance: allowance(of: writer)))
        }
        let request =
            try await RequestAdmission(ticket.bytes, context, flightSQL)?.request(
                subject: "the ticket")
            ?? FlightRequest(json: ticket.bytes, subject: "the ticket")
        try request.refuseTemporaryTable()
        try await access(context).check(request)
        let purpose: MemoryPurpose = if case .changes = request { .subscriber } else { .result }
        let writer = writer.metered(by: ReadMemory(context.memory, for: purpose))
        if router.isWitness, try await witness.isAnsweredElsewhere(request) {
            return try await witness.readAtLeader(ticket, writer)
        }
        // A subscription lasts as long as its client wants, so it is never a slow call.
        if case .changes = request { return try await read(request, to: writer, context) }
        try await callLog.timing(ticket.bytes, context) {
            try await read(request, to: writer, context)
        }
    }

    private func read(
        _ request: FlightRequest, to writer: FlightWriter<FlightData>, _ context: FlightCallContext
    ) async throws {
        func sink(for table: String, warningIn place: FailedViewSink.Place) -> FailedViewSink {
            FailedViewSink(
                writer: writer, allowance: allowance(of: writer), table: table, place: place,
                database: engine.node.database,
                access: access(context).tables)
        }
        let backends = observations.sql.backends
        func list(_ kind: Activity.Kind, of table: String) -> UInt64 {
            backends.add(
                StreamBackend(
                    kind: kind, table: table, user: context.identity?.name, stream: writer.stream))
        }
        switch request {
        case .system(let request): try await write(request, to: writer, context)
        case .scan(let request):
            let listing = list(.scan, of: request.table)
            defer { backends.remove(listing) }
            try await engine.scans.write(request, to: sink(for: request.table, warningIn: .schema))
            pins.reportRead(request, context)
        case .sql(let request):
            try await TicketService(flightSQL, context).run(request.ticket, to: writer)
        case .flightSQL(let command):
            try await FlightSQLService(TicketService(flightSQL, context)).read(command, to: writer)
        case .changes(let request):
            let listing = list(.subscription, of: request.table)
            defer { backends.remove(listing) }
            try await engine.history.subscribe(
                request, to: sink(for: request.table, warningIn: .summaries),
                expires: context.identity != nil
            ) {
                ViewKeys.key(of: $0, in: engine.node.database.catalog)
            }
        case .backup(let index):
            try context.require(.admin, for: "a backup")
            writer.memory?.force(heldByteCount: 0)
            try await engine.history.backup(at: index, to: FlightSink(writer: writer))
        }
    }

    private func write(
        _ request: SystemRequest, to writer: FlightWriter<FlightData>, _ context: FlightCallContext
    ) async throws {
        let rows = try SystemFlightRows(
            sources: observations, request: request, access: access(context).tables)
        try await writer.write(FlightData(schema: rows.schema))
        let rowCount = try await rows.write { try await writer.write(FlightData(batch: $0)) }
        let index = try router.raft().appliedIndex
        let summary = JSONWriter.object { writer in
            writer.member("index", index)
            writer.member("rows", rowCount)
            writer.member("rows_scanned", rowCount)
        }
        try await writer.write(FlightData(summary: summary, schema: rows.schema))
    }

    // MARK: Flights

    /// - Parameter isForSchema: whether only the schema is wanted. Then no statement is run, and no snapshot is pinned.
    func info(
        _ descriptor: FlightDescriptor, isForSchema: Bool, _ context: FlightCallContext
    ) async throws -> FlightInfo {
        let request =
            try await RequestAdmission(descriptor, context, flightSQL)?.request(
                subject: "the command")
            ?? FlightRequest(descriptor)
        try request.refuseTemporaryTable()
        try await access(context).check(request)
        if router.isWitness, try await witness.isAnsweredElsewhere(request) {
            return try await witness.atLeader {
                try await $0.getFlightInfo(descriptor, options: $1)
            }
        }
        switch request {
        case .system(let request): return try info(request, descriptor, context)
        case .sql(let request):
            return try await TicketService(flightSQL, context).info(
                request, descriptor, isForSchema: isForSchema)
        case .flightSQL(let command):
            return try await FlightSQLService(TicketService(flightSQL, context)).info(
                command, descriptor, runsChanges: !isForSchema)
        case .changes(let request):
            try await barrier.linearize()
            let schema = try engine.history.schema(of: request) {
                ViewKeys.key(of: $0, in: engine.node.database.catalog)
            }
            return planner.info(
                request, schema: schema, descriptor, at: planner.locations(for: context))
        case .backup:
            throw FlightError(.invalidArgument, "a backup is not a flight; read it with do_get")
        case .scan(let request):
            try await barrier.linearize()
            let locations = planner.locations(for: context)
            let divided =
                isForSchema
                ? nil : try await planner.dividedInfo(request, descriptor, at: locations, context)
            if let divided { return divided }
            let rowCount = isForSchema ? nil : try await planner.cluster.rowCount(of: request)
            return try planner.info(request, descriptor, at: locations, rowCount: rowCount)
        }
    }

    func list(
        _ criteria: FlightCriteria, to flights: FlightWriter<FlightInfo>,
        _ context: FlightCallContext
    ) async throws {
        let access: CallAccess = self.access(context)
        try await access.requireCatalog()
        guard !router.isWitness else {
            let reader = try await witness.atLeader {
                try await $0.listFlights(criteria, options: $1)
            }
            for try await info in reader { try await flights.write(info) }
            return
        }
        try await barrier.linearize()
        let prefix = criteria.expression.readableBytesView
        let locations = planner.locations(for: context)
        let tables = access.tables.readableTables.filter { $0.name.utf8.starts(with: prefix) }
        var infos = try await planner.cluster.counts(of: tables).map { table, uncounted in
            try planner.info(table, at: locations, isCounted: uncounted.isEmpty)
        }
        if prefix.isEmpty {
            infos += try SystemFlight.allCases.filter { $0.isReadable(with: access.tables) }.map {
                try info(SystemRequest($0), $0.descriptor, context)
            }
        }
        let memory = ReadMemory(context.memory, for: .result)
        let byteCount = infos.reduce(0) { $0 + $1.schema.readableBytes + 512 }
        guard memory.tryHold(batchByteCount: 0, besides: byteCount) else { throw memory.refusal() }
        try await flights.metered(by: memory).write(contentsOf: infos)
    }

    /// A system flight is this node's view, so its ticket is for this node.
    private func info(
        _ request: SystemRequest, _ descriptor: FlightDescriptor, _ context: FlightCallContext
    ) throws -> FlightInfo {
        let rows = try SystemFlightRows(
            sources: observations, request: request, access: access(context).tables)
        return FlightInfo(
            schema: ByteBuffer(encapsulating: rows.schema), descriptor: descriptor,
            endpoints: [FlightEndpoint(ticket: FlightTicket(request.json))], isOrdered: true)
    }
}
