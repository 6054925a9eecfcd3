import MarbleArrow
import MarbleRaft
import MarbleReplication
import MarbleStore
import NIOCore

/// Captures, replaces and hashes everything that the log determines.
struct ReplicatedState: Sendable {
    let configuration: DatabaseConfiguration
    let catalog: SharedCatalog
    let storage: TableStorage
    let rows: RowStateMachine
    let sequencer: WriteSequencer
    let changeFeed: ChangeFeed
    let progress: ApplyProgress

    /// The state for a backup or another node. Only while no entries are being applied by another thread.
    func current(at index: RaftIndex) -> DatabaseCapture {
        let (sessions, refusedStreams) = sequencer.state
        let catalog: Catalog = catalog.current
        return DatabaseCapture(
            index: index,
            tables: catalog.sortedByID.map {
                .init(table: $0, rows: $0.store.capture(), changes: $0.store.changes)
            },
            sessions: sessions, storesSessionTargets: sessions.count > 0 && sequencer.storesTargets,
            refusedStreams: refusedStreams, stagedBatch: rows.staged,
            scanLimit: configuration.scanLimit(columnCount: 0), files: storage.files,
            keepsFiles: false, patience: .untilFailure,
            layout: storage.distribution.layout, memtableScale: storage.memtableScale,
            journals: catalog.journals,
            objects: catalog.objects, positions: catalog.positions, holds: catalog.holds,
            horizons: sequencer.storesTargets ? catalog.horizons : ExpiryHorizons(),
            watermarks: catalog.watermarks)
    }

    /// The state for one of this node's own snapshots.
    func capture() throws -> DatabaseCapture {
        if let unknown = progress.unknownEntry { throw unknown }
        if let failure = storage.failure { throw failure }
        progress.betweenEntries { storage.placeFiles() }
        var state: DatabaseCapture = current(at: progress.lastApplied)
        try state.checkIntact()
        try storage.failedTables.assumedEntries.save()
        if !storage.namesFiles { state.files = nil }
        (state.keepsFiles, state.patience) = (true, .unlimited)
        state.author = storage.distribution.current.nodeID
        state.effective = configuration.effectiveEntriesPath.map {
            (changeFeed.effectiveEntries, $0)
        }
        return state
    }

    func restore(
        from snapshot: any RaftSnapshotSource, index: RaftIndex, omitting files: Set<String> = []
    ) throws {
        var reader = SnapshotReader(
            configuration: configuration, storeConfiguration: storage.storeConfiguration,
            files: storage.files, nodeID: storage.distribution.current.nodeID)
        reader.skippedShards = storage.distribution.current.abandoned
        reader.omittedFiles = files
        try reader.read(snapshot, index: index)
        progress.betweenEntries { take(reader, index: index) }
    }

    private func take(_ reader: SnapshotReader, index: RaftIndex) {
        let inherited = inheritCopies(for: reader.catalog)
        catalog.withLock { $0.replace(with: reader.catalog, at: index) }
        storage.distribution.update { state in
            (state.layout, state.layoutIndex, state.abandoned) = (reader.layout, index, [])
            state.unsecured = inherited.isEmpty ? [] : .all(reader.layout?.shardCount ?? 0)
        }
        storage.distribution.noteCopies(in: reader.catalog)
        // Until the node knows which shards it is to fetch.
        if reader.layout != nil, reader.nodeID != 0, progress.lastApplied == 0 {
            storage.files?.keep(ofShards: storage.distribution.current.skipped)
        }
        sequencer.restore(sessions: reader.sessions, refusedStreams: reader.refusedStreams)
        rows.staged = reader.stagedBatch
        progress.advance(to: index)
        changeFeed.restart(
            at: index,
            effective: configuration.effectiveEntriesPath.flatMap {
                EffectiveEntries(loading: $0, through: reader.capturedIndex)
            })
        rows.journal.forgetSegments()
        storage.restart(memtableScale: reader.memtableScale)
        for table in inherited { storage.changeCopies(of: table) { _ in } }
        for (table, file) in reader.losses {
            storage.failedTables.fail(table, with: TableFailure(file: file.name))
        }
        StandInTables(self).install()
    }

    /// Another node's snapshot has none of this node's shards. Returns the tables that have kept earlier copies instead.
    private func inheritCopies(for restored: Catalog) -> [Table] {
        let earlier = catalog.current
        return restored.sortedByID.filter { table in
            guard table.isDistributed, let former = earlier.byID[table.id],
                former.isDistributed, former.failure == nil,
                (table.evolution?.writeIDs ?? [table.writeID]).contains(former.writeID),
                let copies = former.partitioned?.copies
            else { return false }
            table.partitioned?.changeCopies {
                $0.inherit(from: copies, lacking: progress.lastApplied + 1)
            }
            return true
        }
    }

    func hash() -> UInt64 {
        var hash = StableHash()
        for table in catalog.withLock({ $0.sortedByID }) {
            hash.combine(table.id)
            hash.combine(table.name)
            hash.combine(UInt64(table.primaryKey.count))
            for column in table.primaryKey { hash.combine(column) }
            table.schemaMessage.withUnsafeReadableBytes { bytes in
                hash.combine(UInt64(bytes.count))
                hash.combine(bytes)
            }
            if table.options.areDeclared {
                hash.combine(byte: table.options.declaresConstraints ? 2 : 1)
            }
            for former in table.formerColumns { hash.combine(former.writeID) }
            for id in table.evolution?.writeIDs ?? [] { hash.combine(id) }
            if let partitioning = table.partitioning {
                hash.combine(UInt64(partitioning.keyMask))
                for column in partitioning.rowHash?.columns ?? [] { hash.combine(UInt64(column)) }
                hash.combine(UInt64(partitioning.shardCount))
            }
            let capture = table.store.capture()
            hash.combine(capture.version)
            let rows: TableCapture = (try? capture.derivingDeferredRows()) ?? capture
            hash.combine(rows.contentHash(isKeyed: table.isKeyed))
        }
        for record in ChangeJournal.records(of: catalog.current.journals) + catalog.objects.records
            + catalog.positions.records + JournalTail.records(of: catalog.current.journals)
        {
            record.withUnsafeReadableBytes { hash.combine($0) }
        }
        for record in catalog.current.holds.records {
            record.withUnsafeReadableBytes { hash.combine($0) }
        }
        for (name, session) in sequencer.state.sessions.sortedByName {
            hash.combine(name)
            hash.combine(session.usedIndex)
            hash.combine(session.forgottenBelow)
            for remembered in session.outcomes {
                hash.combine(remembered.sequence)
                hash.combine(remembered.outcome.index)
                hash.combine(remembered.outcome.term)
                hash.combine(UInt64(remembered.outcome.rowCount))
                hash.combine(remembered.outcome.failure?.message ?? "")
            }
        }
        for (streamID, index) in sequencer.state.refusedStreams.sorted {
            hash.combine(streamID)
            hash.combine(index)
        }
        if let staged = rows.staged {
            hash.combine(staged.streamID)
            hash.combine(staged.term)
            for part in staged.parts { hash.combine(UInt64(part.rowCount)) }
        }
        if storage.memtableScale != .one { hash.combine(UInt64(storage.memtableScale.numerator)) }
        return hash.value
    }
}
