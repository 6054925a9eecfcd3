internal import MarbleArrow
internal import MarbleDB
internal import MarbleEngine
internal import MarbleFlight
internal import MarbleJSON
internal import MarblePostgresWire
internal import MarbleSQLService
internal import NIOCore

/// Serves `SUBSCRIBE` from the streams that answer a ticket for changes.
struct NodeChangeSource: ChangeSource {
    let engine: Engine
    let stalledReads: StalledReads
    let entries: SharedEntries = SharedEntries()

    func open(_ ticket: JSONValue, for client: SocketAddress?, memory: CallerMemory) async throws
        -> any ChangeStream
    {
        // Rows are sent in small slices anyway, so larger batches would only make idle cursors expensive.
        let read = AccountedRead(
            memory: ReadMemory(memory, for: .subscriber, isFrugal: true), entries: entries)
        let stream = PulledChanges(stalledReads, client: client, read: read) { sink in
            let request = try ChangesRequest(JSONObjectReader(ticket, subject: "SUBSCRIBE"))
            try await engine.history.subscribe(request, to: sink) {
                ViewKeys.key(of: $0, in: engine.node.database.catalog)
            }
        }
        try await stream.readSchema()
        return stream
    }
}

/// Runs a subscription in a task that waits for demand after each message.
private final class PulledChanges: ChangeStream {
    private struct Sink: MessageSink {
        let output: AsyncStream<StreamMessage>.Continuation
        let demands: AsyncStream<Void>
        let read: AccountedRead

        var allowance: (any ReadAllowance)? { read }

        func write(_ message: StreamMessage, isFollowed: Bool) async throws {
            if try read.memory.admit(messageByteCount: message.byteCount) == .wait {
                try await read.wait()
            }
            output.yield(message)
            for await _ in demands { return }
            throw CancellationError()
        }
    }

    private(set) var schema: ArrowSchema = ArrowSchema([])
    private let stalledReads: StalledReads
    private let client: SocketAddress?
    private let task: Task<Void, any Error>
    private let messages: AsyncStream<StreamMessage>
    private let demand: AsyncStream<Void>.Continuation
    private var decoder: FlightBatchDecoder = FlightBatchDecoder(validation: .structure)

    init(
        _ stalledReads: StalledReads, client: SocketAddress?, read: AccountedRead,
        _ subscribe: @escaping @Sendable (any MessageSink) async throws -> Void
    ) {
        let (messages, output) = AsyncStream.makeStream(of: StreamMessage.self)
        let (demands, demand) = AsyncStream.makeStream(of: Void.self)
        (self.stalledReads, self.client) = (stalledReads, client)
        (self.messages, self.demand) = (messages, demand)
        // It outlives the statement that begins it.
        task = Task.detached {
            defer { output.finish() }
            try await subscribe(Sink(output: output, demands: demands, read: read))
        }
    }

    deinit {
        stalledReads.resume(ObjectIdentifier(self))
        task.cancel()
    }

    func readSchema() async throws {
        if let first = try await receive() { _ = try decoder.decode(FlightData(first)) }
        guard let schema = decoder.schema else {
            preconditionFailure("a change stream begins with its schema")
        }
        self.schema = schema
    }

    func next() async throws -> ChangeMessage? {
        stalledReads.resume(ObjectIdentifier(self))
        demand.yield()
        guard let message = try await receive() else { return nil }
        var summary = try JSONObjectReader(
            text: message.appMetadata, subject: "a change's metadata")
        let index = try summary.count("index")
        if index == nil {
            // The snapshot's scan holds table files until the client continues.
            stalledReads.pause(ObjectIdentifier(self), client: client) { [task] in task.cancel() }
        }
        return try ChangeMessage(
            rows: decoder.decode(FlightData(message)) ?? .empty(schema), index: index,
            columnChange: summary.count("columns_changed"))
    }

    private func receive() async throws -> StreamMessage? {
        for await message in messages { return message }
        try Task.checkCancellation()
        guard !task.isCancelled else {
            throw FlightError(
                .cancelled,
                "the client stopped reading the snapshot for longer than stalled_read_timeout_ms; subscribe again"
            )
        }
        try await answering { try await task.value }
        return nil
    }
}
