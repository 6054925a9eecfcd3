internal import MarbleConnector
internal import MarbleEnvironment
internal import MarbleFlight

/// Creates, renames and alters targets. MarbleDB's DDL isn't transactional, so it stores the record after each change.
final class TargetEditor {
    private let ledger: SourceLedger
    private let ownership: TargetOwnership
    private var definitions: [TableDefinition]

    private var cluster: ConnectorClient { ledger.cluster }

    init(_ ledger: SourceLedger, replacesRows: Bool = false) async throws {
        self.ledger = ledger
        ownership = TargetOwnership(ledger: ledger, replacesRows: replacesRows)
        definitions = try await ledger.cluster.definitions()
    }

    func exists(_ name: TableName) -> Bool { definitions.contains { $0.name == name.stored } }

    func target(_ name: TableName) async throws -> TargetTable? {
        try await TargetTable(name, among: definitions, in: cluster)
    }

    /// Gives a table a matching target, or throws a `TableFailure`. A target that then needs a copy is no longer followed.
    func prepare(_ entry: TablePlan.Entry) async throws -> TargetTable {
        try await TableFailure.attributing(to: entry) {
            var entry = entry
            // A view's refusal must also precede a new name of the table.
            if let record = entry.record, entry.ownsTarget, exists(record.name),
                mayRename(record, to: entry.name)
            {
                var unrenamed = entry
                unrenamed.name = record.name
                entry.record = try await alter(record, for: unrenamed, by: \.nextUnderViews).record
            }
            return try await alter(claim(entry), for: entry, by: \.next).target
        }
    }

    /// Resolves differences until `next` finds none.
    private func alter(
        _ record: TableRecord, for entry: TablePlan.Entry,
        by next: (TargetChange) -> TargetChange.Difference?
    ) async throws -> (record: TableRecord, target: TargetTable) {
        var record = record
        while true {
            guard let target = try await target(entry.name) else { throw OutdatedPlan() }
            let change = TargetChange(record, table: entry.table, target: target)
            try await ledger.store(change.record)
            guard let difference = next(change) else { return (change.record, target) }
            // The source's own change would hide an earlier stray write, which this commit detects.
            if change.record.isFollowed { try await ledger.finish(ledger.begin()) }
            record = try await resolve(difference, of: entry)
            definitions = try await cluster.definitions()
            // A statement without an effect would otherwise be repeated forever.
            if record == change.record, try await self.target(entry.name) == target {
                throw failure(difference, of: entry, refusal: nil)
            }
        }
    }

    /// Gives a target its former name back. Returns false if that isn't possible, so that the swap remains a problem.
    func restoreName(after swap: TableSwap) async throws -> Bool {
        do {
            guard try await rename(swap.record, to: swap.formerName) != nil else { return false }
        } catch let error as ConnectorError where !error.isTransient {
            ledger.progress.notice(error.description)
            return false
        }
        ledger.progress.log(
            "another upstream table has taken the name of \(swap.formerName.sql), and inherits its views and sinks"
        )
        return true
    }

    /// Returns the record of an existing target with the entry's name.
    private func claim(_ entry: TablePlan.Entry) async throws -> TableRecord {
        if var record = entry.record {
            if exists(record.name) { record = try await ownership.confirmed(record) }
            if record.name != entry.name {
                if let renamed = try await rename(record, to: entry.name) { return renamed }
                try await ledger.store(record.assigned(to: 0))
            } else if exists(entry.name) {
                return record
            }
        }
        var record = TableRecord(name: entry.name, oid: entry.table.oid, bindings: [])
        if exists(entry.name) {
            record.isBorrowed = true
            return try await ownership.confirmed(record)
        }
        // A new, empty table must not pass for a followed one after a crash.
        try await ledger.unfollow { $0.name == entry.name }
        try await createSchema(entry.name.schema)
        try await cluster.run(TargetTable.creation(of: entry.name, for: entry.table))
        definitions = try await cluster.definitions()
        record.bindings = TargetChange.bindings(for: entry.table)
        return record
    }

    /// A first copy into another `--schema` leaves the earlier tables alone.
    private func mayRename(_ record: TableRecord, to name: TableName) -> Bool {
        !exists(name) && (ledger.checkpoint.lsn != nil || name.schema == record.name.schema)
    }

    /// Returns nil if the table needs another target instead.
    private func rename(_ record: TableRecord, to name: TableName) async throws -> TableRecord? {
        var next = record
        if exists(record.name) {
            guard mayRename(record, to: name) else { return nil }
            next.nextName = name
            try await ledger.store(next)
            try await createSchema(name.schema)
            do {
                if name.schema == record.name.schema {
                    try await cluster.run(
                        "ALTER TABLE \(record.name.sql) RENAME TO \(name.table.identifier)")
                } else {
                    try await cluster.rename(record.name.stored, to: name.stored)
                }
            } catch let error as FlightError where error.code == .permissionDenied {
                throw ConnectorError(
                    "table \(record.name.sql) was renamed upstream, but can't be renamed to \(name.sql) (\(error.message)). Give the source the role admin for both names"
                )
            } catch let error as FlightError where !ConnectorError(classifying: error).isTransient {
                ledger.progress.log(
                    "table \(record.name.sql) can't be renamed, so it is copied as \(name.sql): \(error.message)"
                )
                return nil
            }
            ledger.progress.log("renamed table \(record.name.sql) to \(name.sql)")
            definitions = try await cluster.definitions()
        }
        guard next.nextName == name, exists(name) else { return nil }
        next = next.renamed(
            to: name, readerNames: definitions.usage(of: name.stored).readerNames,
            isCustomized: definitions.isCustomized(name.stored))
        try await ledger.store(next, altered: record.name)
        return next
    }

    private func createSchema(_ schema: String) async throws {
        // Even `IF NOT EXISTS` requires the permission to create the schema.
        guard schema != "main",
            !ledger.records.contains(where: { $0.name.schema == schema && exists($0.name) }),
            try await cluster.run(
                "SELECT 1 FROM information_schema.schemata WHERE schema_name = \(schema.literal)"
            ).isEmpty
        else { return }
        try await cluster.run("CREATE SCHEMA \(schema.identifier)")
    }

    private func resolve(_ difference: TargetChange.Difference, of entry: TablePlan.Entry)
        async throws -> TableRecord
    {
        var refusal: FlightError?
        for attempt in difference.attempts {
            do {
                if let objection = attempt.objection, try await !cluster.run(objection).isEmpty {
                    continue
                }
                if let column = attempt.freedColumn,
                    !attempt.isWidening || refusal?.reason == .objectInUse,
                    try await cluster.isUsedByView(column, of: entry.name.stored)
                {
                    throw FlightError(
                        .failedPrecondition, "a materialized view uses the column",
                        reason: .objectInUse)
                }
                for index in attempt.droppedIndexes {
                    try await cluster.dropIndex(index, of: entry.name.stored)
                    ledger.progress.log(
                        "dropped index \(index.identifier), whose column was dropped upstream")
                }
                for statement in attempt.statements {
                    try await cluster.run(statement)
                    ledger.progress.log("following a schema change: \(statement)")
                }
            } catch let error as FlightError where !ConnectorError(classifying: error).isTransient {
                if refusal == nil || refusal?.reason != .objectInUse && error.reason == .objectInUse
                {
                    refusal = error
                }
                continue
            }
            if attempt.statements.isEmpty, attempt.freedColumn == nil, difference.attempts.count > 1
            {
                ledger.progress.log(
                    "in table \(entry.name.sql), \(difference.cause), but the column can't be converted, so its present type stores the new values"
                )
            }
            try await ledger.store(attempt.record, altered: entry.name)
            return attempt.record
        }
        throw failure(difference, of: entry, refusal: refusal)
    }

    private func failure(
        _ difference: TargetChange.Difference, of entry: TablePlan.Entry, refusal: FlightError?
    ) -> ConnectorError {
        let hasSinks = definitions.usage(of: entry.name.stored).isArchived
        let caution =
            hasSinks
            ? "Its appending sinks may receive all rows again, so stop them, and later give them new destinations with --recopy. "
            : ""
        let remedy =
            if refusal?.reason == .objectInUse {
                "Drop or replace what depends on it, and the source copies the table"
            } else if refusal?.code == .permissionDenied {
                "Give the source the role admin for the table"
            } else {
                "\(caution)Run this in MarbleDB, and the source copies the table: \(difference.remedy);"
            }
        let detail = refusal.map { " (\($0.message))" } ?? ""
        return ConnectorError(
            "table \(entry.name.sql) is incompatible with \(entry.table.sql) upstream: \(difference.cause)\(detail). \(remedy)"
        )
    }
}
