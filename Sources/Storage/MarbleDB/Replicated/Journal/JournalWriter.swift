import MarbleArrow
import MarbleRaft
import MarbleStore
import Synchronization

/// Appends a table's changes to its journal, in the step that applies them.
final class JournalWriter: Sendable {
    /// A change whose previous values have been read, and which is yet to take effect.
    struct Pending {
        fileprivate let table: Table
        fileprivate let encoder: JournalEncoder
        fileprivate let operation: TableChange.Operation
        fileprivate var parts: [(shard: Int, rows: ReplacedRows)] = []
        /// The shards whose changes this node can't determine.
        fileprivate var missingShards: [Int]
        /// The shards whose only row marks a gap.
        fileprivate var gaps: Set<Int> = []
        /// The size of the write in all shards.
        fileprivate let size: (rowCount: Int, byteCount: Int)
        fileprivate var isSizeKnown: Bool = true
        /// Nil if all columns are recorded.
        fileprivate var selection: JournalSelection?
        /// What its rows have in the place of the commit time.
        fileprivate var watermark: CommitTime?
    }

    /// All previous rows of one write are in memory at once.
    static let previousByteCountMax: Int = 1 << 30
    /// The mean size of a row is taken over about this many rows.
    private static let meanRowCount: Int = 1000
    /// A larger `CapturedChange` is written in the background.
    private static let promptRowCountMax: Int = 1 << 16
    private static let promptByteCountMax: Int = 16 << 20
    /// It then counts at least this much in each shard, so that the size limit also bounds the number of files.
    private static let runByteCountMin: Int = 1 << 20

    private let catalog: SharedCatalog
    private let storage: TableStorage
    /// By the table ID of the segment.
    private let encoders = Mutex<[UInt64: JournalEncoder]>([:])
    private let entryMicroseconds = Atomic<Int64>(0)
    private let flags: Atomic<UInt8> = Atomic(0)
    /// By the table ID of the segment. A restored snapshot has other objects for the same IDs.
    private let selections: Mutex<[UInt64: (segment: Table, selection: JournalSelection?)]> = Mutex(
        [:])

    init(_ catalog: SharedCatalog, storage: TableStorage) {
        self.catalog = catalog
        self.storage = storage
    }

    /// The time of the entry that is being applied; 1970 if it has none.
    var entryTime: CommitTime {
        get { CommitTime(microseconds: entryMicroseconds.load(ordering: .relaxed)) }
        set { entryMicroseconds.store(newValue.microseconds, ordering: .relaxed) }
    }

    /// The flags of the entry that is being applied (`CommitTime.flags(of:)`).
    var entryFlags: UInt8 {
        get { flags.load(ordering: .relaxed) }
        set { flags.store(newValue, ordering: .relaxed) }
    }

    /// Called for each command that can change the readers of a journal.
    func forgetSelections() { selections.withLock { $0 = [:] } }

    private func selection(of table: Table, _ encoder: JournalEncoder) -> JournalSelection? {
        guard entryFlags & CommandFormat.omitsColumnsFlag != 0 else { return nil }
        let segment = encoder.segment
        if let known = selections.withLock({ $0[segment.id] }), known.segment === segment {
            return known.selection
        }
        let selection = JournalSelection(of: table, in: catalog.current, blank: encoder.blank)
        selections.withLock { $0[segment.id] = (segment, selection) }
        return selection
    }

    /// Releases the encoders of segments that are closed or have left the catalog. An encoder takes milliseconds to build, so the
    /// others remain.
    func forgetSegments() {
        forgetSelections()
        let open = catalog.withLock { catalog in
            let segments = catalog.journals.values.compactMap {
                catalog.byID[$0.openSegment.tableID]
            }
            return Set(segments.map(ObjectIdentifier.init))
        }
        encoders.withLock { $0 = $0.filter { open.contains(ObjectIdentifier($0.value.segment)) } }
    }

    // MARK: The tail

    /// Closes the tail unless it can take a write.
    func closeTail(of table: Table, before operation: CommandOperation) {
        guard table.supportsJournalTail else { return }
        let mustClose: Bool = catalog.withLock { catalog in
            guard let tail = catalog.journals[table.name]?.tail, tail.isOpen else { return false }
            return operation == .delete || tail.isFull || catalog.needsCommitTimes(of: table.name)
        }
        if mustClose { closeTail(of: table) }
    }

    /// Has the rows of an open tail written to the segment in the background, so that the table may change in any way.
    func closeTail(of table: Table) {
        guard let appends = catalog.withLock({ $0.journals[table.name]?.tail.appends }),
            let last = appends.last, let encoder = encoder(of: table),
            let store = encoder.segment.ordinary as? AppendTable
        else { return }
        storage.changing(encoder.segment) {
            // A failed table lacks the rows, and nobody reads its journal.
            if let failure = table.failure {
                storage.failedTables.fail(encoder.segment, with: failure)
                return store.seal()
            }
            let rows = TailRows(
                appends: appends[...], capture: table.store.capture(), tableSchema: table.schema,
                segmentSchema: encoder.segment.schema)
            precondition(
                rows.capture.rowCount == last.rows.upperBound, "a tail ends with its table")
            orFail {
                let placeholder = try encoder.placeholder(at: last.index, time: last.time)
                try store.append(
                    deferred: rows.deferred(placeholder: placeholder), version: last.index)
            }
        }
        // A reader that finds the tail closed must find its rows in the segment.
        catalog.withLock { $0.journals[table.name]?.closeTail() }
    }

    private func belongsInTail(_ pending: Pending) -> Bool {
        guard pending.table.supportsJournalTail else { return false }
        let isAppend = pending.operation == .upsert || pending.operation == .insert
        let mayOpen =
            isAppend && entryFlags & CommandFormat.opensTailFlag != 0
            && storage.isBulk(pending.size)
        return catalog.withLock { catalog in
            guard let tail = catalog.journals[pending.table.name]?.tail else { return false }
            precondition(isAppend || !tail.isOpen, "only an append may find the tail open")
            return tail.isOpen
                || mayOpen && tail.isUnused && !catalog.needsCommitTimes(of: pending.table.name)
        }
    }

    private func addToTail(_ pending: Pending, at index: RaftIndex, time: CommitTime) {
        let (name, end) = (pending.table.name, pending.table.store.capture().rowCount)
        let append = JournalTail.Append(
            index: index, time: time, operation: pending.operation,
            rows: end - pending.size.rowCount..<end, byteCount: pending.size.byteCount)
        catalog.withLock { catalog in
            guard let lastIndex = catalog.journals[name]?.lastIndex else { return }
            catalog.journals[name]?.tail.add(append, after: lastIndex)
        }
    }

    // MARK: Before the change

    /// Refuses a delete or merge whose previous rows would be too large, by an estimate on which all nodes agree.
    ///
    /// - Parameter earlierRowCount: the rows in the earlier parts of its batch.
    func admit(_ command: WriteCommand, to table: Table, earlierRowCount: Int = 0)
        throws(DatabaseError)
    {
        guard table.options.keepChanges != nil,
            command.operation == .delete || command.operation == .merge,
            let encoder = encoder(of: table)
        else { return }
        let rowCountMax: Int = rowCountMax(of: table, encoder)
        guard earlierRowCount + command.rowCount > rowCountMax else { return }
        throw DatabaseError(
            .resourceExhausted,
            "table \"\(table.name)\" has the option keep_changes, and the previous values of this \(command.operation.name) would exceed 1 GiB; change at most \(rowCountMax) rows at a time"
        )
    }

    /// How many previous rows one change may have.
    private func rowCountMax(of table: Table, _ encoder: JournalEncoder) -> Int {
        let mean: Int = catalog.withLock { $0.journals[table.name]?.rowByteCount ?? 0 }
        return Self.previousByteCountMax / max(mean, encoder.rowByteCountMin, 1) + 1
    }

    /// Reads the rows that an expiry is about to remove; nil unless a view follows it. A shard with too many records a gap.
    func prepare(_ expiry: RowExpiry, of table: Table) -> Pending? {
        guard catalog.views.consumers(of: table.name).contains(where: \.followsExpiry),
            let encoder = encoder(of: table)
        else { return nil }
        var pending: Pending = Pending(
            table: table, encoder: encoder, operation: .expired, missingShards: [], size: (1, 0),
            isSizeKnown: false)
        let shardCount: Int = table.partitioned?.shardCount ?? 1
        for shard in 0..<shardCount {
            guard let store = table.ordinary ?? table.partitioned?.copies[shard] else {
                pending.missingShards.append(shard)
                continue
            }
            orFail {
                let rows: TableCapture = try store.capture().rows(selectedBy: expiry)
                guard rows.rowCount <= rowCountMax(of: table, encoder) / 4 / shardCount else {
                    pending.gaps.insert(shard)
                    return pending.parts += ReplacedRows.none(
                        of: encoder.blank.slice(offset: 0, length: 1), blank: encoder.blank
                    ).map { (shard, $0) }
                }
                var scan: StoreScan = try rows.scanInOrder(
                    schema: table.schema, isKeyed: table.isKeyed)
                while let batch = try scan.next() {
                    pending.parts += ReplacedRows.none(of: batch, blank: encoder.blank).map {
                        (shard, $0)
                    }
                }
            }
        }
        return pending
    }

    /// Reads what a write is about to replace; nil if the table has no journal.
    func prepare(
        _ batches: [ArrowRecordBatch], of command: WriteCommand, to table: Table,
        at index: RaftIndex
    ) -> Pending? {
        guard catalog.hasJournal(table.name) else { return nil }
        let change: StagedChange = table.change(command.operation, command.layout)
        var pieces: [ShardRows] = []
        do throws(StoreError) {
            for batch in batches {
                pieces +=
                    try table.partitioned?.split(batch, for: change, index)
                    ?? [ShardRows(shard: 0, rows: batch)]
            }
        } catch {
            // The table refuses the write for the same reason.
            return nil
        }
        var write = ShardedWrite(pieces, of: batches)
        write.byteCount = command.countedByteCount ?? write.byteCount
        return prepare(write, change, of: table)
    }

    /// The same for a write that is already divided among the shards.
    func prepare(_ write: ShardedWrite, _ change: StagedChange, of table: Table) -> Pending? {
        guard let encoder = encoder(of: table) else { return nil }
        let (operation, keyColumns): (TableChange.Operation, [Int]) =
            switch change {
            case .upsert: (.upsert, table.keyPositions)
            case .insert: (.insert, [])
            case .delete(let keyColumns): (.delete, keyColumns)
            }
        // A view never rejects a write, so `admit` has accepted this one.
        if operation == .delete, table.options.keepChanges == nil,
            write.rowCount > rowCountMax(of: table, encoder)
        {
            return marker(.gap, of: table)
        }
        var pending = Pending(
            table: table, encoder: encoder, operation: operation,
            missingShards: write.missingShards, size: (write.rowCount, write.byteCount))
        pending.selection = selection(of: table, encoder)
        let blank = pending.selection?.blank ?? encoder.blank
        for (shard, pieces) in write.pieces.groups(by: \.shard) {
            let batches: [ArrowRecordBatch] = pieces.map(\.rows)
            guard !keyColumns.isEmpty else {
                pending.parts += batches.flatMap { ReplacedRows.none(of: $0, blank: blank) }
                    .map { (shard, $0) }
                continue
            }
            guard let store = (table.ordinary ?? table.partitioned?.copies[shard]) as? KeyedTable
            else {
                pending.missingShards.append(shard)
                continue
            }
            orFail {
                for var part in try store.replacedRows(
                    by: batches, keyColumns: keyColumns, isDelete: operation == .delete,
                    blank: blank, columns: pending.selection?.previous)
                {
                    // A delete may carry whole rows, but their other values are not the table's.
                    if operation == .delete { part.written = part.written.select(keyColumns) }
                    pending.parts.append((shard, part))
                }
            }
        }
        return pending
    }

    private func encoder(of table: Table) -> JournalEncoder? {
        let segment: Table? = catalog.withLock { catalog in
            catalog.journals[table.name].flatMap { catalog.byID[$0.openSegment.tableID] }
        }
        guard let segment else { return nil }
        var encoder: JournalEncoder? = encoders.withLock { $0[segment.id] }
        if encoder?.segment === segment { return encoder }
        encoder = nil
        orFail { encoder = try JournalEncoder(segment) }
        encoders.withLock { $0[segment.id] = encoder }
        return encoder
    }

    // MARK: After the change

    /// Records a change of the whole table as one row, which precedes the entry's other changes.
    ///
    /// - Parameter values: one row with some of the table's columns.
    func append(
        _ operation: TableChange.Operation, values: ArrowRecordBatch? = nil, to table: Table,
        at index: RaftIndex
    ) {
        append(marker(operation, values: values, of: table), at: index)
    }

    /// Records the watermark that a table has after an entry.
    func appendWatermark(_ time: CommitTime, to table: Table, at index: RaftIndex) {
        closeTail(of: table)
        var pending = marker(.watermark, of: table)
        pending?.watermark = time
        append(pending, at: index)
    }

    private func marker(
        _ operation: TableChange.Operation, values: ArrowRecordBatch? = nil, of table: Table
    ) -> Pending? {
        guard let encoder = encoder(of: table) else { return nil }
        let row: ArrowRecordBatch = values ?? encoder.blank.slice(offset: 0, length: 1)
        return Pending(
            table: table, encoder: encoder, operation: operation,
            parts: ReplacedRows.none(of: row, blank: encoder.blank).map { (0, $0) },
            missingShards: [], size: (1, 0))
    }

    /// Records a write that has taken effect. `TableStorage` must have accounted for it, because this may seal its table.
    func append(_ pending: Pending?, at index: RaftIndex) {
        guard let pending else { return }
        let table: Table = pending.table
        let entryTime: CommitTime = entryTime
        let known = catalog.withLock { catalog in
            catalog.journals[table.name].map { ($0.time, $0.rowByteCount) }
        }
        guard case (var time, var rowByteCount)? = known, pending.size.rowCount > 0 else { return }
        time = max(time, entryTime)
        if pending.operation == .upsert || pending.operation == .insert {
            rowByteCount = Self.mean(rowByteCount, after: pending.size)
        }
        let sizes = sizes(of: pending, rowByteCount: rowByteCount)
        if belongsInTail(pending) {
            addToTail(pending, at: index, time: time)
        } else {
            store(pending, at: index, time: pending.watermark ?? time, byteCount: sizes.memory)
        }
        catalog.withLock { catalog in
            catalog.journals[table.name]?.time = time
            catalog.journals[table.name]?.rowByteCount = rowByteCount
            let isHeld = catalog.holds.isHeld(table.name)
            catalog.journals[table.name]?.add(
                byteCount: sizes.counted, at: index, options: table.options, isHeld: isHeld)
        }
    }

    /// Appends a change's rows to the segment.
    private func store(_ pending: Pending, at index: RaftIndex, time: CommitTime, byteCount: Int) {
        let segment: Table = pending.encoder.segment
        storage.changing(segment) {
            orFail {
                let heading: [ArrowArray] = try JournalEncoder.heading(
                    pending.operation, at: index, time: time,
                    rowCount: pending.parts.map(\.rows.existed.count).max() ?? 0)
                var pieces: [ShardRows] = try pending.parts.map { shard, part in
                    ShardRows(
                        shard: shard,
                        rows: try pending.encoder.rows(
                            of: part, pending.operation,
                            heading: pending.gaps.contains(shard)
                                ? JournalEncoder.heading(.gap, at: index, time: time, rowCount: 1)
                                : heading, selection: pending.selection))
                }
                // Replicas divide the rows differently, so only the whole change may count towards a seal.
                for position in pieces.indices {
                    pieces[position].countedByteCount = position == 0 ? byteCount : 0
                }
                guard let store = segment.partitioned else {
                    return Self.append(pieces, byteCount: byteCount, to: segment, at: index)
                }
                let write = ShardedWrite(
                    pieces: pieces, missingShards: pending.missingShards,
                    rowCount: pending.size.rowCount, byteCount: byteCount)
                let losesCopy: Bool = write.missingShards.contains(where: store.isFollowing)
                _ = try store.write(write, as: .upsert, version: index)
                if losesCopy { storage.distribution.noteCopies(in: catalog.current) }
            }
        }
        // No node knows the size of all expired rows, so they leave the memory at once.
        if !pending.isSizeKnown { storage.changing(segment) { segment.store.seal() } }
    }

    private static func mean(_ rowByteCount: Int, after write: (rowCount: Int, byteCount: Int))
        -> Int
    {
        guard write.rowCount > 0 else { return rowByteCount }
        let weight: Int = rowByteCount == 0 ? 0 : meanRowCount
        return (weight * rowByteCount + write.byteCount) / (weight + write.rowCount)
    }

    /// Records a commit in parts that has taken effect, without reading its rows.
    ///
    /// - Parameter shards: this node's shards that it has changed.
    func append(
        deferred shards: [Int: DeferredChanges], missingShards: [Int],
        of commit: StagedRowsReference, to table: Table, at index: RaftIndex
    ) {
        guard commit.changedRowCount > 0, let encoder = encoder(of: table),
            var journal = catalog.withLock({ $0.journals[table.name] })
        else { return }
        journal.time = max(journal.time, entryTime)
        let segment: Table = encoder.segment
        storage.changing(segment) {
            orFail {
                let rows: [Int: DeferredRows] = try shards.mapValues {
                    try $0.journalRows(
                        by: encoder, at: index, time: journal.time,
                        noting: storage.files?.directory.lookups)
                }
                try Self.append(rows, missingShards: missingShards, to: segment, at: index)
            }
        }
        journal.rowByteCount = Self.mean(
            journal.rowByteCount, after: (commit.rows.rowCount, commit.rows.byteCount))
        var previous: Int = table.isKeyed ? commit.previousByteCount ?? 0 : 0
        if table.isKeyed, table.isDistributed, !commit.isInsert {
            // The gateway has measured only its own shards.
            let usual: Double = Double(commit.changedRowCount) * Double(journal.rowByteCount)
            previous = max(previous, Int(min(usual, 0x1p44)))
        }
        journal.add(
            byteCount: commit.rows.byteCount + commit.deletedKeys.byteCount + previous
                + commit.changedRowCount * JournalColumns.fixedByteCount,
            at: index, options: table.options, isHeld: isHeld(table))
        catalog.withLock { [journal] in $0.journals[table.name] = journal }
    }

    /// Appends to an ordinary segment, and decides once whether to seal it.
    private static func append(
        _ pieces: [ShardRows], byteCount: Int, to segment: Table, at index: RaftIndex
    ) {
        guard let store = segment.ordinary as? AppendTable else { return }
        var changes: UnsealedChanges = store.changes
        for piece in pieces {
            store.restore(piece.rows, version: index)
            changes.rowCount += piece.rows.rowCount
        }
        changes.byteCount += byteCount
        store.restore(changes)
        guard let last = pieces.last else { return }
        store.upsert(
            JoinedRows(
                shard: 0, rows: last.rows.slice(offset: 0, length: 0), byteCount: 0, version: index)
        )
    }

    /// What a change counts towards `keep_changes_bytes`, and what it takes in memory, where nulls need room too.
    ///
    /// No node knows all previous values of a distributed table, so all assume that each key had a row of the usual size.
    private func sizes(of pending: Pending, rowByteCount: Int) -> (counted: Int, memory: Int) {
        let (rowCount, byteCount) = pending.size
        let own: Int = byteCount + rowCount * JournalColumns.fixedByteCount
        let nulls: Int = pending.table.isKeyed ? rowCount * pending.encoder.rowByteCountMin : 0
        guard pending.table.isKeyed, pending.operation == .upsert || pending.operation == .delete
        else { return (own, own + nulls) }
        guard pending.table.isDistributed else {
            let previous: Int = pending.parts.reduce(0) {
                $0
                    + $1.rows.previousByteCount(
                        blank: pending.selection?.blank ?? pending.encoder.blank)
            }
            return (own + previous, own + max(previous, nulls))
        }
        let counted: Int = own + max(rowCount * rowByteCount, nulls)
        return (counted, counted + (pending.operation == .delete ? nulls : 0))
    }

    // MARK: Rows for sinks

    func isHeld(_ table: Table) -> Bool { catalog.withLock { $0.holds.isHeld(table.name) } }

    /// Records that an empty table has taken another's place.
    func appendTruncation(of old: Table, to empty: Table, at index: RaftIndex) {
        append(.truncate, to: empty, at: index)
        if isHeld(empty) { append(CapturedChange(.former, of: old), to: empty, at: index) }
    }

    /// Records whole rows in a table's open segment, or a gap if that can't store them.
    func append(_ change: CapturedChange, to table: Table, at index: RaftIndex) {
        guard let encoder = encoder(of: table) else { return }
        // All nodes store an ordinary segment, but none has all rows of a distributed table.
        if change.isDistributed, !table.isDistributed { return append(.gap, to: table, at: index) }
        var failure = change.failure
        orFail {
            guard failure == nil, change.isDistributed || change.rowCount > 0 else { return }
            do {
                if try appendPromptly(change, to: table, encoder, at: index) { return }
                try append(deferred: change, to: table, encoder, at: index)
            } catch let error as StoreError {
                // The file's table may have left the catalog, so only the journal can contain the damage.
                guard let file = error.file, storage.files?.isLost(file) == true else {
                    throw error
                }
                failure = TableFailure(file: file)
            }
        }
        guard let failure else { return }
        // The gap makes sinks read the segment, and find its failure.
        append(.gap, to: table, at: index)
        storage.failedTables.fail(encoder.segment, with: failure)
    }

    /// Returns false, and records nothing, unless all nodes know that the change is small.
    private func appendPromptly(
        _ change: CapturedChange, to table: Table, _ encoder: JournalEncoder, at index: RaftIndex
    ) throws -> Bool {
        guard !table.isDistributed, change.rowCount <= Self.promptRowCountMax,
            case let byteCountMin = change.rowCount * encoder.rowByteCountMin,
            byteCountMin <= Self.promptByteCountMax, try change.fits(encoder),
            let (parts, byteCount) = try change.parts(
                for: encoder, byteCountMax: Self.promptByteCountMax)
        else { return false }
        append(
            Pending(
                table: table, encoder: encoder, operation: change.operation, parts: parts,
                missingShards: [], size: (change.rowCount, max(byteCount, byteCountMin))), at: index
        )
        return true
    }

    private func append(
        deferred change: CapturedChange, to table: Table, _ encoder: JournalEncoder,
        at index: RaftIndex
    ) throws {
        guard var journal = catalog.withLock({ $0.journals[table.name] }) else { return }
        journal.time = max(journal.time, entryTime)
        let shardCount = encoder.segment.partitioning?.shardCount ?? 1
        let shares = (0..<shardCount).map { change.share(ofShard: $0, among: shardCount) }
        var rows: [Int: DeferredRows] = [:]
        for case (let shard, let share?) in shares.enumerated() where share.rowCount > 0 {
            rows[shard] = try share.deferred(by: encoder, at: index, time: journal.time)
        }
        try storage.changing(encoder.segment) {
            try Self.append(
                rows, missingShards: shares.indices.filter { shares[$0] == nil },
                to: encoder.segment, at: index)
        }
        storage.distribution.noteCopies(in: catalog.current)
        // No node knows the row count of a distributed table.
        let byteCount =
            (change.isDistributed ? 0 : change.rowCount)
            * (max(journal.rowByteCount, encoder.rowByteCountMin) + JournalColumns.fixedByteCount)
        journal.add(
            byteCount: max(byteCount, shardCount * Self.runByteCountMin), at: index,
            options: table.options, isHeld: isHeld(table))
        catalog.withLock { [journal] in $0.journals[table.name] = journal }
    }

    private static func append(
        _ rows: [Int: DeferredRows], missingShards: [Int], to segment: Table, at index: RaftIndex
    ) throws(StoreError) {
        try segment.partitioned?.append(
            deferred: rows, missingShards: missingShards, version: index)
        if let store = segment.ordinary as? AppendTable, let all = rows[0] {
            try store.append(deferred: all, version: index)
        }
    }

    /// Other nodes record the change, so this one can't continue without it.
    private func orFail(_ body: () throws -> Void) {
        do { try body() } catch {
            storage.fail(
                error as? StoreError
                    ?? StoreError(.gather, "a change can't be recorded: \(error)", cause: error))
        }
    }
}
