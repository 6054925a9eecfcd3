internal import MarbleArrow
internal import MarbleClient
internal import MarbleConnector
internal import MarbleFlight
internal import NIOCore
internal import Synchronization

/// Reads one change stream ahead of the destination, until its buffer is full.
final class SinkFeed: Sendable {
    enum End { case columnsChanged, complete }

    enum Event {
        case layout(SinkLayout)
        case portion(CommitBuffer.Portion)
        /// Nothing is ready. It occurs at least twice a second.
        case idle
        case end(End)
    }

    private struct Summary: Decodable {
        var rewrites: Set<UInt64>?
        var removals: Set<UInt64>?
    }

    private struct State {
        var layout: SinkLayout?
        var buffer: CommitBuffer
        var end: Result<End, any Error>?
        var viewWarning: String?
    }

    private let state: Mutex<State>
    private let arrival: Wakeup = Wakeup()
    private let space: Wakeup = Wakeup()

    init(after index: UInt64?) { state = Mutex(State(buffer: CommitBuffer(after: index))) }

    /// Why the view's rows are outdated; nil if they aren't.
    var viewWarning: String? { state.withLock { $0.viewWarning } }

    /// Returns when the stream has ended or the task is cancelled.
    func read(_ request: ChangeRequest, from client: FlightClient) async {
        let timer = Task {
            while (try? await Task.sleep(for: .milliseconds(500))) != nil { arrival.signal() }
        }
        defer { timer.cancel() }
        let end: Result<End, any Error>
        do { end = .success(try await receive(request, from: client)) } catch {
            end = .failure(error)
        }
        state.withLock { $0.end = end }
        arrival.signal()
    }

    /// The complete commits precede the stream's error.
    func next() async throws -> Event {
        try Task.checkCancellation()
        if let event = try take() { return event }
        try await arrival.wait()
        return try take() ?? .idle
    }

    private func take() throws -> Event? {
        try state.withLock { state in
            if let layout = state.layout.take() { return .layout(layout) }
            guard let portion = state.buffer.take() else {
                return try state.end.map { .end(try $0.get()) }
            }
            space.signal()
            return .portion(portion)
        }
    }

    private func receive(_ request: ChangeRequest, from client: FlightClient) async throws -> End {
        var cursor = ChangeCursor(request)
        var layout: SinkLayout?
        for try await message in try await client.doGet(cursor.resume()) {
            let (batch, isLast) = try cursor.receive(message)
            if layout == nil, let schema = cursor.schema {
                layout = try SinkLayout(
                    table: request.table, stream: schema,
                    hasPrevious: request.details.contains(.previous))
                state.withLock { [layout] in $0.layout = layout }
            }
            guard let layout else { throw SinkLayout.malformed }
            var rows = try batch.map { try SinkRows($0, layout: layout) }
            if rows != nil,
                let summary: Summary = PositionJSON.value(of: String(buffer: message.appMetadata))
            {
                rows?.rewrites = summary.rewrites ?? []
                rows?.removals = summary.removals ?? []
            }
            state.withLock { [rows, index = cursor.index, warning = cursor.notices.first] in
                $0.buffer.add(rows, index: index)
                // A stream that ends may not reach the rows of a repair.
                if request.follows || warning != nil { $0.viewWarning = warning }
            }
            if isLast { return .columnsChanged }
            arrival.signal()
            while state.withLock({ $0.buffer.isFull }) { try await space.wait() }
        }
        guard !request.follows else {
            throw ConnectorError("the node has ended the change stream", isTransient: true)
        }
        return .complete
    }
}

/// Wakes one task. A signal that precedes the wait is not lost.
private struct Wakeup {
    private let stream: AsyncStream<Void>
    private let continuation: AsyncStream<Void>.Continuation

    init() { (stream, continuation) = AsyncStream.makeStream(bufferingPolicy: .bufferingNewest(1)) }

    func signal() { continuation.yield() }

    func wait() async throws {
        for await _ in stream { return }
        throw CancellationError()
    }
}
