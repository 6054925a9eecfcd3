internal import MarbleArrow
internal import MarbleConnector
internal import MarblePostgresValues
internal import MarbleSink

/// Commits a target's rows together with its record.
final class PostgresSinkWriter: SinkWriter {
    /// The state at the last commit.
    private struct Stream {
        let plan: SinkPlan
        let beginsWithSnapshot: Bool
        var isFirst: Bool = true
        var lacksIndex: Bool
        /// The number of rows that the target should have.
        var rowCount: Int
        /// The target as the sink last saw it. Nil until it exists.
        var fingerprint: String?
        /// Whether the next transaction is a snapshot that the operator has requested.
        var isRecopy: Bool
    }

    private let ledger: SinkLedger
    private let address: PostgresAddress
    private let progress: ConnectorProgress
    private(set) var checkpoint: SinkCheckpoint?
    /// Its record is removed together with a requested snapshot. Until then, the sink can return to it.
    var formerTarget: RelationName?
    private var stream: Stream?
    private var applier: RowApplier?
    /// Whether the writer has requested the current or the next stream's snapshot.
    private var needsSnapshot: Bool = false

    private var connection: PostgresConnection { ledger.connection }

    init(_ ledger: SinkLedger, address: PostgresAddress, evicts: Bool, progress: ConnectorProgress)
        async throws
    {
        let record = try await ledger.settledRecord(evicts: evicts)
        if let other = record?.sink, other != ledger.sink {
            throw ConnectorError(
                "\(ledger.target.sql) belongs to the sink \"\(other)\"; choose another --target, or remove that sink with --remove"
            )
        }
        (self.ledger, self.address, checkpoint) = (ledger, address, record?.checkpoint)
        self.progress = progress
    }

    var appends: Bool { false }
    var recopyRemedy: String { SinkStart.remedy }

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
            var existing = try await ExistingTable.read(ledger.target, from: connection)
            if let record, record.relation == existing?.oid {
                if start.index != nil { try await checkPartitions(of: existing, against: record) }
                // Only --recopy may replace values that the sink has not delivered.
                if start != .recopy || needsSnapshot {
                    let new = Set(layout.schema.fields.map(\.name)).subtracting(
                        record.shape.columns.map(\.name))
                    try await existing?.findValues(in: new, of: ledger.target, on: connection)
                }
            }
            try await connection.run("COMMIT")
            let plan = try SinkPlan(
                layout, from: start, isMigration: needsSnapshot, target: ledger.target,
                existing: existing, record: record)
            needsSnapshot = plan == nil || needsSnapshot && start.index == nil
            guard let plan else { return .needsSnapshot }
            stream = Stream(
                plan: plan, beginsWithSnapshot: start.index == nil, lacksIndex: plan.lacksIndex,
                rowCount: start.index == nil ? 0 : record?.rowCount ?? 0,
                fingerprint: existing?.fingerprint, isRecopy: start == .recopy && !needsSnapshot)
            return .ready
        }
    }

    func begin() async throws {
        try await Self.classifying {
            _ = try await beginAtCheckpoint()
            if let known = prepared.fingerprint, try await lockedFingerprint() != known {
                throw ConnectorError(
                    "\(ledger.target.sql) was altered in PostgreSQL", isTransient: true)
            }
            let setup = prepared.isFirst ? prepared.plan.setup : []
            do {
                try await connection.run((setup + [ChangeRunner.savepoint]).joined(separator: "; "))
            } catch let error as PostgresError
                where ["0A000", "2BP01", "42P16"].contains(error.state)
            {
                // A view or a partition key depends on a column.
                throw ConnectorError(
                    "\(ledger.target.sql) cannot follow the source's columns: \(error); remove that dependency, or change the column in PostgreSQL"
                )
            }
            applier = RowApplier(
                prepared.plan, isFirst: prepared.isFirst, lacksIndex: prepared.lacksIndex,
                connection: connection)
        }
    }

    func write(_ rows: [SinkRows]) async throws {
        try await Self.classifying { for part in rows { try await open.write(part) } }
    }

    func commit(_ new: SinkCheckpoint) async throws {
        try await Self.classifying {
            do { try await open.finish() } catch let conflict as SinkConflict {
                try await connection.run("ROLLBACK")
                throw conflict
            }
            var next = prepared
            (next.isFirst, next.isRecopy, next.lacksIndex) = (false, false, open.lacksIndex)
            next.rowCount += open.growth
            try await checkTriggers(rowCount: next.rowCount)
            try await ledger.store(
                new, expecting: checkpoint, rowCount: next.rowCount, shape: next.plan.shape)
            if prepared.isRecopy, let formerTarget {
                try await SinkLedger.remove(sink: ledger.sink, target: formerTarget, on: connection)
            }
            let fingerprint: String? = try await lockedFingerprint()
            // Otherwise the next transaction finds another fingerprint, and examines the target again.
            if try await hasPlannedPartitions() { next.fingerprint = fingerprint }
            try await connection.run("COMMIT")
            (stream, checkpoint, applier) = (next, new, nil)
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

    private var open: RowApplier {
        guard let applier else { preconditionFailure("rows follow `begin`") }
        return applier
    }

    private func beginAtCheckpoint() async throws -> SinkRecord? {
        try await ledger.begin()
        let record = try await ledger.record()
        guard record != nil || checkpoint == nil else {
            throw ConnectorError(
                "the sink's row in \(SinkLedger.tableName) was deleted", isTransient: true)
        }
        guard record?.checkpoint == checkpoint else { throw SinkSuperseded() }
        return record
    }

    /// Throws if rows have left or arrived with a partition. `VACUUM FULL` also gives it another file, and a partition that is
    /// gone may have been empty, so the number of rows decides.
    private func checkPartitions(of table: ExistingTable?, against record: SinkRecord) async throws
    {
        guard let known = record.shape.partitionFiles, let files = table?.partitionFiles,
            known != files
        else { return }
        if known.allSatisfy({ files[$0.key] == $0.value }) {
            // New partitions are routine, and must not cost a scan of the table while they are empty.
            let new: String = files.keys.filter { known[$0] == nil }.joined(separator: ",")
            let filled = try await connection.run(
                "SELECT 1 FROM unnest(\("{\(new)}".escapedLiteral)::oid[]) AS id WHERE pg_relation_size(id) > 0"
            )
            if filled.isEmpty { return }
        }
        let count = try await connection.run("SELECT count(*) FROM \(ledger.target.sql)")
        guard count != [["\(record.rowCount)"]] else { return }
        throw ConnectorError(
            "a partition of \(ledger.target.sql) was dropped, detached, truncated or filled by another writer, so the table has \(count.joined().joined()) rows instead of \(record.rowCount); \(SinkPlan.remedy)"
        )
    }

    /// Throws if triggers have added or removed rows, and warns of the writes that the sink cannot compare.
    private func checkTriggers(rowCount: Int) async throws {
        let (plan, target): (SinkPlan, String) = (prepared.plan, ledger.target.sql)
        guard plan.rules.hasTriggers else { return }
        // A snapshot deletes and copies rows in statements whose triggers the counters don't cover.
        if open.triggerWrites.mayChangeRowCount || prepared.isFirst && prepared.beginsWithSnapshot {
            let count = try await connection.run("SELECT count(*) FROM \(target)")
            guard count == [["\(rowCount)"]] else {
                throw ConnectorError(
                    "a trigger of \(target) has added, removed or kept rows, so the table would have \(count.joined().joined()) rows instead of \(rowCount); let triggers set only columns that the source lacks, and filter the rows in a view"
                )
            }
        }
        if plan.rules.hasWriteTriggers, !open.verifies {
            let cause: String =
                plan.rules.redirectsRows
                ? "other tables inherit from it" : plan.table.missingIndex.description
            progress.notice(
                "warning: the sink cannot check whether the triggers of \(target) change its rows, because \(cause)"
            )
        } else if open.triggerWrites.exist {
            progress.notice(
                "warning: a trigger of \(target) may have updated other rows than those that the sink wrote, which the sink cannot check; make sure that it sets only columns that the source lacks"
            )
        }
    }

    /// `ATTACH PARTITION` and `DETACH PARTITION … CONCURRENTLY` don't wait for the lock of the sink's transaction.
    private func hasPlannedPartitions() async throws -> Bool {
        guard prepared.plan.table.isPartitioned else { return true }
        let found = try await connection.run(ExistingTable.partitions(of: ledger.target))
        return Set(found.joined()) == Set((prepared.plan.shape.partitionFiles ?? [:]).keys)
    }

    private func lockedFingerprint() async throws -> String? {
        try await connection.run(
            "LOCK \(ledger.target.sql) IN ROW EXCLUSIVE MODE; "
                + ExistingTable.fingerprint(of: ledger.target)
        ).first?.first
    }

    /// Turns the errors of the server and of the encoders into `ConnectorError`.
    static func classifying<Value>(_ body: () async throws -> Value) async throws -> Value {
        do { return try await body() } catch let error as PostgresError {
            // The server is read-only for now, an idle transaction was ended, or the next attempt explains a missing schema.
            let isTransient =
                error.isTransient || ["25006", "25P03", "3F000"].contains(error.state)
            throw ConnectorError(
                error.description
                    + (error.concernsRow
                        ? (error.context.map { " (\($0))" } ?? "") + SinkPlan.rowRemedy : ""),
                isTransient: isTransient)
        } catch let error as WireError { throw ConnectorError(error.message + SinkPlan.rowRemedy) }
    }
}
