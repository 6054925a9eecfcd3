internal import MarbleArrow
internal import MarbleConnector

/// A followed table must be copied whole after all.
struct FullCopyNeeded: Error {
    var oid: UInt32
    var cause: String
}

/// Replaces the rows of changed partitions by those of a snapshot, while the rest of their tables keeps following the stream.
///
/// The stream doesn't name a change's partition. The transactions that the snapshot has are therefore applied first, then the
/// partitions are replaced, and the other transactions follow as after any copy.
struct PartitionCopy {
    let link: UpstreamLink
    let ledger: SourceLedger
    let writer: BatchWriter
    let tables: [(entry: TablePlan.Entry, change: PartitionChange, target: TargetTable)]

    /// Locks the tables upstream, and throws unless their partitions can be replaced.
    func prepare(in snapshot: Snapshot) async throws {
        for (entry, change, target) in tables {
            let table = entry.table
            do { try await snapshot.lock(table) } catch let error as PostgresError
                where error.isLockTimeout || !error.isTransient
            {
                if error.isLockTimeout, try await TableLock.blocksReads(of: table, on: link.control)
                {
                    throw OutdatedPlan()
                }
                throw FullCopyNeeded(oid: table.oid, cause: "it can't be read yet")
            }
            let hasUsualTypes = change.columns.allSatisfy { name in
                guard let column = table.columns.first(where: { $0.name == name }),
                    let position = target.position(of: name)
                else { return false }
                return target.types[position] == table.type(of: column)
            }
            guard hasUsualTypes else {
                throw FullCopyNeeded(
                    oid: table.oid,
                    cause: "the target lacks its partition column, or has another type for it")
            }
            // Only a full copy omits the rows that have expired.
            let usage = try await ledger.cluster.outsideTransaction.usage(of: target.name.stored)
            guard usage.hasExpiry, usage.isArchived else { continue }
            guard change.removed.isEmpty, try await snapshot.areEmpty(change.added.map(\.oid))
            else {
                throw FullCopyNeeded(
                    oid: table.oid, cause: "its target has retention and an appending sink")
            }
        }
    }

    /// - Parameter check: is called regularly, and can abandon the copy.
    func run(from snapshot: Snapshot, check: () async throws -> Void) async throws {
        guard !tables.isEmpty else { return }
        if let start = ledger.checkpoint.lsn, start < snapshot.position {
            var selection = ChangeStream.Selection(only: snapshot.visible, end: snapshot.position)
            for (entry, _, target) in tables {
                selection.tables[entry.table.oid] = TableChanges(
                    entry.table, in: target, since: entry.record?.shape)
            }
            var stream = try await link.stream(from: start, selection, sink: writer.write)
            while stream.position < snapshot.position {
                try await check()
                try await stream.confirm(start)
                _ = try await stream.advance()
            }
        }
        for (entry, change, target) in tables {
            var rowCount = 0
            do {
                try await writer.commit.run(
                    "DELETE FROM \(target.name.sql) WHERE \(change.condition)",
                    on: target.name.stored)
                try await snapshot.read(entry.table, where: change.condition, as: target) { rows in
                    try await check()
                    try await writer.commit.load(rows, into: target.name.stored)
                    rowCount += rows.rowCount
                }
                try await writer.commit.flush()
            } catch let error
                where !(error is OutdatedPlan || Task.isCancelled)
                && !ConnectorError(upstream: error).isTransient
            {
                throw FullCopyNeeded(
                    oid: entry.table.oid, cause: "\(ConnectorError(upstream: error))")
            }
            ledger.progress.update { $0.rows += UInt64(rowCount) }
            ledger.progress.log(
                "following the changed partitions of \(entry.table.sql): \(rowCount) rows")
        }
    }
}
