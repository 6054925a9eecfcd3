internal import MarbleConnector
internal import MarbleSink

/// A target's row in the table `marble_sinks` of its schema.
struct SinkRecord: Decodable {
    /// The source's columns and key, and the target's partitions, at the stored index.
    struct Shape: Codable, Equatable {
        struct Column: Codable, Equatable {
            var name: String
            var type: String
        }

        var columns: [Column]
        var key: [String]?
        /// The target's `partitionFiles`. Earlier releases have not recorded them.
        var partitionFiles: [String: UInt32]?
        /// The checkpoint's `recopyID`, for which the table has no column.
        var recopyID: String?
    }

    var sink: String
    var checkpoint: SinkCheckpoint
    /// The OID of the table that received the rows. It is stored as `regclass`, which survives a dump.
    var relation: UInt32
    var rowCount: Int
    var shape: Shape
}

/// Reads and writes a target's record.
struct SinkLedger {
    let sink: String
    let target: RelationName
    let connection: PostgresConnection

    static let tableName: String = ProgressNames.sinkTable

    /// Everything is local to the transaction, so that a pooler can share the session. A commit must be durable before the hold
    /// advances, and a frozen command must not keep its locks.
    private static let begin: String = """
        BEGIN ISOLATION LEVEL READ COMMITTED, READ WRITE; SET LOCAL statement_timeout = 0; SET LOCAL lock_timeout = '5s';
        SET LOCAL idle_in_transaction_session_timeout = '5min'; SET LOCAL client_min_messages = error; SET LOCAL jit = off;
        SET LOCAL row_security = off; SET LOCAL extra_float_digits = 3; SET LOCAL tcp_keepalives_idle = 15;
        SET LOCAL tcp_keepalives_interval = 5; SET LOCAL tcp_keepalives_count = 3;
        SELECT set_config('synchronous_commit', 'on', true) WHERE current_setting('synchronous_commit') = 'off';
        SELECT set_config('transaction_timeout', '0', true) WHERE current_setting('transaction_timeout', true) <> '0'
        """

    private var table: String { RelationName(schema: target.schema, table: Self.tableName).sql }
    /// The lock by which the processes of one declared sink recognize each other.
    private var markKey: String { Self.lockKey("\(target.sql) of \(sink)") }
    private var isOwn: String { "target = \(target.table.escapedLiteral)" }

    /// Begins a transaction after that of any other writer of the target.
    func begin() async throws {
        let mark =
            Confinement.current == nil ? "" : "; SELECT pg_advisory_xact_lock_shared(\(markKey))"
        do { try await connection.run("\(Self.begin); \(Self.lock(target.sql))\(mark)") } catch let
            error
            as PostgresError where error.isLockTimeout
        {
            throw SinkSuperseded()
        } catch let error as PostgresError where error.state == "0A000" {
            // A standby refuses `READ WRITE` as an unsupported feature. Its record may be stale, and it may be promoted.
            throw ConnectorError(
                "\(error); the sink requires the primary, which target_session_attrs=primary selects among several hosts",
                isTransient: true)
        }
    }

    /// Returns the record in a transaction of its own.
    ///
    /// - Parameter evicts: whether to end the session of this sink's process on another node, which would keep its lock for minutes if that node is frozen.
    func settledRecord(evicts: Bool = false) async throws -> SinkRecord? {
        do { try await begin() } catch is SinkSuperseded where evicts {
            try await connection.run("ROLLBACK")
            _ = try? await connection.run(
                """
                SELECT pg_terminate_backend(pid) FROM pg_locks WHERE locktype = 'advisory' AND granted AND objsubid = 1
                  AND database = (SELECT oid FROM pg_database WHERE datname = current_database())
                  AND (classid::int8 << 32) | objid::int8 = \(markKey)
                """)
            try await begin()
        }
        let found = try await exists() ? record() : nil
        try await connection.run("COMMIT")
        return found
    }

    func record() async throws -> SinkRecord? {
        let found: [SinkRecord] = try await connection.rows(
            of: """
                SELECT sink, json_build_object('id', hold_id, 'index', log_index, 'recopyID', shape -> 'recopyID') AS checkpoint,
                  relation::oid::int8, row_count AS "rowCount", shape FROM \(table) WHERE \(isOwn)
                """
        )
        return found.first
    }

    /// Creates the schema and the table in a transaction of their own. `IF NOT EXISTS` would require the privilege in any case.
    func createIfMissing() async throws {
        try await connection.run("\(Self.begin); \(Self.lock(table))")
        if let schema = target.schema,
            try await connection.run(
                "SELECT 1 FROM pg_namespace WHERE nspname = \(schema.escapedLiteral)"
            ).isEmpty
        {
            try await connection.run("CREATE SCHEMA \(schema.identifier)")
        }
        if try await !exists() {
            try await connection.run(
                """
                CREATE TABLE \(table) (target text PRIMARY KEY, sink text NOT NULL, hold_id text NOT NULL,
                  log_index bigint NOT NULL, relation regclass NOT NULL, row_count bigint NOT NULL, shape json NOT NULL)
                """)
        }
        try await connection.run("COMMIT")
    }

    /// Compares and sets the checkpoint.
    func store(
        _ new: SinkCheckpoint, expecting old: SinkCheckpoint?, rowCount: Int,
        shape: SinkRecord.Shape
    ) async throws {
        var shape: SinkRecord.Shape = shape
        shape.recopyID = new.recopyID
        let columns = "(target, sink, hold_id, log_index, relation, row_count, shape)"
        let values = try [
            target.table, sink, new.id, "\(new.index)", target.sql, "\(rowCount)",
            PositionJSON.text(of: shape),
        ]
        .map(\.escapedLiteral).joined(separator: ", ")
        let statement =
            old.map {
                "UPDATE \(table) SET \(columns) = (\(values)) WHERE \(isOwn) AND hold_id = \($0.id.escapedLiteral) AND log_index = \($0.index)"
            } ?? "INSERT INTO \(table) \(columns) VALUES (\(values)) ON CONFLICT DO NOTHING"
        guard try await connection.run(statement + " RETURNING 1").count == 1 else {
            throw SinkSuperseded()
        }
    }

    /// Removes a sink's record for one target, or else those in all schemas that the user may change.
    static func remove(sink: String, target: RelationName?, on connection: PostgresConnection)
        async throws
    {
        let schemas = try await connection.run(
            """
            SELECT nspname FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace WHERE relname = '\(tableName)'
              AND relkind = 'r' AND has_schema_privilege(n.oid, 'USAGE') AND has_table_privilege(c.oid, 'DELETE')
            """)
        for schema in schemas.joined() where schema == target?.schema ?? schema {
            try await connection.run(
                "DELETE FROM \(schema.identifier).\(tableName) WHERE sink = \(sink.escapedLiteral)"
                    + (target.map { " AND target = \($0.table.escapedLiteral)" } ?? ""))
        }
    }

    /// Unlike `to_regclass`, a query of the catalog sees what was created during the wait for a lock.
    private func exists() async throws -> Bool {
        try await !connection.run(
            "SELECT 1 FROM pg_tables WHERE schemaname = \((target.schema ?? "").escapedLiteral) AND tablename = '\(Self.tableName)'"
        ).isEmpty
    }

    private static func lock(_ name: String) -> String {
        "SELECT pg_advisory_xact_lock(\(lockKey(name)))"
    }

    private static func lockKey(_ name: String) -> String {
        "hashtextextended(\(("marble sink " + name).escapedLiteral), 0)"
    }
}
