package import MarbleArrow
package import MarbleQuery
package import MarbleRaft
import MarbleReplication
package import MarbleStore

/// Reads the tables on this node: their current rows, a pinned snapshot, or a `DatabaseState`. From any thread.
package struct TableReader: Sendable {
    let configuration: DatabaseConfiguration
    let catalog: SharedCatalog
    let storage: TableStorage
    let pins: PinRegistry
    let progress: ApplyProgress
    let conditions: ConditionCache

    /// The rows of a table with some keys, and the positions of those among the keys that there are.
    ///
    /// - Parameter keys: a column for each of the primary key's, in its order, of the same types.
    /// - Throws: the reason `shardUnavailable` if a key belongs to a shard that this node lacks, unless the state has `remote`.
    package func rows(
        withKeys keys: ArrowRecordBatch, of name: String, in state: DatabaseState
    ) throws(DatabaseError) -> (rows: ArrowRecordBatch, found: [Int]) {
        try storage.checkUndamaged()
        let (table, capture) = try state.captured(name)
        if state.remote == nil, !capture.missingShards.isEmpty, let shards = capture.shards {
            let missing = ShardSet(shards: shards.shards(withKeys: keys))
                .intersection(capture.missingShards)
            guard missing.isEmpty else { throw .notHeld(missing, of: table) }
        }
        return try withTableErrors(name) { try capture.rows(withKeys: keys, schema: table.schema) }
    }

    /// Captures tables at one entry, which costs little: they share memory and files with what is written later.
    ///
    /// - Parameter names: as SQL has them: one that no table has exactly stands for the only one that differs in case.
    ///   Names without a table are passed over. Nil for all tables.
    /// - Throws: `invalidArgument` if two tables whose names differ only in case are wanted at once, unless `allowsCaseVariants`.
    package func state(of names: [String]?, allowsCaseVariants: Bool = false) throws(DatabaseError)
        -> DatabaseState
    {
        try progress.betweenEntries { () throws(DatabaseError) in
            try storage.checkUndamaged()
            return DatabaseState(
                index: progress.lastApplied,
                tables: try catalog.capture(names, allowsCaseVariants: allowsCaseVariants),
                objects: catalog.objects)
        }
    }

    /// Some tables of a pinned snapshot. Throws `notFound` if this node doesn't have the pin.
    ///
    /// - Parameter names: as for `state(of:)`.
    package func state(
        of names: [String]?, pinnedAt index: RaftIndex
    ) throws(DatabaseError) -> DatabaseState {
        let pin = try pins.pinned(index)
        return DatabaseState(
            index: index,
            tables: .named(
                try DatabaseState.tables(names, in: pin.catalog).compactMapValues { table in
                    pin.captures[table.id].map { (table, $0) }
                }), objects: pin.catalog.objects)
    }

    private typealias Source = (table: Table, capture: TableCapture, index: RaftIndex)

    private static func order(
        of request: ScanRequest, in table: Table
    ) throws(DatabaseError) -> StoreScanOrder {
        let order: StoreScanOrder
        switch request.order {
        case nil: order = table.isKeyed && !request.isUnordered ? .keyAscending : .stored
        case .key: order = .keyAscending
        case .keyDescending: order = .keyDescending
        }
        guard order == .stored || table.isKeyed else {
            throw DatabaseError(
                .failedPrecondition,
                "table \"\(table.name)\" has no primary key to order by; omit \"order\" to read it in log order",
                reason: .noPrimaryKey)
        }
        return order
    }

    /// Like `Database.scan`. If the state has `remote`, the scan returns the rows of this node's shards.
    ///
    /// - Parameters:
    ///   - state: nil for the current state, or the pinned snapshot that the request specifies.
    ///   - keys: as for `rows(withKeys:of:in:)`. If given, rows with other keys may be left out.
    package func scan(
        _ request: ScanRequest, of state: DatabaseState?, keys: ArrowRecordBatch? = nil
    ) throws(DatabaseError) -> TableScan {
        let source: Source = try source(of: request, in: state)
        try storage.checkUndamaged()
        let table = source.table
        try table.checkIntact()
        let columns = try table.positions(of: request.columns)
        let schema = columns.map { table.schema.select($0) } ?? table.schema
        let order = try Self.order(of: request, in: table)
        let condition = try condition(of: request, in: table)
        let capture = try Self.rows(
            of: request, condition, in: source, isPartial: state?.remote != nil)
        let scan: StoreScan = try withTableErrors(table.name) {
            try StoreScan(
                capture, schema: table.schema, columns: columns, order: order,
                offset: request.offset, rowCountMax: request.limit,
                limit: configuration.scanLimit(columnCount: schema.nestedColumnCount),
                keyColumns: table.keyPositions, indexes: table.indexes.columns,
                condition: condition,
                isConditionLoose: request.isConditionLoose, part: request.part, keys: keys)
        }
        storage.files?.directory.counters.note(scan.extent)
        return TableScan(
            schema: schema, index: source.index, table: table.name, scan: scan)
    }

    /// The rows of the shards that a request selects. Throws if this node lacks a needed shard, unless `isPartial`.
    private static func rows(
        of request: ScanRequest, _ condition: RowCondition?, in source: Source,
        isPartial: Bool = false
    ) throws(DatabaseError) -> TableCapture {
        let (table, capture, _) = source
        guard request.shards != nil || !isPartial && !capture.missingShards.isEmpty,
            let demand = try ShardDemand(of: request, condition, table: table, capture: capture),
            let shards = capture.shards
        else { return capture }
        guard isPartial || demand.missing.isEmpty else { throw .notHeld(demand.missing, of: table) }
        return shards.capture(of: demand.needed.shards)
    }

    /// A state with only the rows of a request's table and shards. Throws if this node lacks one of those.
    package func state(selectedBy request: ScanRequest, in state: DatabaseState)
        throws(DatabaseError) -> DatabaseState
    {
        let source: Source = try source(of: request, in: state)
        let capture: TableCapture = try Self.rows(of: request, nil, in: source)
        return DatabaseState(
            index: state.index, tables: .named([request.table: (source.table, capture)]))
    }

    /// Calls `body` with this node's values of a column, and the request's condition.
    package func summarize<Summary>(
        _ column: String, of request: ScanRequest, in state: DatabaseState,
        _ body: (CapturedColumn, RowCondition?) throws(StoreError) -> Summary
    ) throws(DatabaseError) -> Summary {
        let (table, capture) = try state.captured(request.table)
        try storage.checkUndamaged()
        let position: Int = try table.positions(of: [column])?.first ?? 0
        let condition: RowCondition? = try condition(of: request, in: table)
        return try withTableErrors(table.name) {
            try body(CapturedColumn(position, of: capture), condition)
        }
    }

    /// What an optimizer may assume about this node's rows of some columns.
    package func outlines(of columns: [String], inTable name: String, of state: DatabaseState)
        throws(DatabaseError) -> [ColumnOutline?]
    {
        let (table, capture) = try state.captured(name)
        return capture.outlines(of: try table.positions(of: columns) ?? [], in: table.schema)
    }

    /// The shards that a request needs; nil if the table isn't partitioned.
    ///
    /// - Parameter state: nil for the current state, or the pinned snapshot that the request specifies.
    package func demand(
        of request: ScanRequest, in state: DatabaseState? = nil
    ) throws(DatabaseError) -> ShardDemand? {
        let (table, capture, _) = try source(of: request, in: state)
        return try ShardDemand(
            of: request, condition(of: request, in: table), table: table, capture: capture)
    }

    /// Divides a read among the nodes that serve its shards. Throws the same errors as `scan`.
    ///
    /// - Parameter places: by shard; nil for a shard that isn't read.
    package func plan(
        _ request: ScanRequest, of state: DatabaseState, places: [ShardedScanPlan.Place?]
    ) throws(DatabaseError) -> ShardedScanPlan {
        let table = try source(of: request, in: state).table
        if table.isKeyed, case .rows = request.part { throw ScanPart.misfit }
        return ShardedScanPlan(
            request, table: table, columns: try table.positions(of: request.columns),
            order: try Self.order(of: request, in: table), places: places,
            configuration: configuration)
    }

    /// The rows that a request reads, and the index of the entry that they are as of.
    private func source(of request: ScanRequest, in state: DatabaseState? = nil)
        throws(DatabaseError) -> Source
    {
        if let state {
            let (table, capture) = try state.captured(request.table)
            return (table, capture, state.index)
        }
        if let index = request.pinnedIndex {
            let pin = try pins.pinned(index)
            let table = try pin.catalog.find(request.table)
            guard let capture = pin.captures[table.id] else {
                throw DatabaseError(.internalError, "table \"\(table.name)\" wasn't pinned")
            }
            return (table, capture, index)
        }
        return try progress.readAtomically { () throws(DatabaseError) in
            try currentSource(of: request)
        }
    }

    private func currentSource(of request: ScanRequest) throws(DatabaseError) -> Source {
        // Before the table is found: what it has then is at least what this index says.
        let applied = progress.lastApplied
        let table = try catalog.find(request.table)
        if let id = request.tableID, !catalog.withLock({ $0.isSame(table, asTableWithID: id) }) {
            throw DatabaseError(
                .notFound,
                "table \"\(table.name)\" was replaced or altered after this ticket was issued; call get_flight_info again",
                reason: .tableNotFound
            )
        }
        let capture = table.store.capture()
        return (table, capture, max(applied, capture.version, table.writeID))
    }

    /// How many rows a request returns; nil where a condition decides it. Throws like `scan` if this node lacks a shard.
    package func rowCount(of request: ScanRequest) throws(DatabaseError) -> Int? {
        let source = try source(of: request)
        try storage.checkUndamaged()
        try source.table.checkIntact()
        guard request.isCountable else { return nil }
        return request.rowCount(outOf: try Self.rows(of: request, nil, in: source).rowCount)
    }

    /// Divides a read of a pinned state into reads of about the same size, in the order of their rows. Each can be made
    /// on another node.
    ///
    /// - Returns: the request alone, if it can't be divided, or isn't worth it.
    package func parts(
        of request: ScanRequest, count: Int
    ) throws(DatabaseError) -> [ScanRequest] {
        let source = try source(of: request)
        try source.table.checkIntact()
        guard request.limit == nil, request.offset == 0, request.part == nil,
            source.capture.missingShards.isEmpty
        else { return [request] }
        let capture = try Self.rows(of: request, nil, in: source)
        guard capture.rowCount >= Self.dividedRowCountMin else { return [request] }
        let parts = capture.parts(count, isKeyed: source.table.isKeyed).map { part in
            var divided = request
            divided.part = part
            return divided
        }
        return request.order == .keyDescending ? parts.reversed() : parts
    }

    private static let dividedRowCountMin = 65536

    /// The schema of a request's batches. Throws like `scan` for an invalid request.
    package func schema(of request: ScanRequest, in state: DatabaseState? = nil)
        throws(DatabaseError) -> ArrowSchema
    {
        let (table, capture, _) = try source(of: request, in: state)
        let columns = try table.positions(of: request.columns)
        _ = try condition(of: request, in: table)
        if request.shards != nil {
            _ = try ShardDemand(of: request, nil, table: table, capture: capture)
        }
        return columns.map { table.schema.select($0) } ?? table.schema
    }

    func condition(
        of request: ScanRequest, in table: Table
    ) throws(DatabaseError) -> RowCondition? {
        try conditions.bind(
            request.condition, parameters: request.parameters, to: table.typedSchema,
            table: table.name)
    }
}

extension ScanParameter {
    var value: QueryParameter {
        switch self {
        case .null: .null
        case .bool(let value): .bool(value)
        case .number(let text): .number(text)
        case .text(let text): .text(text)
        }
    }
}
