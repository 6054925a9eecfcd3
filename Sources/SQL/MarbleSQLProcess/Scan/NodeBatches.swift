internal import Dispatch
internal import MarbleArrow
internal import MarbleFlight
internal import MarbleStore
internal import NIOConcurrencyHelpers
internal import NIOCore

/// The batches of a scan: a task reads them ahead, and DuckDB's threads wait for them.
final class NodeBatches: SQLBatchSource {
    typealias Ticket = @Sendable () throws(FlightError) -> FlightTicket

    private struct State {
        var batches: CircularBuffer<SQLBatch> = []
        var isComplete = false
        var schema: ArrowSchema?
        var failure: FlightError?
        /// The reading task, while there are enough batches.
        var pause: CheckedContinuation<Void, Never>?
        var task: Task<Void, Never>?
        /// How many of the batches aren't stretches of files.
        var memoryCount: Int = 0
        /// How many more bytes those may have.
        var spareByteCount: Int

        var hasEnough: Bool {
            memoryCount >= aheadCountMax || spareByteCount <= 0
                || batches.count >= aheadStretchCountMax
        }
    }

    private static let aheadCountMax = 4
    /// Stretches of files take no memory.
    private static let aheadStretchCountMax: Int = 1024

    private let state: NIOLockedValueBox<State>
    /// Counts the batches that are there, and one for the end.
    private let available = DispatchSemaphore(value: 0)

    /// Set if the server is the node of this process, which alone may name files of this machine in place of rows.
    private let node: NodeTables?
    private let client: FlightClient

    init(_ client: FlightClient, node: NodeTables? = nil, _ ticket: @escaping Ticket) {
        self.client = client
        self.node = node
        state = NIOLockedValueBox(State(spareByteCount: node?.aheadByteCountMax ?? .max))
        let task = Task { [self] in
            do throws(FlightError) {
                try await read(ticket())
                end(nil)
            } catch {
                end(error)
            }
        }
        state.withLockedValue { if !$0.isComplete { $0.task = task } }
    }

    var failure: FlightError? { state.withLockedValue { $0.failure } }

    /// Nil until the node has sent it.
    var schema: ArrowSchema? { state.withLockedValue { $0.schema } }

    private func read(_ ticket: FlightTicket) async throws(FlightError) {
        // The node has checked what its tables hold.
        var decoder = FlightBatchDecoder(validation: .structure)
        for try await data in try await client.doGet(ticket) {
            var batches: [SQLBatch] = []
            if let node, data.dataHeader.readableBytes == 0, data.appMetadata.readableBytes > 0 {
                let rows: SQLStoredRows = try data.appMetadata.message(SQLStoredRows.self)
                do throws(FlightError) { batches = try Self.stored(rows, node.files) } catch {
                    // The node reads through its own mapping, and wouldn't notice. It may also have just repaired the file.
                    try await node.verify(rows.path)
                    batches = try Self.stored(rows, node.files)
                }
            } else if let rows = try decoder.decode(data), rows.rowCount > 0 {
                batches = [.rows(rows)]
            }
            let isEnough = state.withLockedValue { state in
                if state.schema == nil { state.schema = decoder.schema }
                state.batches.append(contentsOf: batches)
                if case .rows(let rows)? = batches.first {
                    state.memoryCount += 1
                    state.spareByteCount -= rows.byteCount
                }
                return state.hasEnough
            }
            for _ in batches { available.signal() }
            if isEnough { await pause() }
            guard state.withLockedValue({ !$0.isComplete }) else { return }
        }
    }

    private static func stored(_ rows: SQLStoredRows, _ files: MappedFiles)
        throws(FlightError) -> [SQLBatch]
    {
        let file: TableFileContent = try SQLBatch.Place.reading(rows.path) {
            () throws(ArrowError) in
            try files.content(at: rows.path)
        }
        return rows.stretches.map {
            .stored(
                SQLBatch.Place(
                    path: rows.path, file: file, batch: $0.batch, columns: rows.columns,
                    rows: $0.rows))
        }
    }

    private func pause() async {
        await withCheckedContinuation { continuation in
            let isResumed = state.withLockedValue { state in
                guard state.hasEnough, !state.isComplete else {
                    return true
                }
                state.pause = continuation
                return false
            }
            if isResumed { continuation.resume() }
        }
    }

    private func end(_ failure: FlightError?) {
        let pause = state.withLockedValue { state in
            if !state.isComplete { state.failure = failure }
            state.isComplete = true
            state.task = nil
            return state.pause.take()
        }
        pause?.resume()
        available.signal()
    }

    func next() throws(FlightError) -> SQLBatch? {
        available.wait()
        let (batch, failure, pause) = state.withLockedValue { state in
            let batch = state.batches.popFirst()
            if case .rows(let rows)? = batch {
                state.memoryCount -= 1
                state.spareByteCount += rows.byteCount
            }
            let pause = state.hasEnough ? nil : state.pause.take()
            return (batch, batch == nil ? state.failure : nil, pause)
        }
        pause?.resume()
        if let batch { return batch }
        // The end stays the end.
        available.signal()
        if let failure { throw failure }
        return nil
    }

    func fail(_ error: FlightError) {
        end(error)
        // The node may have sent its last batch already.
        state.withLockedValue { $0.failure = error }
    }

    func cancel() {
        let task = state.withLockedValue { state in
            state.batches.removeAll()
            return state.task
        }
        task?.cancel()
        end(FlightError(.cancelled, "the statement was cancelled"))
    }
}
