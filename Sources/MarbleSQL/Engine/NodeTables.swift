internal import Dispatch
internal import Foundation
internal import MarbleArrow
internal import MarbleArrowNIO
internal import MarbleFlight
internal import MarbleStore
internal import NIOConcurrencyHelpers
internal import NIOCore

/// The node whose tables the statements read.
struct NodeTables: Sendable {
    let client: FlightClient

    /// Has the node keep the tables as they are now.
    func open(_ request: SQLStateRequest) async throws(FlightError) -> SQLState {
        let body = try ByteBuffer(json: request)
        let results = try await client.doAction(
            FlightAction(type: SQLStateRequest.openAction, body: body))
        return try (results.first?.body ?? ByteBuffer()).decoded(SQLState.self)
    }

    func close(_ state: SQLState) async {
        // What isn't closed ends with this process.
        guard let body = try? ByteBuffer(json: state.id) else { return }
        _ = try? await client.doAction(
            FlightAction(type: SQLStateRequest.closeAction, body: body))
    }

    /// Has the node check a table file and start its repair. Throws the node's error if the file is damaged.
    func verify(_ path: String) async throws(FlightError) {
        _ = try await client.doAction(
            FlightAction(type: SQLStoredRows.verifyAction, body: ByteBuffer(string: path)))
    }

    func source(
        _ table: SQLState.Table, of state: SQLState, comparisons: [ScanComparison]
    ) throws(FlightError) -> NodeTable {
        do throws(ArrowError) {
            let schema = try ArrowIPC.decodeEncapsulatedSchema(
                ArrowBuffer(ByteBuffer(bytes: table.schema)))
            let conditions = comparisons.compactMap { comparison in
                // Of columns whose names differ only in case, DuckDB may mean another one.
                let name = comparison.column.sqlKey
                let fields = schema.fields.filter { $0.name.sqlKey == name }
                return fields.count == 1 ? comparison.text(for: fields[0]) : nil
            }
            return NodeTable(
                name: table.name, schema: schema, rowCount: table.rowCount,
                isCountedByScan: table.isCountedByScan, hasRemoteRows: table.hasRemoteRows,
                stateID: state.id,
                condition: conditions.isEmpty ? nil : conditions.joined(separator: " and "),
                client: client)
        } catch {
            throw FlightError(.internal, error.message, cause: error)
        }
    }
}

/// A table of the node, for one statement.
final class NodeTable: SQLTableSource {
    let name: String
    let schema: ArrowSchema
    let rowCount: Int
    let isCountedByScan: Bool
    private let hasRemoteRows: Bool
    /// The table whose `SQLNumberedRows` these are; nil for a table's own.
    private let numberedTable: String?
    private let stateID: UInt64
    private let condition: NIOLockedValueBox<String?>
    private let client: FlightClient
    private let reads = NIOLockedValueBox<[NodeBatches]>([])

    init(
        name: String, schema: ArrowSchema, rowCount: Int, isCountedByScan: Bool,
        hasRemoteRows: Bool,
        stateID: UInt64, condition: String?, client: FlightClient, numberedTable: String? = nil
    ) {
        self.name = name
        self.numberedTable = numberedTable
        self.schema = schema
        self.rowCount = rowCount
        self.isCountedByScan = isCountedByScan
        self.hasRemoteRows = hasRemoteRows
        self.stateID = stateID
        self.condition = NIOLockedValueBox(condition)
        self.client = client
    }

    /// The same rows as `SQLNumberedRows`.
    var numbered: NodeTable {
        NodeTable(
            name: SQLNumberedRows.view,
            schema: ArrowSchema(schema.fields + [SQLNumberedRows.field], metadata: schema.metadata),
            rowCount: rowCount, isCountedByScan: true, hasRemoteRows: false, stateID: stateID,
            condition: scanCondition, client: client, numberedTable: name)
    }

    /// The condition that its scans apply.
    var scanCondition: String? { condition.withLockedValue { $0 } }

    /// Has scans that begin from now on leave out what doesn't meet a condition.
    func narrow(to condition: String?) { self.condition.withLockedValue { $0 = condition } }

    /// How many rows a scan looks at, after keys, indexes and statistics have excluded the others.
    func scannedRowCount() async throws(FlightError) -> Int {
        guard let scanCondition else { return rowCount }
        let request = SQLScanRequest(
            state: stateID, table: name, columns: schema.fields.prefix(1).map(\.name),
            condition: scanCondition)
        let results: [FlightResult] = try await client.doAction(
            FlightAction(type: SQLScanRequest.extentAction, body: try ByteBuffer(json: request)))
        return try (results.first?.body ?? ByteBuffer()).decoded(Int.self)
    }

    func read(_ columns: [Int]) -> any SQLBatchSource {
        var request = SQLScanRequest(
            state: stateID, table: numberedTable ?? name,
            columns: columns.map { schema.fields[$0].name },
            condition: scanCondition)
        request.isNumbered = numberedTable != nil
        let own = batches(of: request)
        guard hasRemoteRows else { return own }
        request.isRemote = true
        return ChainedBatches(first: own, second: batches(of: request))
    }

    /// Other nodes are involved only once DuckDB requests their rows, which it may never do for a query with a `LIMIT`.
    private func batches(of request: SQLScanRequest) -> NodeBatches {
        let batches = NodeBatches(client, readsFiles: true, isDeferred: request.isRemote) {
            () throws(FlightError) in FlightTicket(try ByteBuffer(json: request))
        }
        reads.withLockedValue { $0.append(batches) }
        return batches
    }

    /// Why a scan broke off, if one did: DuckDB keeps the words of an error, but not its kind.
    var failure: FlightError? {
        reads.withLockedValue { $0 }.lazy.compactMap(\.failure).first { $0.code != .cancelled }
    }

    /// Ends all scans; whoever waits for them gets an error.
    func cancel() {
        for batches in reads.withLockedValue({ $0 }) { batches.cancel() }
    }
}

/// The batches of one source, followed by those of another.
private struct ChainedBatches: SQLBatchSource {
    let first: any SQLBatchSource
    let second: any SQLBatchSource

    func next() throws(FlightError) -> SQLBatch? {
        if let batch = try first.next() { return batch }
        return try second.next()
    }

    func cancel() {
        second.cancel()
        first.cancel()
    }

    func fail(_ error: FlightError) { first.fail(error) }
}

/// The batches of a scan: a task reads them ahead, and DuckDB's threads wait for them.
final class NodeBatches: SQLBatchSource {
    typealias Ticket = @Sendable () throws(FlightError) -> FlightTicket

    private struct State {
        /// Nil once the scan has started or ended.
        var ticket: Ticket?
        var batches: CircularBuffer<SQLBatch> = []
        var isComplete = false
        var failure: FlightError?
        /// The reading task, while there are enough batches.
        var pause: CheckedContinuation<Void, Never>?
        var task: Task<Void, Never>?
    }

    private static let aheadCountMax = 4

    private let state = NIOLockedValueBox(State())
    /// Counts the batches that are there, and one for the end.
    private let available = DispatchSemaphore(value: 0)

    /// Whether the server may name files of this machine in place of rows: only the node that this process belongs to.
    private let readsFiles: Bool
    private let client: FlightClient

    /// - Parameter isDeferred: whether the scan starts only when the first batch is requested.
    init(
        _ client: FlightClient, readsFiles: Bool = false, isDeferred: Bool = false,
        _ ticket: @escaping Ticket
    ) {
        self.client = client
        self.readsFiles = readsFiles
        state.withLockedValue { $0.ticket = ticket }
        if !isDeferred { startIfNeeded() }
    }

    private func startIfNeeded() {
        guard let ticket = state.withLockedValue({ $0.ticket.take() }) else { return }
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

    private func read(_ ticket: FlightTicket) async throws(FlightError) {
        // The node has checked what its tables hold.
        var decoder = FlightBatchDecoder(validation: .structure)
        var files: [String: TableFileContent] = [:]
        for try await data in try await client.doGet(ticket) {
            var batches: [SQLBatch] = []
            if readsFiles, data.dataHeader.readableBytes == 0, data.appMetadata.readableBytes > 0 {
                let rows: SQLStoredRows = try data.appMetadata.decoded(SQLStoredRows.self)
                do throws(FlightError) { batches = try Self.stored(rows, &files) } catch {
                    // The node reads through its own mapping, and wouldn't notice. It may also have just repaired the file.
                    try await NodeTables(client: client).verify(rows.path)
                    batches = try Self.stored(rows, &files)
                }
            } else if let rows = try decoder.decode(data), rows.rowCount > 0 {
                batches = [.rows(rows)]
            }
            let isEnough = state.withLockedValue { state in
                state.batches.append(contentsOf: batches)
                return state.batches.count >= Self.aheadCountMax
            }
            for _ in batches { available.signal() }
            if isEnough { await pause() }
            guard state.withLockedValue({ !$0.isComplete }) else { return }
        }
    }

    /// Maps a table's file, whose checksums the node has compared.
    private static func stored(_ rows: SQLStoredRows, _ files: inout [String: TableFileContent])
        throws(FlightError) -> [SQLBatch]
    {
        let file: TableFileContent = try SQLBatch.Place.reading(rows.path) {
            () throws(ArrowError) in
            if let known = files[rows.path] { return known }
            let bytes = try ArrowBuffer(mappingFileAt: rows.path)
            do throws(StoreError) { return try TableFileContent(bytes, name: rows.path) } catch {
                throw ArrowError(.malformed, "its footer or index is damaged", cause: error)
            }
        }
        files[rows.path] = file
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
                guard state.batches.count >= Self.aheadCountMax, !state.isComplete else {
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
            (state.ticket, state.task) = (nil, nil)
            return state.pause.take()
        }
        pause?.resume()
        available.signal()
    }

    func next() throws(FlightError) -> SQLBatch? {
        startIfNeeded()
        available.wait()
        let (batch, failure, pause) = state.withLockedValue { state in
            let batch = state.batches.popFirst()
            let pause = state.batches.count < Self.aheadCountMax ? state.pause.take() : nil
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
