internal import MarbleArrow
internal import MarbleConnector

/// Feeds the filters of the repeated copies whose targets have both retention and a sink. Their expiry must be paused meanwhile.
final class ExpiringCopies {
    private let ledger: SourceLedger
    private let cluster: ConnectorClient
    /// By the OID of the copied table.
    private var filters: [UInt32: ExpiredRowFilter] = [:]
    /// By the same OID, for the copies that may bring back expired rows.
    private var balances: [UInt32: CopyBalance] = [:]
    /// How many rows each target had before its filter read it.
    private var rowCounts: [TableName: Int64] = [:]
    /// The horizons of the targets whose copies restore the rows that expired under an earlier retention.
    private(set) var restored: [TableName: [String: Int64]] = [:]

    /// The records of the targets whose next copy omits the expired rows.
    static func records(in ledger: SourceLedger) async throws -> [TableRecord] {
        let interrupted = ledger.records.filter { $0.interruption != nil && $0.isBorrowed == nil }
        guard !interrupted.isEmpty else { return [] }
        let definitions = try await ledger.cluster.definitions()
        return interrupted.filter {
            let usage = definitions.usage(of: $0.name.stored)
            return usage.hasExpiry && usage.isArchived
        }
    }

    init(
        _ records: [TableRecord], of plan: TablePlan, targets: [UInt32: TargetTable],
        ledger: SourceLedger
    ) async throws {
        self.ledger = ledger
        cluster = ledger.cluster.outsideTransaction
        for record in records {
            rowCounts[record.name] = try await rowCount(of: record.name)
            let usage = try await cluster.usage(of: record.name.stored)
            guard let target = targets[record.oid], let stop = record.interruption,
                let table = plan.tables.first(where: { $0.oid == record.oid }),
                let cutoff = chooseCutoff(
                    of: target, usage, horizons: record.unrestored(usage.horizonMicroseconds))
            else { continue }
            var filter = ExpiredRowFilter(
                target, of: table, cutoff: cutoff,
                currentCutoff: RetentionCutoff(
                    of: target, microseconds: usage.expiryCutoffMicroseconds), after: stop,
                streamingFrom: ledger.checkpoint.lsn
            )
            let columns = filter.storedColumns.map(\.identifier).joined(separator: ", ")
            try await cluster.scan(
                "SELECT \(columns) FROM \(record.name.sql) WHERE \(cutoff.condition)"
            ) {
                filter.keep(stored: $0)
            }
            filters[record.oid] = filter
        }
        for record in records
        where filters[record.oid]?.knowsTimes == false || restored[record.name] != nil {
            guard let target = targets[record.oid] else { continue }
            var balance = CopyBalance(target)
            try await cluster.scan("SELECT \(balance.selection) FROM \(record.name.sql)") {
                balance.add(stored: $0)
            }
            balances[record.oid] = balance
        }
    }

    /// The rows that expired under an earlier retention stay absent, unless the operator has specified `--recopy`.
    private func chooseCutoff(
        of target: TargetTable, _ usage: TargetUsage, horizons: [String: Int64]
    ) -> RetentionCutoff? {
        let current = RetentionCutoff(of: target, microseconds: usage.expiryCutoffMicroseconds)
        guard let horizon = horizons.values.max() else { return current }
        // A column that no longer exists may have been renamed.
        let columns = horizons.keys.filter { target.position(of: $0) != nil }
        let column = current?.column ?? columns.first
        let isSameColumn = columns.allSatisfy { $0 == column }
        if isSameColumn, horizon <= usage.expiryCutoffMicroseconds ?? .min {
            return current
        }
        guard isSameColumn, ledger.checkpoint.lsn != nil,
            let earlier = RetentionCutoff(
                of: target, column: column, microseconds: horizon)
        else {
            restored[target.name] = usage.horizonMicroseconds
            return current
        }
        return earlier
    }

    /// Spares the filters a doubt about partitions that were attached before their first row, as pg_partman does.
    func skipEmptyAttachments(in snapshot: Snapshot) async throws {
        for (oid, filter) in filters where !filter.attachments.isEmpty {
            if try await snapshot.areEmpty(filter.attachments) { filters[oid]?.attachments = [] }
        }
    }

    /// Reads the stream's inserts that a snapshot includes, without advancing the slot.
    ///
    /// - Parameter check: is called regularly, and can abandon the copy.
    func readInserts(
        before snapshot: Snapshot, through link: UpstreamLink, check: () async throws -> Void
    ) async throws {
        guard !filters.isEmpty, let start = ledger.checkpoint.lsn, start < snapshot.position else {
            return
        }
        var selection = ChangeStream.Selection(end: snapshot.position)
        selection.observer = {
            [self, oids = Array(filters.keys), visible = snapshot.visible] message, transaction in
            switch message {
            case .insert, .update: guard visible.contains(transaction) else { return }
            default: break
            }
            for oid in oids { filters[oid]?.note(message) }
        }
        var stream = try await link.stream(from: start, selection) { _, _, _ in }
        while stream.position < snapshot.position {
            try await check()
            try await stream.confirm(start)
            _ = try await stream.advance()
        }
        for oid in Array(filters.keys) { try await omitExpiredUpdates(of: oid) }
    }

    private func omitExpiredUpdates(of oid: UInt32) async throws {
        guard filters[oid]?.endStream() == true, var filter = filters.removeValue(forKey: oid)
        else { return }
        let columns = filter.storedColumns.map(\.identifier).joined(separator: ", ")
        try await cluster.scan("SELECT \(columns) FROM \(filter.target.name.sql)") {
            filter.find(stored: $0)
        }
        filter.omitExpiredUpdates()
        filters[oid] = filter
    }

    func filter(_ rows: ArrowRecordBatch, of oid: UInt32) throws -> ArrowRecordBatch {
        let kept: ArrowRecordBatch = try filters[oid]?.filter(rows) ?? rows
        balances[oid]?.add(copied: kept)
        return kept
    }

    /// Throws if rows have expired despite the pause, because the copy would restore them.
    func checkNoExpiry() async throws {
        for (name, count) in rowCounts where try await rowCount(of: name) < count {
            let message =
                "rows of table \(name.sql) expired during its copy, which starts over; if this recurs, check that no other program uses the position \(name.stored.identifier)"
            ledger.progress.log(message)
            ledger.progress.update { $0.error = message }
            throw OutdatedPlan()
        }
    }

    /// Precedes the commit of the copies, so that a crash can't lose the reports.
    func noteCaveats() {
        for record in ledger.records
        where restored[record.name] != nil && balances[record.oid]?.isEven != true {
            ledger.note(.restored, of: record.name)
        }
        for (oid, filter) in filters {
            if filter.omittedCount > 0, filter.cutoff != filter.currentCutoff {
                ledger.note(.withheld, of: filter.target.name)
            }
            if filter.hasPresumedNewRows { ledger.note(.presumedNew, of: filter.target.name) }
            if !filter.knowsTimes, balances[oid]?.isEven != true {
                ledger.note(.retimed, of: filter.target.name)
            }
            if filter.hasExpiredUpdates { ledger.note(.updated, of: filter.target.name) }
            if filter.omittedCount > 0, !filter.isExact {
                ledger.note(.omitted, of: filter.target.name)
            }
        }
    }

    func report() {
        for filter in filters.values where filter.omittedCount > 0 {
            var message =
                "the copy of table \(filter.target.name.sql) omitted \(filter.omittedCount) rows beyond its retention, so that its sinks don't repeat them"
            if !filter.isExact {
                message +=
                    "; the sinks lack any of them that were inserted with an old time while the table was not followed, or that arrived with a partition, and so do rollups"
            }
            ledger.progress.log(message)
        }
    }

    private func rowCount(of name: TableName) async throws -> Int64 {
        try await cluster.integer("SELECT count(*) FROM \(name.sql)")
    }
}
