internal import MarbleArrow
internal import MarbleConnector

/// Brings all tables to the position of a new catalog in one commit: some by a copy, and the others by the stream.
struct CatchUp {
    let link: UpstreamLink
    let ledger: SourceLedger
    let monitor: WaitMonitor
    let plan: TablePlan
    /// The matching targets of the tables that take part, by OID.
    let targets: [UInt32: TargetTable]
    /// The tables that have left the publication, and still get their changes from before that.
    let leaving: [UInt32: TableChanges]
    let writer: BatchWriter
    /// From when on a copy gives way to a statement that waits for its locks; nil if it must finish.
    let yieldsAfter: ContinuousClock.Instant?

    private static let logInterval: Duration = .seconds(5)

    private var entries: [TablePlan.Entry] { plan.entries.filter { targets[$0.table.oid] != nil } }
    private var copies: [TablePlan.Entry] { entries.filter(\.needsCopy) }

    private var partitionCopy: PartitionCopy {
        PartitionCopy(
            link: link, ledger: ledger, writer: writer,
            tables: entries.compactMap { entry in
                guard let change = entry.partitionChange, let target = targets[entry.table.oid]
                else { return nil }
                return (entry, change, target)
            })
    }
    /// The tables that are read from the snapshot, in whole or in part.
    private var copiedOIDs: Set<UInt32> {
        Set(entries.filter { $0.needsCopy || $0.partitionChange != nil }.map(\.table.oid))
    }

    /// - Parameter note: receives what the stream reads.
    func run(note: (ChangeStream.Tally) -> Void) async throws {
        let copied = Set(copies.map(\.name))
        let records = try await ExpiringCopies.records(in: ledger).filter {
            copied.contains($0.name)
        }
        try await ExpiryPause(of: records.map(\.name.stored), in: ledger.cluster).during {
            let expiring = try await ExpiringCopies(
                records, of: plan, targets: targets, ledger: ledger)
            try await run(expiring, note: note)
            expiring.report()
        }
    }

    private func run(_ expiring: ExpiringCopies, note: (ChangeStream.Tally) -> Void) async throws {
        let began = ContinuousClock.now
        let (position, visible, migrations) = try await copy(expiring)
        if let start = ledger.checkpoint.lsn, start < position {
            var selection = ChangeStream.Selection(
                tables: leaving, copied: (copiedOIDs, visible), end: position)
            for entry in entries {
                selection.tables[entry.table.oid] = targets[entry.table.oid].map {
                    TableChanges(entry.table, in: $0, since: entry.record?.shape)
                }
            }
            var stream = try await link.stream(from: start, selection, sink: writer.write)
            while stream.position < position {
                try await stream.confirm(start)
                let tally = try await stream.advance()
                note(tally)
                try await check(committed: migrations.filter { $0.belongs(to: tally.transactions) })
            }
        }
        let shapes = Dictionary(entries.map { ($0.name, TableShape($0.table)) }) { first, _ in first
        }
        try await expiring.checkNoExpiry()
        expiring.noteCaveats()
        try await ledger.finish(
            writer.commit, at: max(position, ledger.checkpoint.lsn ?? position), age: .now - began,
            records: ledger.records.map {
                var record = $0.unfollowed
                record.shape = shapes[record.name]
                if record.isFollowed, let horizons = expiring.restored[record.name] {
                    record.restoredHorizons = horizons
                }
                return record
            })
    }

    /// These migrations have committed before the position, but the catalog may not have shown them.
    private func check(committed locks: [TableLock]) async throws {
        let affected = entries.filter { entry in
            locks.contains { entry.table.tree.contains($0.relation) }
        }
        guard !affected.isEmpty else { return }
        if try await TableLock.awaitMigrations(
            among: locks.compactMap(\.transaction), on: link.control)
        {
            throw OutdatedPlan()
        }
        // The snapshot's locks have protected the columns of the copied tables.
        if let entry = affected.first(where: { !copiedOIDs.contains($0.table.oid) }) {
            throw ChangeStream.Mismatch(oid: entry.table.oid)
        }
    }

    /// Chooses the position, and adds the copies to the commit. Its locks upstream end when it returns.
    private func copy(_ expiring: ExpiringCopies) async throws -> (
        LSN, Visibility, migrations: [TableLock]
    ) {
        let isFirst = ledger.checkpoint.lsn == nil
        guard isFirst || !copiedOIDs.isEmpty else {
            return try await (link.endOfLog(), .all, validate())
        }
        ledger.progress.update { $0.state = .copying }
        ledger.progress.isEstablished = true
        if isFirst { try await link.slot.drop() }
        let snapshot =
            try await isFirst || link.isStandby ? slotSnapshot() : Snapshot(through: link)
        defer { withExtendedLifetime(snapshot) {} }
        try await link.slot.mark(snapshot.connection)
        for entry in copies {
            do { try await snapshot.lock(entry.table) } catch let error as PostgresError {
                _ = try await validate()
                // The queue finds the holder of a lock on the table itself, but not on one of its indexes.
                if error.isLockTimeout,
                    try await TableLock.blocksReads(of: entry.table, on: link.control)
                {
                    throw OutdatedPlan()
                }
                guard !error.isTransient || error.isLockTimeout && !isFirst else { throw error }
                throw TableFailure(
                    entry: entry,
                    message:
                        "\(entry.table.sql) can't be read, and is copied once it can: \(error)",
                    cost: .milliseconds(250))
            }
        }
        do { try await partitionCopy.prepare(in: snapshot) } catch let error as FullCopyNeeded {
            _ = try await validate()
            throw error
        }
        let migrations = try await validate()
        try await partitionCopy.run(from: snapshot) { try await giveWay(snapshot) }
        try await expiring.skipEmptyAttachments(in: snapshot)
        try await expiring.readInserts(before: snapshot, through: link) {
            try await giveWay(snapshot)
        }
        for entry in copies {
            guard let target = targets[entry.table.oid] else { continue }
            try await TableFailure.attributing(to: entry) {
                try await copy(entry.table, from: snapshot, to: target, expiring)
            }
        }
        if isFirst, let slot = snapshot.slot { try await link.slot.create(copying: slot) }
        return (snapshot.position, snapshot.visible, migrations)
    }

    /// PostgreSQL queues all of the application's queries of a table behind a migration that waits for it.
    private func giveWay(_ snapshot: Snapshot) async throws {
        guard let yieldsAfter, .now >= yieldsAfter,
            try await TableLock.isAnyBlocked(by: snapshot.connection.process, on: link.control)
        else { return }
        ledger.progress.log(
            "the copy blocks a statement in PostgreSQL, so it starts over after that statement")
        throw OutdatedPlan(hasYielded: true)
    }

    private func slotSnapshot() async throws -> Snapshot {
        ledger.progress.log(
            "taking a snapshot, which waits for the transactions that are open in PostgreSQL")
        let connection = try await link.replicationConnection()
        monitor.watch(snapshot: connection)
        return try await Snapshot(creatingSlotOn: connection)
    }

    /// The plan holds at the position if the catalog is the same before and after it. Returns the unfinished migrations.
    private func validate() async throws -> [TableLock] {
        let migrations = try await TableLock.migrations(on: link.control)
        guard
            try await plan.holds(for: link.catalog.tables(), copying: copiedOIDs)
        else { throw OutdatedPlan() }
        return migrations
    }

    private func copy(
        _ table: PublishedTable, from snapshot: Snapshot, to target: TargetTable,
        _ expiring: ExpiringCopies
    )
        async throws
    {
        let (estimate, progress) = (
            try await snapshot.estimatedRowCount(of: table), ledger.progress
        )
        var (rowCount, logged) = (0, ContinuousClock.now)
        writer.commit.truncate(target.name.stored)
        try await snapshot.read(table, as: target) { rows in
            try await giveWay(snapshot)
            try await writer.commit.load(
                expiring.filter(rows, of: table.oid), into: target.name.stored)
            rowCount += rows.rowCount
            progress.update { $0.rows += UInt64(rows.rowCount) }
            guard .now - logged >= Self.logInterval else { return }
            progress.log(
                "copying \(table.sql): \(rowCount)\(estimate > rowCount ? " of about \(estimate)" : "") rows"
            )
            logged = .now
        }
        // An error of these rows must not appear during the next table's copy.
        if writer.isolatesTables || ledger.cluster.transaction != nil || copies.count > 1 {
            try await writer.commit.flush()
        }
        progress.log("copying \(table.sql): \(rowCount) rows")
    }
}
