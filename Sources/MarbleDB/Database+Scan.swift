public import MarbleArrow
import MarbleJSON
import MarbleQuery
import MarbleRaft
import MarbleReplication
import MarbleStore
import Synchronization

extension Database {
    /// Captures a table's current rows for reading in batches.
    ///
    /// The caller is responsible for consistency. Before a `linearizable` read, it waits until
    /// `lastApplied` reaches Raft's read index; for a ticket with an `index`, until it reaches that
    /// index.
    ///
    /// - Throws: `notFound` for an unknown table, `invalidArgument` for an unknown column, or
    ///   `failedPrecondition` for key order on a table without a primary key. If the request needs
    ///   a shard that this node doesn't hold, the error has the reason `shardUnavailable`.
    public func scan(_ request: ScanRequest) throws(DatabaseError) -> TableScan {
        try scan(request, source: source(of: request))
    }

    /// The same, of tables that were captured before. If the state has `remote`, the scan returns the rows of this node's shards.
    package func scan(
        _ request: ScanRequest, of state: DatabaseState
    ) throws(DatabaseError) -> TableScan {
        try scan(request, source: source(of: request, in: state), isPartial: state.remote != nil)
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

    /// - Parameter isPartial: whether the caller reads the shards that this node lacks elsewhere.
    private func scan(
        _ request: ScanRequest, source: Source, isPartial: Bool = false
    ) throws(DatabaseError) -> TableScan {
        let table = source.table
        let columns = try Self.positions(of: request.columns, in: table)
        let schema = columns.map { table.schema.select($0) } ?? table.schema
        let order = try Self.order(of: request, in: table)
        let condition = try condition(of: request, in: table)
        let capture = try Self.rows(of: request, condition, in: source, isPartial: isPartial)
        let scan: StoreScan
        do throws(StoreError) {
            scan = try StoreScan(
                capture, schema: table.schema, columns: columns, order: order,
                offset: request.offset, rowCountMax: request.limit,
                limit: configuration.scanLimit(columnCount: schema.nestedColumnCount),
                keyColumns: table.keyPositions, indexes: table.indexes.columns,
                condition: condition,
                isConditionLoose: request.isConditionLoose, part: request.part)
        } catch {
            throw DatabaseError(error, table: table.name)
        }
        files?.directory.counters.note(scan.extent)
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

    /// The shards that a request needs; nil if the table isn't partitioned.
    ///
    /// - Parameter state: nil for the current state, or the pinned snapshot that the request specifies.
    package func demand(
        of request: ScanRequest, in state: DatabaseState? = nil
    ) throws(DatabaseError) -> ShardDemand? {
        let (table, capture, _) =
            if let state { try source(of: request, in: state) } else { try source(of: request) }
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
            request, table: table, columns: try Self.positions(of: request.columns, in: table),
            order: try Self.order(of: request, in: table), places: places,
            configuration: configuration)
    }

    private func source(
        of request: ScanRequest, in state: DatabaseState
    ) throws(DatabaseError) -> Source {
        guard let (table, capture) = state.tables[request.table] else {
            throw Catalog.noTable(JSONValue.quoted(request.table))
        }
        return (table, capture, state.index)
    }

    /// The rows that a request reads, and the index of the entry that they are as of.
    private func source(of request: ScanRequest) throws(DatabaseError) -> Source {
        if let index = request.pinnedIndex {
            let pin = try pins.pinned(index)
            let table = try pin.catalog.find(request.table)
            guard let capture = pin.captures[table.id] else {
                throw DatabaseError(.internalError, "table \"\(table.name)\" wasn't pinned")
            }
            return (table, capture, index)
        }
        // A scan takes the lock only if it may have seen a part of a transaction.
        let epoch = transactionEpoch.load(ordering: .sequentiallyConsistent)
        let source = try currentSource(of: request)
        if epoch.isMultiple(of: 2),
            transactionEpoch.load(ordering: .sequentiallyConsistent) == epoch
        {
            return source
        }
        return try applying.withLock { (_) throws(DatabaseError) in try currentSource(of: request) }
    }

    private func currentSource(of request: ScanRequest) throws(DatabaseError) -> Source {
        // Before the table is found: what it has then is at least what this index says.
        let applied = lastApplied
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

    /// Returns the schema of the batches that a scan would produce. Throws the same errors as
    /// `scan`.
    public func schema(of request: ScanRequest) throws(DatabaseError) -> ArrowSchema {
        let (table, capture, _) = try source(of: request)
        let columns = try Self.positions(of: request.columns, in: table)
        _ = try condition(of: request, in: table)
        if request.shards != nil {
            _ = try ShardDemand(of: request, nil, table: table, capture: capture)
        }
        return columns.map { table.schema.select($0) } ?? table.schema
    }

    private func condition(
        of request: ScanRequest, in table: Table
    ) throws(DatabaseError) -> RowCondition? {
        try conditions.bind(
            request.condition, parameters: request.parameters, to: table.typedSchema,
            table: table.name)
    }

    static func positions(
        of columns: [String]?, in table: Table, schema former: ArrowSchema? = nil
    ) throws(DatabaseError) -> [Int]? {
        let schema = former ?? table.schema
        guard let columns else { return nil }
        guard !columns.isEmpty else {
            throw DatabaseError(
                .invalidArgument,
                "\"columns\" names no column; name at least one, or omit it to read all columns")
        }
        var positions: [Int] = []
        for column in columns {
            guard let position = schema.index(of: column) else {
                throw DatabaseError(
                    .invalidArgument,
                    "table \"\(table.name)\" has no column \(JSONValue.quoted(column)); it has: "
                        + schema.fields.map(\.name).joined(separator: ", ")
                        + (table.lookalike(of: column).map { "; \($0)" } ?? ""))
            }
            guard !positions.contains(position) else {
                throw DatabaseError(
                    .invalidArgument, "\"columns\" names \(JSONValue.quoted(column)) twice")
            }
            positions.append(position)
        }
        return positions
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
