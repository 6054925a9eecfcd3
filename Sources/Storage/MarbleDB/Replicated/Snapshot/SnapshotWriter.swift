import MarbleArrow
import MarbleRaft
import MarbleReplication
import MarbleStore
import NIOCore

/// A database's state as of one entry; shares its memory with the database.
struct DatabaseCapture: RaftSnapshotCapture {
    struct CapturedTable: Sendable {
        var table: Table
        var rows: TableCapture
        var changes: UnsealedChanges

        /// The table's shards, or the table itself if it isn't partitioned. A distributed table's shards have sections instead.
        var stores: [(rows: TableCapture, changes: UnsealedChanges)] {
            guard rows.shards?.ledger == nil else { return [] }
            return rows.shards.map { Array(zip($0.captures, $0.changes)) } ?? [(rows, changes)]
        }
    }

    var index: RaftIndex
    var tables: [CapturedTable]
    var sessions: SessionTable
    var storesSessionTargets: Bool = false
    var refusedStreams: RefusedStreams
    var stagedBatch: StagedBatch?
    var scanLimit: ScanBatchLimit
    /// nil if the snapshot is to hold all rows.
    var files: DatabaseFiles?
    /// Whether it becomes one of this node's snapshots, which keep the files that they name.
    var keepsFiles = true
    /// How long it waits for files that are being written.
    var patience = FilePatience.unlimited

    /// Nil unless the database is distributed.
    var layout: ShardLayout?
    var memtableScale: MemtableScale = .one
    /// The node whose shards the snapshot has; 0 if it has all, for any node.
    var author: RaftNodeID = 0
    var journals: [String: ChangeJournal] = [:]
    var objects = CatalogObjects()
    var positions: NamedPositions = NamedPositions()
    var holds: HoldRegistry = HoldRegistry()
    var horizons: ExpiryHorizons = ExpiryHorizons()
    var watermarks: [String: Watermark] = [:]
    /// What is saved beside the snapshot, and where.
    var effective: (entries: EffectiveEntries, path: String)?

    /// The shards that some table lacks.
    var missingShards: ShardSet { tables.reduce([]) { $0.union($1.rows.missingShards) } }

    /// The files that rows are read from, and those that unfinished merges read.
    var outline: StateOutline {
        func files(_ rows: TableCapture) -> [RaftStateFile] {
            rows.neededFiles.map { RaftStateFile(name: $0.name, byteCount: UInt64($0.byteCount)) }
        }
        var outline = StateOutline()
        outline.index = index
        outline.commonFiles = tables.flatMap(\.stores).flatMap { files($0.rows) }
        outline.shardFiles = (0..<(layout?.shardCount ?? 0)).map { shard in
            tables.compactMap { $0.rows.shards?.captures.dropFirst(shard).first }.flatMap(files)
        }
        outline.held = ShardSet.all(outline.shardCount).subtracting(missingShards)
        return outline
    }

    func write(to sink: (ByteBuffer) throws -> Void) throws { try write(to: sink) { _ in false } }

    /// - Parameter isSupplied: returns whether the caller inserts another node's sections of a missing shard at this point.
    func write(to sink: (ByteBuffer) throws -> Void, isSupplied: (Int) throws -> Bool) throws {
        let increment =
            layout != nil
            ? SnapshotFormat.layoutIncrement
            : tables.contains { $0.table.partitioned != nil }
                ? SnapshotFormat.partitionsIncrement : 0
        let streamIncrement: UInt32 =
            tables.contains { $0.table.usesStreamFeatures || $0.rows.hasEncodedFiles }
                || stagedBatch?.operation == .merge
            ? SnapshotFormat.streamIncrement : 0
        let objectsIncrement: UInt32 =
            !objects.isEmpty || tables.contains(where: \.table.usesSQLObjects)
                || stagedBatch?.layout.initialColumns.isEmpty == false
            ? SnapshotFormat.objectsIncrement : 0
        let positionsIncrement: UInt32 =
            !positions.isEmpty || tables.contains(where: \.table.options.declaresVersions)
            ? SnapshotFormat.positionsIncrement : 0
        let scaleIncrement: UInt32 = memtableScale == .one ? 0 : SnapshotFormat.scaleIncrement
        let importsIncrement: UInt32 =
            sessions.imports.isEmpty ? 0 : SnapshotFormat.importsIncrement
        let tails: [ByteBuffer] = JournalTail.records(of: journals)
        let hasHoldKinds = holds.sorted.contains {
            $0.appends != nil || $0.loss == .overtaken || $0.hasExpiryState
        }
        let increments: [UInt32] = [
            increment, streamIncrement, objectsIncrement, positionsIncrement, scaleIncrement,
            importsIncrement, tails.isEmpty ? 0 : SnapshotFormat.tailsIncrement,
            holds.count == 0 ? 0 : SnapshotFormat.holdsIncrement,
            storesSessionTargets ? SnapshotFormat.targetsIncrement : 0,
            hasHoldKinds || !horizons.byTable.isEmpty ? SnapshotFormat.holdKindsIncrement : 0,
            tables.contains { $0.table.partitioning?.rowHash != nil }
                ? SnapshotFormat.rowHashIncrement : 0,
            tables.contains(where: \.table.options.declaresWatermark)
                ? SnapshotFormat.watermarkIncrement : 0,
        ]
        let baseVersion: UInt32 =
            files == nil ? SnapshotFormat.version : SnapshotFormat.filesVersion
        var header = ByteBuffer()
        header.writeMultipleIntegers(
            SnapshotFormat.magic, increments.reduce(baseVersion, +),
            UInt32(tables.count), index, UInt64(sessions.count), endianness: .little)
        try Self.write(.header, header, to: sink)
        if let layout {
            var record = ByteBuffer()
            record.writeMultipleIntegers(
                UInt64(layout.shardCount), UInt64(layout.splitCount), author, endianness: .little)
            if memtableScale != .one {
                record.writeInteger(UInt64(memtableScale.numerator), endianness: .little)
            }
            try Self.write(.layout, record, to: sink)
        }
        var rowCount = 0
        var named: [TableFile] = []
        for table in tables {
            let stores = table.stores
            let inline = try stores.map { try inlineRows(of: $0.rows) }
            try write(table, inlineRowCounts: inline.map(\.rowCount), to: sink)
            for (store, rows) in zip(stores, inline) {
                named += try write(store, inline: rows, of: table.table, to: sink)
                rowCount += rows.rowCount
            }
        }
        if let layout {
            let missing = missingShards
            for shard in 0..<layout.shardCount {
                if missing[shard], try isSupplied(shard) { continue }
                named += try writeSections(of: shard, to: sink)
            }
            try Self.write(.shardsEnd, ByteBuffer(), to: sink)
        }
        try files?.directory.lookups.confirm()
        // Before the snapshot counts: from then on its files are needed.
        if keepsFiles { files?.name(named, snapshot: index) }
        if let effective { effective.entries.save(to: effective.path, through: index) }
        try writeSessions(to: sink)
        if storesSessionTargets {
            try Self.write(.sessionTargets, sessions.targetsRecord, to: sink)
        }
        try sessions.imports.forEachRecord { try Self.write(.imports, $0, to: sink) }
        for record in ChangeJournal.records(of: journals) {
            try Self.write(.journal, record, to: sink)
        }
        for record in tails { try Self.write(.journalTail, record, to: sink) }
        for record in holds.records { try Self.write(.hold, record, to: sink) }
        for record in horizons.records { try Self.write(.horizon, record, to: sink) }
        for record in Watermark.records(of: watermarks) {
            try Self.write(.watermark, record, to: sink)
        }
        for record in objects.records { try Self.write(.object, record, to: sink) }
        for record in positions.records { try Self.write(.position, record, to: sink) }
        try writeStreams(to: sink)
        // A complete snapshot replaces the log, from which a restart could derive damaged rows again.
        BufferHeap.shared.verifyOverflow()
        try Self.write(.end, ByteBuffer(integer: UInt64(rowCount), endianness: .little), to: sink)
    }

    private func inlineRows(of rows: TableCapture) throws -> TableCapture {
        files == nil ? try rows.derivingDeferredRows() : rows.unsealed
    }

    /// Writes the runs and rows of an ordinary table or of one shard, and returns the files that it has named.
    private func write(
        _ store: (rows: TableCapture, changes: UnsealedChanges), inline rows: TableCapture,
        of table: Table, to sink: (ByteBuffer) throws -> Void
    ) throws -> [TableFile] {
        var named: [TableFile] = []
        if let files {
            if !files.hasThreads { try files.jobs.runAwaited() }
            let runs = try store.rows.storedRuns(patience)
            var record = ByteBuffer()
            record.write(store.changes)
            for run in runs { record.write(run) }
            try Self.write(.runs, record, to: sink)
            named = runs.flatMap(\.parts).flatMap(\.files)
        }
        var scan = try StoreScan(
            rows, schema: table.schema, columns: nil, order: .stored, offset: 0, rowCountMax: nil,
            limit: scanLimit)
        while let batch = try scan.next() { try write(batch, to: sink) }
        return named
    }

    /// Writes a section for each distributed table that has a shard, and returns the files that they name.
    func writeSections(of shard: Int, to sink: (ByteBuffer) throws -> Void) throws -> [TableFile] {
        var named: [TableFile] = []
        for table in tables {
            guard let shards = table.rows.shards, let ledger = shards.ledger, shards.held[shard]
            else { continue }
            let rows = try inlineRows(of: shards.captures[shard])
            var record = ByteBuffer()
            record.writeMultipleIntegers(
                UInt32(shard), UInt32(shards.held.count), table.table.writeID, ledger.stepCount,
                UInt64(rows.rowCount), endianness: .little)
            record.writeText(table.table.name)
            try Self.write(.shard, record, to: sink)
            named += try write(
                (shards.captures[shard], shards.changes[shard]), inline: rows, of: table.table,
                to: sink)
        }
        return named
    }

    /// Writes a table's definition.
    ///
    /// - Parameter inlineRowCounts: for each of its stores, how many rows the snapshot itself has.
    private func write(
        _ captured: CapturedTable, inlineRowCounts: [Int], to sink: (ByteBuffer) throws -> Void
    ) throws {
        let table = captured.table
        if table.options.areDeclared { try Self.write(.options, ByteBuffer(), to: sink) }
        if table.options.declaresConstraints {
            try Self.write(.constraints, ByteBuffer(), to: sink)
        }
        if table.options.declaresVersions { try Self.write(.versions, ByteBuffer(), to: sink) }
        if table.options.declaresWatermark {
            try Self.write(.watermarkOptions, ByteBuffer(), to: sink)
        }
        if let evolution = table.evolution {
            try Self.write(.columnHistory, ColumnHistoryRecord.encode(evolution), to: sink)
        }
        if let partitioning = captured.rows.shards?.partitioning {
            var record = ByteBuffer(integer: partitioning.keyMask, endianness: .little)
            record.writeInteger(UInt16(partitioning.shardCount), endianness: .little)
            for count in inlineRowCounts { record.writeInteger(UInt64(count), endianness: .little) }
            if let ledger = captured.rows.shards?.ledger {
                record.writeMultipleIntegers(
                    ledger.stepCount, UInt64(ledger.changes.rowCount),
                    UInt64(ledger.changes.byteCount), endianness: .little)
            }
            try Self.write(.partitioning, record, to: sink)
            if let hash = partitioning.rowHash {
                try Self.write(.rowHash, RowHashRecord.encode(hash), to: sink)
            }
        }
        var record = ByteBuffer()
        record.writeMultipleIntegers(
            table.id, captured.rows.version, UInt64(inlineRowCounts.reduce(0, +)),
            endianness: .little)
        record.writeText(table.name)
        record.writeInteger(UInt16(table.primaryKey.count), endianness: .little)
        for column in table.primaryKey { record.writeText(column) }
        record.writeInteger(UInt32(table.schemaMessage.readableBytes), endianness: .little)
        record.writeImmutableBuffer(table.schemaMessage)
        write(table.formerColumns, of: table, into: &record)
        try Self.write(.table, record, to: sink)
    }

    /// What streams have left unfinished: usually nothing, and then there is no record of it.
    private func writeStreams(to sink: (ByteBuffer) throws -> Void) throws {
        let refused = refusedStreams.sorted
        if !refused.isEmpty {
            var record = ByteBuffer()
            record.writeInteger(refusedStreams.term, endianness: .little)
            for (streamID, index) in refused {
                record.writeMultipleIntegers(streamID, index, endianness: .little)
            }
            try Self.write(.refusedStreams, record, to: sink)
        }
        guard let staged = stagedBatch else { return }
        var record = ByteBuffer()
        record.writeMultipleIntegers(
            staged.streamID, staged.term, staged.writeID, staged.operation.rawValue,
            staged.layout.rawValue, UInt16(0), UInt32(staged.parts.count), endianness: .little)
        for word in staged.layout.columnWords { record.writeInteger(word, endianness: .little) }
        try Self.write(.stagedBatch, record, to: sink)
        for part in staged.parts { try write(part, to: sink) }
    }

    /// Nothing where the table has the columns that it was created with.
    private func write(
        _ formerColumns: [FormerColumns], of table: Table, into record: inout ByteBuffer
    ) {
        if formerColumns.isEmpty { return }
        record.writeInteger(table.evolution?.firstID ?? table.writeID, endianness: .little)
        for former in formerColumns {
            let schema = ArrowIPC.encodeSchema(ArrowSchema(former.fields))
            record.writeMultipleIntegers(
                former.writeID, UInt32(schema.count), endianness: .little)
            record.writeBytes(schema)
        }
    }

    private func write(
        _ batch: ArrowRecordBatch, to sink: (ByteBuffer) throws -> Void
    ) throws {
        let encoded = ArrowIPC.encodeRecordBatch(batch)
        var record = ByteBufferAllocator().buffer(
            capacity: encoded.header.count + encoded.bodyByteCount + 32)
        record.writeMultipleIntegers(
            UInt32(batch.rowCount), UInt32(encoded.header.count), endianness: .little)
        record.writeBytes(encoded.header)
        record.writeRepeatingByte(0, count: CommandFormat.padding(after: encoded.header.count))
        for segment in encoded.segments {
            segment.withUnsafeBytes { _ = record.writeBytes($0) }
        }
        try Self.write(.rows, record, to: sink)
    }

    private func writeSessions(to sink: (ByteBuffer) throws -> Void) throws {
        var record = ByteBuffer()
        for (name, session) in sessions.sortedByName {
            record.writeText(name)
            record.writeMultipleIntegers(
                session.usedIndex, session.forgottenBelow, UInt32(session.outcomes.count),
                endianness: .little)
            for remembered in session.outcomes {
                record.writeInteger(remembered.sequence, endianness: .little)
                remembered.outcome.write(to: &record)
            }
            if record.readableBytes >= SnapshotFormat.sessionsByteCount {
                try Self.write(.sessions, record, to: sink)
                record.clear()
            }
        }
        if record.readableBytes > 0 { try Self.write(.sessions, record, to: sink) }
    }

    /// Cuts a record into chunks.
    private static func write(
        _ kind: SnapshotFormat.Record, _ record: ByteBuffer,
        to sink: (ByteBuffer) throws -> Void
    ) throws {
        var rest = record
        repeat {
            let room = SnapshotFormat.chunkByteCountMax - SnapshotFormat.chunkPrefixByteCount
            let part = rest.readSlice(length: min(room, rest.readableBytes)) ?? ByteBuffer()
            var chunk = ByteBufferAllocator().buffer(
                capacity: part.readableBytes + SnapshotFormat.chunkPrefixByteCount)
            chunk.writeMultipleIntegers(
                kind.rawValue, UInt8(rest.readableBytes > 0 ? 1 : 0), UInt16(0), UInt32(0),
                endianness: .little)
            chunk.writeImmutableBuffer(part)
            try sink(chunk)
        } while rest.readableBytes > 0
    }
}

extension ByteBuffer {
    /// A text of at most 65,535 bytes behind its byte count.
    mutating func writeText(_ text: String) {
        writeInteger(UInt16(text.utf8.count), endianness: .little)
        writeString(text)
    }

    fileprivate mutating func write(_ changes: UnsealedChanges) {
        writeMultipleIntegers(
            UInt64(changes.sealCount), UInt64(changes.rowCount), UInt64(changes.byteCount),
            changes.lastRunID, endianness: .little)
    }

    fileprivate mutating func write(_ run: StoredRun) {
        writeMultipleIntegers(
            run.id, UInt64(run.rowCount), UInt64(run.sealCount), UInt32(run.parts.count),
            endianness: .little)
        for part in run.parts {
            writeMultipleIntegers(
                part.runID, UInt32(part.files.count), UInt32(part.liveness.count),
                endianness: .little)
            for file in part.files {
                writeText(file.name)
                writeInteger(UInt64(file.byteCount), endianness: .little)
            }
            for liveness in part.liveness + (part.mergedLiveness ?? []) {
                writeInteger(UInt32(liveness.count), endianness: .little)
                writeBytes(liveness)
            }
        }
    }
}
