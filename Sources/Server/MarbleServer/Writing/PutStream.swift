internal import MarbleDB
internal import MarbleEngine
internal import MarbleFlight
internal import MarbleFlightSQL
internal import MarbleSQLProcess
internal import MarbleSQLService
internal import NIOCore

/// A client's `do_put` call. It reads the descriptor and the schema, checks the caller's permissions, and connects the call to a
/// `WriteStream` or to Flight SQL.
final class PutStream: InputRefusalDelegate, @unchecked Sendable {
    // Sendable because the engine carries it; the state is only touched on the call's event loop.

    private enum State {
        /// The schema hasn't arrived yet.
        case waiting
        /// The caller's grants are being checked; reading is paused.
        case authorizing(Task<Void, Never>)
        case writing(WriteStream)
        case sql(SQLPut)
        case ended
    }

    static let noSchema = FlightError(
        .invalidArgument,
        "the stream ended before its schema; a do_put starts with a descriptor"
            + " PATH [table] and a schema, which some drivers leave out if there are no rows")

    let stream: FlightStream
    private let call: FlightCall
    private let services: NodeServices
    private var state = State.waiting
    /// What arrived before the call was connected.
    private var held: [FlightData] = []
    private var hasInputEnded: Bool = false
    /// Nil for a caller without grants.
    private var batchAccess: BatchAccess?
    /// Its registration in `Backends`.
    private var listing: UInt64?
    /// Reused for every PutResult, which the stream copies.
    private var resultText = ByteBuffer()

    init(_ call: FlightCall, services: NodeServices) {
        (self.call, self.services, stream) = (call, services, call.stream)
        if call.metadata.first(Forwarding.header) != nil {
            stream.forwardedOwner = call.metadata.first(Forwarding.ownerHeader).flatMap {
                MemoryOwner(header: $0)
            }
        }
    }

    func flightStream(_ stream: FlightStream, received messages: inout [FlightData]) {
        switch state {
        case .writing(let write):
            let denial: FlightError? = batchAccess?.admit(&messages)
            for message in messages { write.append(StreamMessage(message)) }
            if let denial { write.endInput(refusal: denial.engineError) } else { write.proceed() }
        case .sql(let put): put.received(&messages)
        case .waiting:
            held += messages
            do throws(FlightError) { try open() } catch { end(error) }
        case .authorizing: held += messages
        case .ended: break
        }
    }

    func flightStreamInputEnded(_ stream: FlightStream) {
        hasInputEnded = true
        switch state {
        case .writing(let write): write.endInput()
        case .sql(let put): put.inputEnded()
        case .waiting: end(Self.noSchema)
        case .authorizing, .ended: break
        }
    }

    func flightStream(_ stream: FlightStream, refusedInput error: FlightError) {
        switch state {
        case .writing(let write): write.endInput(refusal: error.engineError)
        case .sql(let put): put.inputRefused(error)
        case .waiting:
            // The refused message may be a statement.
            end(services.flightSQL.status(of: error, beforeParsing: nil, FlightCallContext(call)))
        case .authorizing: end(error)
        case .ended: break
        }
    }

    func flightStream(_ stream: FlightStream, closed error: FlightError?) {
        if let listing = listing.take() { services.activity.backends.remove(listing) }
        switch exchange(&state, with: .ended) {
        case .writing(let write): write.close()
        case .sql(let put): put.closed()
        case .authorizing(let task): task.cancel()
        case .waiting, .ended: break
        }
    }

    private func open() throws(FlightError) {
        guard let descriptor = held.first?.descriptor else {
            throw FlightError(
                .invalidArgument,
                "the first message of a do_put has no descriptor; specify PATH [table]")
        }
        if case .command(let command) = descriptor, FlightSQLCommand.isCommand(command) {
            return try openSQL(command)
        }
        // Grants are checked once the table is known.
        if call.identity?.grants == nil {
            try call.identity?.require(.writer, for: FlightMethod.doPut.rawValue)
        }
        guard case .path(let path) = descriptor, path.count == 1, let table = path.first else {
            throw FlightError(
                .invalidArgument, "a do_put's descriptor must be PATH [table]: a path of one name")
        }
        // Only nodes fill staging tables, by streams that they may forward to the leader.
        if StagingTable.isName(table),
            stream.metadata.first(Forwarding.header) == nil
                || (call.identity?.role ?? .peer) != .peer
        {
            throw TableAccess.denial(ofStagingTable: table)
        }
        guard let position = held.firstIndex(where: { $0.dataHeader.readableBytes > 0 }) else {
            // A descriptor alone: the schema is in a later message.
            if held.count < 16 { return }
            throw FlightError(.invalidArgument, "the stream's first messages contain no schema")
        }
        var request = StreamRequest(table: table, schema: held[position].dataHeader)
        try request.readHeaders(stream.metadata)
        let preamble: [FlightData] = Array(held[...position])
        held.removeFirst(preamble.count)
        // The node that the client has called lists a forwarded stream.
        if stream.metadata.first(Forwarding.header) == nil { list(writing: table) }
        guard call.identity?.grants == nil else { return authorize(request, preamble: preamble) }
        connect(.writing(services.engine.streams.open(request, for: self)))
    }

    private func authorize(_ request: StreamRequest, preamble: [FlightData]) {
        let access = CallAccess(call.identity, router: services.router)
        stream.pauseReading()
        let permission: EventLoopPromise<Void> = stream.eventLoop.makePromise()
        state = .authorizing(
            permission.completeWithTask {
                try await access.require(
                    .writer, table: request.table, for: FlightMethod.doPut.rawValue)
                try access.checkSequences(in: request.schema, of: request.table)
            })
        permission.futureResult.whenComplete { [self] result in
            guard case .authorizing = state else { return }
            if case .failure(let error) = result { return end(FlightError(answering: error)) }
            var (request, preamble): (StreamRequest, [FlightData]) = (request, preamble)
            request.schema =
                ArrowSchemaAccess(access.tables).filtered(request.schema) ?? request.schema
            batchAccess = BatchAccess(access.tables)
            if let denial = batchAccess?.admit(&preamble) {
                return end(FlightError(denial.engineError.inBatch(0, of: request.table)))
            }
            connect(.writing(services.engine.streams.open(request, for: self)))
        }
    }

    private func openSQL(_ command: ByteBuffer) throws(FlightError) {
        guard !services.router.isWitness else {
            throw WitnessProxy(router: services.router).needsTables("SQL", nodes: [])
        }
        let context = FlightCallContext(call)
        let command = try FlightSQLCommand(decoding: command)
        if case .statementIngest(let request) = command {
            list(writing: (request.qualifiers + [request.table]).joined(separator: "."))
        }
        let put = SQLPut(
            command, stream: stream, context: context,
            flightSQL: FlightSQLService(TicketService(services.flightSQL, context)))
        connect(.sql(put))
    }

    private func list(writing table: String) {
        assert(listing == nil, "A stream is opened once.")
        listing = services.activity.backends.add(
            StreamBackend(kind: .write, table: table, user: call.identity?.name, stream: stream))
    }

    private func connect(_ next: State) {
        state = next
        var messages: [FlightData] = exchange(&held, with: [])
        flightStream(stream, received: &messages)
        if hasInputEnded { flightStreamInputEnded(stream) }
    }

    private func end(_ error: FlightError?) {
        (state, held) = (.ended, [])
        stream.finish(error)
        // The status follows the unread results, so a client that is blocked in a write would never receive it. Discard its input.
        stream.resumeReading()
    }
}

extension PutStream: StreamClient {
    var queue: any SerialQueue { EventLoopQueue(loop: stream.eventLoop) }
    var reservation: (any WriteReservation)? { stream.uploadMemory }
    var unreadByteCount: Int { stream.pendingByteCount }

    func send(_ receipt: WriteReceipt) {
        resultText.clear()
        receipt.writePutResult(into: &resultText)
        stream.sendPutResult(appMetadata: resultText)
    }

    func setReading(_ isReading: Bool) {
        if isReading { stream.resumeReading() } else { stream.pauseReading() }
    }

    func finish(_ error: EngineError?, tableID: UInt64?) {
        if error?.delivery == .declined {
            stream.responseTrailers.add(Forwarding.refusedTrailer, "1")
            if let tableID { stream.responseTrailers.add(Forwarding.tableTrailer, "\(tableID)") }
        }
        end(error.map { FlightError($0) })
    }
}
