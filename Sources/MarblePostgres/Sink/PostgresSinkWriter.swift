internal import MarbleIngest
internal import MarblePostgresValues
internal import MarbleSink

/// Commits a target's rows together with its record.
final class PostgresSinkWriter: SinkWriter {
    private struct Stream {
        let shape: SinkRecord.Shape
        let rows: RowApplier
        /// The statements that the next transaction begins with.
        var setup: [String]
        /// The target as the sink last saw it. Nil until it exists.
        var fingerprint: String?
    }

    private let ledger: SinkLedger
    private let address: PostgresAddress
    private(set) var checkpoint: SinkCheckpoint?
    private var stream: Stream?

    private var connection: PostgresConnection { ledger.connection }

    init(_ ledger: SinkLedger, address: PostgresAddress) async throws {
        let record = try await ledger.settledRecord()
        if let other = record?.sink, other != ledger.sink {
            throw IngestError(
                "\(ledger.target.sql) belongs to the sink \"\(other)\"; choose another --target, or remove that sink with --remove"
            )
        }
        (self.ledger, self.address, checkpoint) = (ledger, address, record?.checkpoint)
    }

    var appends: Bool { false }

    func destinationID() async throws -> ExternalID? {
        struct Row: Decodable {
            var identity: String
            var oid: UInt32?
        }
        return try await Self.classifying {
            do {
                let row: Row = try await connection.row(
                    of:
                        "SELECT \(Upstream.identityColumn), to_regclass(\(ledger.target.sql.escapedLiteral))::oid::int8 AS oid FROM pg_control_system()"
                )
                return row.oid.map { ExternalID(postgres: row.identity, oid: $0) }
            } catch let error as PostgresError where !error.isTransient {
                // A sink doesn't require the permission to call that function.
                return nil
            }
        }
    }

    func prepare(_ layout: SinkLayout, from start: SinkStart) async throws -> SinkReadiness {
        try await Self.classifying {
            if checkpoint == nil { try await ledger.createIfMissing() }
            let record = try await beginAtCheckpoint()
            let existing = try await ExistingTable.read(ledger.target, from: connection)
            try await connection.run("COMMIT")
            guard
                let plan = try SinkPlan(
                    layout, from: start, target: ledger.target, existing: existing, record: record)
            else { return .needsSnapshot }
            let rows = RowApplier(
                plan, existing: existing, rowCount: start.index == nil ? 0 : record?.rowCount ?? 0,
                connection: connection)
            stream = Stream(
                shape: plan.shape, rows: rows, setup: plan.setup, fingerprint: existing?.fingerprint
            )
            return .ready
        }
    }

    func begin() async throws {
        try await Self.classifying {
            _ = try await beginAtCheckpoint()
            if let known = prepared.fingerprint, try await lockedFingerprint() != known {
                throw IngestError(
                    "\(ledger.target.sql) was altered in PostgreSQL", isTransient: true)
            }
            for statement in prepared.setup { try await connection.run(statement) }
            stream?.setup = []
        }
    }

    func write(_ rows: [SinkRows]) async throws {
        try await Self.classifying { for part in rows { try await prepared.rows.write(part) } }
    }

    func commit(_ new: SinkCheckpoint) async throws {
        try await Self.classifying {
            try await prepared.rows.finish()
            try await ledger.store(
                new, expecting: checkpoint, rowCount: prepared.rows.rowCount, shape: prepared.shape)
            let fingerprint = try await lockedFingerprint()
            try await connection.run("COMMIT")
            stream?.fingerprint = fingerprint
            checkpoint = new
        }
    }

    /// The writer's own connection may be in the middle of a statement.
    func isSuperseded() async -> Bool {
        await close()
        do {
            let other = try await PostgresConnection(sharing: address, isKnownToWork: true)
            let record = try await SinkLedger(
                sink: ledger.sink, target: ledger.target, connection: other
            ).settledRecord()
            return record != nil && record?.checkpoint != checkpoint
        } catch { return error is SinkSuperseded }
    }

    /// In a cancelled task, releasing the connection closes it.
    func close() async { try? await connection.close() }

    private var prepared: Stream {
        guard let stream else { preconditionFailure("a transaction follows `prepare`") }
        return stream
    }

    private func beginAtCheckpoint() async throws -> SinkRecord? {
        try await ledger.begin()
        let record = try await ledger.record()
        guard record != nil || checkpoint == nil else {
            throw IngestError(
                "the sink's row in \(SinkLedger.tableName) was deleted", isTransient: true)
        }
        guard record?.checkpoint == checkpoint else { throw SinkSuperseded() }
        return record
    }

    private func lockedFingerprint() async throws -> String? {
        try await connection.run(
            "LOCK \(ledger.target.sql) IN ROW EXCLUSIVE MODE; "
                + ExistingTable.fingerprint(of: ledger.target)
        ).first?.first
    }

    /// Turns the errors of the server and of the encoders into `IngestError`.
    static func classifying<Value>(_ body: () async throws -> Value) async throws -> Value {
        let remedy = "; change the target, or correct the source and \(SinkPlan.remedy)"
        do { return try await body() } catch let error as PostgresError {
            // The server is read-only for now, an idle transaction was ended, or the next attempt explains a missing schema.
            let isTransient =
                error.isTransient || ["25006", "25P03", "3F000"].contains(error.state)
            let concernsRow = ["22", "23", "54000"].contains(where: error.state.hasPrefix)
            throw IngestError(
                error.description
                    + (concernsRow ? (error.context.map { " (\($0))" } ?? "") + remedy : ""),
                isTransient: isTransient)
        } catch let error as WireError { throw IngestError(error.message + remedy) }
    }
}
