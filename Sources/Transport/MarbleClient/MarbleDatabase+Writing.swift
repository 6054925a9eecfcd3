internal import Foundation
internal import MarbleFlight
internal import NIOCore

extension MarbleDatabase {
    /// How long a write is repeated while no node takes it: longer than a cluster needs to elect a leader.
    static let patience = Duration.seconds(15)
    static let backoff: FlightBackoff = .doubling(from: .milliseconds(50), to: .seconds(1))

    /// What a batch does to its table.
    enum Operation: String {
        case upsert, insert, delete, merge
    }

    /// Creates an empty table with a column for each property of a type, unless the table exists.
    ///
    /// ```swift
    /// try await db.create("readings", for: Reading.self, key: "sensor", "at", partitionBy: "sensor")
    /// ```
    /// An existing table keeps its rows. If it has another primary key or partition key than the
    /// one specified, the method throws `doesNotFit`.
    /// - Parameters:
    ///   - table: The table's name.
    ///   - type: The type of the rows (`ArrowSchema(inferredFrom:)`).
    ///   - key: The primary key columns.
    ///   - partitionBy: The primary key columns by whose hash rows are distributed over shards, or
    ///     `"*"` for a table without a key. Omit it for an ordinary table.
    ///   - versionColumn: An integer, decimal, timestamp or date column outside the primary key.
    ///     Upserts drop rows whose value in this column is older than the stored row's.
    public func create<Row: Codable>(
        _ table: String, for type: Row.Type, key: String..., partitionBy: String...,
        versionColumn: String? = nil
    ) async throws(MarbleDatabaseError) {
        let schema = try Self.naming(table) { () throws(ArrowError) in
            try ArrowSchema(inferredFrom: type)
        }
        try await create(
            table, schema, key: key, partitionBy: partitionBy, versionColumn: versionColumn)
    }

    /// Creates an empty table with the columns of a schema, unless the table exists. The keys are
    /// specified as for ``create(_:for:key:partitionBy:versionColumn:)``.
    public func create(
        _ table: String, schema: ArrowSchema, key: String..., partitionBy: String...,
        versionColumn: String? = nil
    ) async throws(MarbleDatabaseError) {
        try await create(
            table, schema, key: key, partitionBy: partitionBy, versionColumn: versionColumn)
    }

    private func create(
        _ table: String, _ schema: ArrowSchema, key: [String], partitionBy: [String],
        versionColumn: String?
    ) async throws(MarbleDatabaseError) {
        var metadata = schema.metadata
        if let versionColumn { metadata["marble.version_column"] = versionColumn }
        if !partitionBy.isEmpty {
            metadata["marble.partition_by"] = partitionBy.joined(separator: ",")
        }
        let batch = ArrowRecordBatch.empty(ArrowSchema(schema.fields, metadata: metadata))
        _ = try await put(batch, to: table, key: key, .upsert)
        // A node of an earlier release ignores the metadata.
        guard !partitionBy.isEmpty,
            try await tables().contains(where: { $0.name == table && $0.partitionBy == nil })
        else { return }
        throw MarbleDatabaseError(
            .unsupported,
            "table \"\(table)\" is an ordinary table, because the cluster doesn't support partitioning; drop the table, and upgrade all nodes",
            table: table)
    }

    /// Upserts rows atomically: each row replaces any existing row with the same key.
    ///
    /// If the table doesn't exist, it is created with a column for each property
    /// (`ArrowSchema(inferredFrom:)`). The write is durable when this method returns. If the
    /// connection breaks, the write is retried and takes effect exactly once.
    /// - Parameters:
    ///   - rows: The rows to write.
    ///   - table: The table's name.
    ///   - key: The primary key columns, used if this call creates the table. In a table without a
    ///     key, rows are appended.
    /// - Returns: The log index of the write.
    @discardableResult
    public func write<Row: Codable>(
        _ rows: [Row], to table: String, key: String...
    ) async throws(MarbleDatabaseError) -> UInt64 {
        try await put(Self.batch(rows, table), to: table, key: key, .upsert).index
    }

    /// Upserts a batch atomically: each row replaces any existing row with the same key.
    @discardableResult
    public func write(
        _ batch: ArrowRecordBatch, to table: String, key: String...
    ) async throws(MarbleDatabaseError) -> UInt64 {
        try await put(batch, to: table, key: key, .upsert).index
    }

    /// Inserts rows. If any key already exists, throws `alreadyExists` and writes nothing.
    @discardableResult
    public func insert<Row: Codable>(
        _ rows: [Row], into table: String, key: String...
    ) async throws(MarbleDatabaseError) -> UInt64 {
        try await put(Self.batch(rows, table), to: table, key: key, .insert).index
    }

    /// Inserts a batch. If any key already exists, throws `alreadyExists` and writes nothing.
    @discardableResult
    public func insert(
        _ batch: ArrowRecordBatch, into table: String, key: String...
    ) async throws(MarbleDatabaseError) -> UInt64 {
        try await put(batch, to: table, key: key, .insert).index
    }

    /// Atomically writes only the columns that the rows have, and leaves the table's other columns unchanged.
    ///
    /// ```swift
    /// struct Status: Codable { var id: Int; var state: String }
    /// try await db.merge([Status(id: 7, state: "shipped")], into: "orders")
    /// ```
    /// A key that doesn't exist is inserted with nulls in the other columns. If one of those is not
    /// nullable, the method throws `doesNotFit` and writes nothing.
    /// - Parameters:
    ///   - rows: Values for the primary key and for the columns to write. A nil property writes null.
    ///   - table: The name of a table that has a primary key.
    /// - Returns: The log index of the write.
    @discardableResult
    public func merge<Row: Codable>(
        _ rows: [Row], into table: String
    ) async throws(MarbleDatabaseError) -> UInt64 {
        try await merge(Self.batch(rows, table), into: table)
    }

    /// Atomically writes only the columns that a batch has, and leaves the table's other columns unchanged.
    @discardableResult
    public func merge(
        _ batch: ArrowRecordBatch, into table: String
    ) async throws(MarbleDatabaseError) -> UInt64 {
        try await put(batch, to: table, .merge).index
    }

    /// Deletes the rows that have the same keys as the given rows. Other columns are ignored.
    /// - Returns: The number of rows deleted.
    @discardableResult
    public func delete<Row: Codable>(
        _ rows: [Row], from table: String
    ) async throws(MarbleDatabaseError) -> Int {
        try await delete(Self.batch(rows, table), from: table)
    }

    /// Deletes the rows that have the same keys as the batch's rows. Other columns are ignored.
    /// - Returns: The number of rows deleted.
    @discardableResult
    public func delete(
        _ rows: ArrowRecordBatch, from table: String
    ) async throws(MarbleDatabaseError) -> Int {
        let keys = try await keys(of: table).compactMap { rows.schema.index(of: $0) }
        // What lacks a column of the key, the database refuses, and says so.
        return try await put(rows.select(keys), to: table, .delete).rowCount
    }

    /// Atomically deletes the rows that match a condition.
    /// - Parameters:
    ///   - table: The name of a table that has a primary key.
    ///   - condition: A filter, as for ``read(_:columns:where:_:order:limit:consistency:)``.
    ///   - parameters: The values for the condition's `?` placeholders.
    /// - Returns: The number of rows deleted.
    @discardableResult
    public func delete(
        from table: String, where condition: String,
        _ parameters: [any Encodable & Sendable] = []
    ) async throws(MarbleDatabaseError) -> Int {
        let keys = try await keys(of: table)
        let deadline = ContinuousClock.now + Self.patience
        while true {
            let read = read(table, columns: keys, where: condition, parameters)
            let (found, index) = try await read.collect()
            guard found.contains(where: { $0.rowCount > 0 }) else { return 0 }
            do throws(MarbleDatabaseError) {
                let batch = try Self.naming(table) { () throws(ArrowError) in
                    try ArrowRecordBatch.concatenate(found)
                }
                return try await put(batch, to: table, .delete, unchangedSince: index).rowCount
            } catch {
                // Others have written to the table: what meets the condition may be something else.
                guard error.code == .conflict, ContinuousClock.now < deadline else { throw error }
            }
        }
    }

    func keys(of table: String) async throws(MarbleDatabaseError) -> [String] {
        guard let known = try await tables().first(where: { $0.name == table }) else {
            throw MarbleDatabaseError(FlightError(.notFound, "it isn't listed"), table: table)
        }
        guard !known.key.isEmpty else {
            throw MarbleDatabaseError(
                .doesNotFit,
                "table \"\(table)\" has no key, so rows can't be deleted by key; write the rows to keep to a new table, and drop this one",
                table: table)
        }
        return known.key
    }

    static func batch<Row: Codable>(
        _ rows: [Row], _ table: String
    ) throws(MarbleDatabaseError) -> ArrowRecordBatch {
        try naming(table) { () throws(ArrowError) in try ArrowRowEncoder().encode(rows) }
    }

    static func naming<Value>(
        _ table: String, _ body: () throws(ArrowError) -> Value
    ) throws(MarbleDatabaseError) -> Value {
        do {
            return try body()
        } catch {
            throw MarbleDatabaseError(error, table: table)
        }
    }

    // MARK: One batch

    /// What became of a batch.
    private struct Outcome: Decodable {
        var index: UInt64 = 0
        var rowCount = 0

        private enum CodingKeys: String, CodingKey {
            case index
            case rowCount = "rows"
        }
    }

    /// Writes a batch, and repeats that while it may help; its session and sequence have it take effect once.
    private func put(
        _ batch: ArrowRecordBatch, to table: String, key: [String] = [], _ operation: Operation,
        unchangedSince index: UInt64? = nil
    ) async throws(MarbleDatabaseError) -> Outcome {
        let batch = try Self.keyed(batch, key, table)
        let session = sessions.take()
        defer { sessions.giveBack(session) }
        var options = BatchOptions(session: session.name, sequence: session.sequence)
        options.operation = operation
        options.unchangedSince = index
        let deadline = ContinuousClock.now + Self.patience
        var failureCount = 0
        var mayBeWritten = false
        while true {
            do throws(FlightError) {
                let results = try await calls.put(batch, to: table, options: options.text())
                guard let last = results.last else { return Outcome() }
                return
                    (try? JSONDecoder().decode(
                        Outcome.self, from: Data(last.appMetadata.readableBytesView))) ?? Outcome()
            } catch {
                failureCount += 1
                let pause = Self.backoff.pause(after: failureCount)
                guard error.code == .unavailable || error.reason == .overloaded,
                    ContinuousClock.now + pause < deadline,
                    (try? await Task.sleep(for: pause)) != nil
                else {
                    let failure = MarbleDatabaseError(error, table: table, isWrite: true)
                    throw mayBeWritten ? failure.afterUnansweredAttempt : failure
                }
                mayBeWritten = mayBeWritten || !error.hadNoEffect
            }
        }
    }

    /// The batch with the key in its schema, where one is given.
    private static func keyed(
        _ batch: ArrowRecordBatch, _ key: [String], _ table: String
    ) throws(MarbleDatabaseError) -> ArrowRecordBatch {
        guard !key.isEmpty else { return batch }
        var metadata = batch.schema.metadata
        metadata["marble.primary_key"] = key.joined(separator: ",")
        let schema = ArrowSchema(batch.schema.fields, metadata: metadata)
        return try naming(table) { () throws(ArrowError) in try batch.with(schema: schema) }
    }
}
