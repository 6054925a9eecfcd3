internal import MarbleFlight
internal import MarbleQuery

/// The consistency level of a read.
#if hasAttribute(nonexhaustive)
    @nonexhaustive(warn)
#endif
public enum MarbleConsistency: String, Sendable {
    /// The read sees every write that any node acknowledged before the read began.
    case linearizable
    /// The read sees the queried node's local state, which may be out of date. It doesn't require a
    /// quorum.
    case stale
}

/// The order in which a read returns rows.
#if hasAttribute(nonexhaustive)
    @nonexhaustive(warn)
#endif
public enum MarbleOrder: String, Sendable {
    /// By the table's key, ascending.
    case key
    /// By the table's key, descending.
    case descendingKey = "-key"
    /// In any order, which is the fastest.
    case any = "none"
}

extension MarbleDatabase {
    /// Reads rows as record batches from a single consistent snapshot.
    ///
    /// ```swift
    /// for try await batch in db.read("trades", where: "price > ? and name like ?", [100, "A%"]) { … }
    /// ```
    /// The read starts when the first batch is requested.
    /// - Parameters:
    ///   - table: The table's name.
    ///   - columns: The columns to return, in order, or `nil` for all columns.
    ///   - condition: A filter in SQL syntax, or `nil` for all rows.
    ///   - parameters: The values for the condition's `?` placeholders: Booleans, numbers, strings,
    ///     dates, `Data` or `UUID`.
    ///   - order: The row order, or `nil` for key order (insertion order in a table without a key).
    ///   - limit: The maximum number of rows.
    ///   - consistency: The consistency level of the read.
    public func read(
        _ table: String, columns: [String]? = nil, where condition: String? = nil,
        _ parameters: [any Encodable & Sendable] = [], order: MarbleOrder? = nil,
        limit: Int? = nil, consistency: MarbleConsistency = .linearizable
    ) -> MarbleBatches {
        let request: ReadRequest = .table(
            table, columns: columns, where: condition, parameters, order: order, limit: limit,
            consistency: consistency)
        let routing: ReadRouting =
            switch (consistency, condition) {
            case (.stale, _): .configuredNode
            case (.linearizable, nil): .anyNode
            case (.linearizable, let condition?):
                .filter(table: table, condition: condition, parameters: parameters)
            }
        return MarbleBatches(
            database: self, request: request, table: table, isWrite: false, routing: routing)
    }

    /// Reads a large table from several nodes at once. The batches are in no particular order, and
    /// come from a single linearizable snapshot.
    ///
    /// Each shard of a partitioned table is read from one of its replicas. The read pins a snapshot
    /// first, and buffers up to 8 MiB per shard, so prefer
    /// ``read(_:columns:where:_:order:limit:consistency:)`` for small results. The parameters are
    /// the same as for that method.
    public func readInParallel(
        _ table: String, columns: [String]? = nil, where condition: String? = nil,
        _ parameters: [any Encodable & Sendable] = []
    ) -> MarbleBatches {
        let request: ReadRequest = .table(
            table, columns: columns, where: condition, parameters, order: .any)
        return MarbleBatches(
            database: self, request: request, table: table, isWrite: false,
            routing: .parallel(table: table))
    }

    /// Reads rows and decodes them as values of a type, matching properties to columns by name.
    ///
    /// ```swift
    /// for try await trade in db.read("trades", as: Trade.self, where: "price > ?", [100]) { … }
    /// ```
    public func read<Row: Decodable & Sendable>(
        _ table: String, as type: Row.Type, where condition: String? = nil,
        _ parameters: [any Encodable & Sendable] = [], order: MarbleOrder? = nil,
        limit: Int? = nil, consistency: MarbleConsistency = .linearizable
    ) -> MarbleRows<Row> {
        MarbleRows(
            batches: read(
                table, where: condition, parameters, order: order, limit: limit,
                consistency: consistency))
    }

    // MARK: SQL

    /// Runs a SQL query and returns its result as record batches.
    /// - Parameters:
    ///   - sql: A single read-only statement. Use ``execute(_:_:)`` for statements that make
    ///     changes.
    ///   - parameters: The values for the statement's `?` placeholders.
    public func query(
        _ sql: String, _ parameters: [any Encodable & Sendable] = []
    ) -> MarbleBatches {
        MarbleBatches(
            database: self, request: .sql(sql, parameters), table: nil, isWrite: false,
            routing: .anyNode)
    }

    /// Runs a SQL query and decodes its result as values of a type.
    public func query<Row: Decodable & Sendable>(
        _ sql: String, as type: Row.Type, _ parameters: [any Encodable & Sendable] = []
    ) -> MarbleRows<Row> {
        MarbleRows(batches: query(sql, parameters))
    }

    /// Runs a SQL statement that changes rows or tables.
    /// - Returns: The number of rows affected.
    @discardableResult
    public func execute(
        _ sql: String, _ parameters: [any Encodable & Sendable] = []
    ) async throws(MarbleDatabaseError) -> Int {
        let statement = MarbleBatches(
            database: self, request: .sql(sql, parameters), table: nil, isWrite: true,
            routing: .atMostOnce)
        var count = 0
        for batch in try await statement.collect().batches {
            guard let rows = batch.column("rows"), rows.type == .int64, batch.rowCount == 1 else {
                continue
            }
            count += Int(rows.int64(at: 0))
        }
        return count
    }
}
