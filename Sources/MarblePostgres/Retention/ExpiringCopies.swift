internal import MarbleArrow
internal import MarbleIngest

/// Feeds the filters of the repeated copies whose targets have both retention and a sink. Their expiry must be paused meanwhile.
final class ExpiringCopies {
    private let ledger: SourceLedger
    private let cluster: IngestTarget
    /// By the OID of the copied table.
    private var filters: [UInt32: ExpiredRowFilter] = [:]
    /// How many rows each target had before its filter read it.
    private var rowCounts: [TableName: Int64] = [:]

    /// The records of the targets whose next copy omits the expired rows.
    static func records(in ledger: SourceLedger) async throws -> [TableRecord] {
        let interrupted = ledger.records.filter { $0.interruption != nil && $0.isBorrowed == nil }
        guard !interrupted.isEmpty else { return [] }
        let definitions = try await ledger.cluster.definitions()
        return interrupted.filter {
            let usage = definitions.usage(of: $0.name.stored)
            return usage.expiryCutoffMicroseconds != nil && !usage.holds.isEmpty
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
                let cutoff = RetentionCutoff(
                    of: target, microseconds: usage.expiryCutoffMicroseconds)
            else { continue }
            var filter = ExpiredRowFilter(
                target, of: table, cutoff: cutoff, after: stop, streamingFrom: ledger.checkpoint.lsn
            )
            let columns = filter.storedColumns.map(\.identifier).joined(separator: ", ")
            try await cluster.scan(
                "SELECT \(columns) FROM \(record.name.sql) WHERE \(cutoff.condition)"
            ) {
                filter.keep(stored: $0)
            }
            filters[record.oid] = filter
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
    }

    func filter(_ rows: ArrowRecordBatch, of oid: UInt32) throws -> ArrowRecordBatch {
        try filters[oid]?.filter(rows) ?? rows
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

    func report() {
        for filter in filters.values where filter.omittedCount > 0 {
            var message =
                "the copy of table \(filter.target.name.sql) omitted \(filter.omittedCount) rows beyond its retention, so that its sinks don't repeat them"
            if !filter.isExact {
                message +=
                    "; the sinks lack any of them that were inserted with an old time while the table was not followed"
                ledger.progress.update { $0.error = message }
            }
            ledger.progress.log(message)
        }
    }

    private func rowCount(of name: TableName) async throws -> Int64 {
        try await cluster.integer("SELECT count(*) FROM \(name.sql)")
    }
}
