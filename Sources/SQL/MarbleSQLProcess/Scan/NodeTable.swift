internal import Foundation
internal import MarbleArrow
internal import MarbleArrowNIO
internal import MarbleFlight
internal import MarbleQuery
internal import NIOCore
internal import Synchronization

/// A table of the node, for one statement.
final class NodeTable: SQLTableSource {
    let name: String
    let schema: ArrowSchema
    private let table: SQLState.Table
    private let state: (id: UInt64, isLarge: Bool)
    private let node: NodeTables
    private let isNumbered: Bool
    private let calls: ScanCalls = ScanCalls()
    /// What all scans select. If it is fixed, they ignore their plans.
    private let given: Mutex<(selection: SQLRowSelection, isFixed: Bool)>
    private let knownBounds: Mutex<[[Int]: [SQLColumnBounds?]]>

    /// Asking the node about a smaller table costs more than it can save.
    static let summarizedRowCountMin: Int = 16_384
    /// The table that a statement changes counts as at least this large, so that joins pass it the keys of their other side.
    private static let changedRowCountMin: Int = 1_000_000

    init(
        _ table: SQLState.Table, schema: ArrowSchema, in state: (id: UInt64, isLarge: Bool),
        selection: SQLRowSelection, node: NodeTables, isNumbered: Bool = false
    ) {
        name = isNumbered ? SQLNumberedRows.view : table.name
        (self.table, self.schema, self.state) = (table, schema, state)
        (self.node, self.isNumbered) = (node, isNumbered)
        given = Mutex((selection, false))
        knownBounds = Mutex(table.bounds.map { [schema.boundedColumns(near: 0): $0] } ?? [:])
    }

    /// The same rows as `SQLNumberedRows`.
    var numbered: NodeTable {
        NodeTable(
            table,
            schema: ArrowSchema(schema.fields + [SQLNumberedRows.field], metadata: schema.metadata),
            in: state, selection: given.withLock(\.selection), node: node, isNumbered: true)
    }

    var rowCount: Int { table.rowCount }
    var isCountedByScan: Bool { table.isCountedByScan || isNumbered || given.withLock(\.isFixed) }
    /// Nil unless the statement has a `DESCRIBE`.
    var definition: SQLCatalog.Table? { table.definition }

    /// Has the scans that begin from now on select the same rows, whatever their plans are.
    ///
    /// - Parameter selection: nil for the condition that the statement's syntax implies.
    func fix(_ selection: SQLRowSelection? = nil) {
        given.withLock { $0 = (selection ?? $0.selection, true) }
    }

    /// The rows for which a predicate is true, and possibly others.
    func filter(_ predicate: ScanPredicate) -> ScanFilter {
        ScanFilter(
            predicate, schema: isNumbered ? ArrowSchema(schema.fields.dropLast()) : schema,
            key: table.primaryKey.compactMap(schema.index(of:)),
            // A list also narrows a read set, and the rows that other nodes send.
            scattered: table.recordsReads || table.hasRemoteRows || isNumbered
                ? nil
                : (
                    max(rowCount / 16_384, 256),
                    (table.primaryKey.prefix(1) + table.indexedColumns).compactMap(
                        schema.index(of:))
                ))
    }

    /// Why a scan broke off, if one did: DuckDB keeps the words of an error, but not its kind.
    var failure: FlightError? { calls.failure }

    /// Ends all scans; whoever waits for them gets an error.
    func cancel() { calls.cancel() }

    // MARK: Planning

    /// So many keys cost more than a scan, but they keep a read set narrow.
    var recordedKeyCountMax: Int { min(max(rowCount / 4, 1 << 16), 1 << 20) }

    var traits: SQLTableTraits {
        var traits = SQLTableTraits(estimatedRowCount: rowCount)
        guard !given.withLock(\.isFixed) else { return traits }
        if table.isChanged { traits.estimatedRowCount = max(rowCount, Self.changedRowCountMin) }
        traits.keyCountMax =
            table.recordsReads
            ? recordedKeyCountMax
            : max(
                rowCount / (table.hasRemoteRows ? 16 : table.isLookedUp ? 32 : 256),
                table.isLookedUp ? 2048 : 1024)
        traits.hasBounds = !isCountedByScan && !table.hasRemoteRows
        traits.hasHolders = table.hasRemoteRows && !isNumbered
        return traits
    }

    func bounds(of column: Int, isExact: Bool) -> SQLColumnBounds? {
        guard rowCount >= Self.summarizedRowCountMin else { return nil }
        let columns: [Int] = schema.boundedColumns(near: column).filter { !isExact || $0 == column }
        guard let position = columns.firstIndex(of: column) else { return nil }
        let key: [Int] = columns + (isExact ? [-1] : [])
        var known: [SQLColumnBounds?]? = knownBounds.withLock { $0[key] }
        if known == nil {
            let request = SQLBoundsRequest(
                scan: request(columns, SQLRowSelection()), isExact: isExact)
            // The scan that then takes place reports the failure.
            known = try? calls.start { [node] () async throws(FlightError) in
                try await node.call(SQLBoundsRequest.action, request) as [SQLColumnBounds?]
            }.wait()
            knownBounds.withLock { $0[key] = known ?? [] }
        }
        return known?.dropFirst(position).first ?? nil
    }

    // MARK: Scanning

    private func request(_ columns: [Int], _ selection: SQLRowSelection) -> SQLScanRequest {
        var request = SQLScanRequest(
            state: state.id, table: table.name, columns: columns.map { schema.fields[$0].name },
            selection: selection)
        (request.isNumbered, request.isShort) = (isNumbered, !state.isLarge)
        return request
    }

    private func holderQueries(_ plan: ScanPlan) -> HolderQueries {
        HolderQueries(table: table.name, schema: schema, plan: plan)
    }

    func partials(for plan: ScanPlan) -> BlockingCall<HolderPartials>? {
        guard let partials = plan.partials else { return nil }
        var request: SQLScanRequest = request([0], filter(partials.predicate).selection)
        request.isRemote = true
        request.holderQuery = holderQueries(plan).aggregating(partials)
        return calls.start { [node, request] () async throws(FlightError) in
            try await HolderPartials(request, from: node.client)
        }
    }

    func read(_ columns: [Int]) -> any SQLBatchSource {
        read(columns, plan: ScanPlan(columns: columns), partials: nil)
    }

    func read(_ columns: [Int], plan: ScanPlan, partials: BlockingCall<HolderPartials>?)
        -> any SQLBatchSource
    {
        let (fixed, isFixed): (SQLRowSelection, Bool) = given.withLock { $0 }
        guard !isFixed else { return batches(of: request(columns, fixed)) }
        let filter: ScanFilter = filter(plan.predicate)
        let selection: SQLRowSelection = plan.predicate == .all([]) ? fixed : filter.selection
        let queries: HolderQueries = holderQueries(plan)
        @Sendable func scan(_ selection: SQLRowSelection, isWhole: Bool) -> any SQLBatchSource {
            var request: SQLScanRequest = request(columns, selection)
            if plan.predicate == .all([]), !isNumbered { request.limit = plan.rowLimit }
            if partials == nil, selection.keys == nil {
                request.holderQuery = queries.selecting(
                    columns, isFiltered: filter.isComplete, isWhole: isWhole)
            }
            return batches(of: request, partials: partials)
        }
        guard let order = plan.order, !isNumbered, selection.keys == nil,
            rowCount >= Self.summarizedRowCountMin || table.recordsReads,
            let column = ScanColumn(schema.fields[order.column]), column.isOrdered
        else { return scan(selection, isWhole: true) }
        let ranges = Mutex(OrderedRanges(order, by: column, within: selection))
        return BatchSequence { [self] in
            try ranges.withLock { ranges in
                try ranges.next { (selection, rank) throws(FlightError) in
                    try threshold(of: order, rank: rank, within: selection)
                }
            }.map { scan($0.selection, isWhole: $0.isLast) }
        }
    }

    private func threshold(of order: ScanPlan.Order, rank: Int, within selection: SQLRowSelection)
        throws(FlightError) -> ScanValue?
    {
        let request = SQLThresholdRequest(
            scan: request([order.column], selection), rank: rank, isDescending: order.isDescending)
        let stream: [Data] = try calls.start { [node] () async throws(FlightError) in
            try await node.call(SQLThresholdRequest.action, request) as [Data]
        }.wait()
        return stream.first.flatMap { try? ArrowRecordBatch(stream: ByteBuffer(bytes: $0)) }
            .flatMap { ScanValue($0.columns[0], row: 0) }
    }

    /// Other nodes are involved only once DuckDB requests their rows, which it may never do for a query with a `LIMIT`.
    private func batches(of request: SQLScanRequest, partials: BlockingCall<HolderPartials>? = nil)
        -> any SQLBatchSource
    {
        guard table.hasRemoteRows, !isNumbered else { return stream(request) }
        return BatchSequence([
            { [self] in stream(request) },
            { [self] in
                var remote: SQLScanRequest = request
                remote.isRemote = true
                remote.shards = try partials?.wait().remainingShards
                return remote.shards?.shards == 0 ? nil : stream(remote)
            },
        ])
    }

    private func stream(_ request: SQLScanRequest) -> NodeBatches {
        let batches = NodeBatches(node.client, node: node) { () throws(FlightError) in
            FlightTicket(try ByteBuffer(message: request))
        }
        calls.add(batches)
        return batches
    }
}
