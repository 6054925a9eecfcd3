package import MarbleArrow
import MarbleArrowNIO
import MarbleJSON
import MarbleStore
import NIOCore

/// What becomes of the rows of a write.
package enum RowOperation: String, Sendable {
    case upsert, insert, delete
}

/// Rows for a table, as a part of a transaction.
package struct TableWrite: Sendable {
    package var table: String
    package var operation: RowOperation
    package var rows: ArrowRecordBatch
    /// The write ID of the table whose checks the rows have passed.
    var testedTableID: UInt64?
    /// For an insert or upsert: the write ID of the table for which this node has validated and converted the rows.
    var convertedTableID: UInt64?
    /// For an upsert: the omitted columns that have got new values from sequences. Existing rows must keep their own,
    /// by `DatabaseTransaction.keepingIdentities`.
    package internal(set) var drawnColumns: [String] = []
    /// Whether a client's delete names whole rows of a table without a primary key.
    package var deletesIdentical: Bool = false
    /// Reserves what conversions and defaults add to a client's rows on this node.
    package var memory: StreamMemory?

    package init(
        table: String, operation: RowOperation, rows: ArrowRecordBatch, memory: StreamMemory? = nil
    ) {
        self.table = table
        self.operation = operation
        self.rows = rows
        self.memory = memory
    }
}

/// Writes that nobody else sees until they take effect together. Whoever makes them reads the tables as they were when the
/// transaction began, with its own changes.
package struct DatabaseTransaction: Sendable {
    /// What it keeps in memory, and commits as one entry of the log.
    package static let byteCountMax = 16 << 20

    private struct Changes {
        /// Whether the rows of the snapshot are all removed.
        var isEmptied = false
        /// The chunks that the table's capture has got.
        var chunks: [RecentWrites.Chunk] = []
        /// With the columns of the key, in the key's order. Without a primary key, whole rows of the snapshot.
        var deletedKeys: [ArrowRecordBatch] = []
        /// The size of these rows.
        var byteCount: Int = 0
        /// An estimate of the memory that their batches and the indexes of their keys take besides.
        var overheadByteCount: Int = 0
        /// The writes that may yet be joined.
        var recent: RecentWrites?
        /// See `DraftStorage.previousByteCount`.
        var previousByteCount: Int = 0
        /// Has all changes instead, once they are large.
        var draft: DraftChanges?

        /// What counts towards the size from which changes are committed in parts.
        var weight: Int { max(byteCount, previousByteCount) }
        /// By how much the previous values may yet exceed `previousByteCount` before they are looked up.
        var toleratedByteCount: Int = CopyEstimate.toleratedByteCount
    }

    /// A write in the form that the table stores, with the remote rows that decide its outcome.
    package struct PreparedWrite: Sendable {
        fileprivate var table: String
        fileprivate var write: RowWrite
        /// For an insert or a delete: the rows in remote shards that have one of the keys.
        fileprivate var remoteRows: ArrowRecordBatch?
        /// Rows in remote shards that may have one of its `UNIQUE` values.
        fileprivate var remoteCandidates: TableCapture?
    }

    let database: Database
    /// The tables as they were when the transaction began.
    private(set) var snapshot: DatabaseState
    /// The tables that the snapshot has as of a later index than its own, with that index.
    private var adoptedIndexes: [String: UInt64] = [:]
    /// The tables as the transaction sees them.
    package private(set) var state: DatabaseState
    /// What may not change before the commit. Writes add their keys, so that the first committer wins; the caller adds the reads
    /// that its isolation level validates.
    package var reads: ReadSet
    private var changes: [String: Changes] = [:]
    /// The remote shards as the transaction sees them.
    private var remote: MaskedShards? { didSet { state.remote = remote } }
    /// The size of the rows that it has changed.
    package private(set) var byteCount = 0
    /// The limit of that size while a member can't commit in parts.
    package var byteCountMax: Int = Self.byteCountMax
    /// How many rows its deletes by value have compared in vain.
    private(set) var missedRowCount: Int = 0
    private var positions: [PositionChange] = []
    /// Whether a position protects its tables from concurrent writes, so that its keys needn't be validated.
    var isOnlyWriter: Bool = false

    /// Begins with a snapshot.
    ///
    /// - Parameter snapshot: the only tables that the transaction uses, by their own names.
    package init(_ database: Database, snapshot: DatabaseState) {
        self.database = database
        self.snapshot = snapshot
        state = snapshot
        reads = ReadSet(index: snapshot.index)
        remote = snapshot.remote.map(MaskedShards.init)
    }

    /// Whether there is nothing to write.
    package var isEmpty: Bool { changes.isEmpty && positions.isEmpty }

    /// An estimate of the memory of its changes and reads. It includes the copy that a commit makes of rows outside drafts.
    package var memoryByteCount: Int {
        changes.values.reduce(reads.memoryByteCount) {
            $0 + 2 * $1.byteCount + $1.overheadByteCount + ($1.draft?.memoryByteCount ?? 0)
        }
    }

    /// An estimate of what a copy no longer shares once the transaction has changed: the lists of its tables' chunks.
    package var copyByteCount: Int {
        changes.reduce(0) {
            $0 + 96 * ((state.tables[$1.key]?.capture.chunkCount ?? 0) + $1.value.deletedKeys.count)
        }
    }

    /// Converts a write of at least one row, and looks up its keys in the remote shards if its outcome depends on them. The result
    /// is valid until the transaction's next write.
    package func prepare(_ write: TableWrite) async throws -> PreparedWrite {
        var prepared = try converted(write)
        let table = try state.captured(write.table).table
        if write.operation != .upsert, table.isKeyed, let remote = state.remote(of: table) {
            prepared.remoteRows = try await remote.rows(
                withKeys: prepared.write.keys, of: table.name)
        }
        if write.operation != .delete, !table.indexes.unique.isEmpty, !isDrafted(table.name),
            let remote = state.remote(of: table)
        {
            prepared.remoteCandidates = try await RemoteDuplicates.candidates(
                for: prepared.write.rows, of: table, in: remote)
        }
        return prepared
    }

    /// Makes a change that only the transaction sees. If it throws, it has changed nothing.
    ///
    /// - Returns: how many rows were written, or, by a delete, how many there were.
    /// - Throws: a conflict if this node has already applied another write of one of the rows.
    package mutating func apply(_ prepared: PreparedWrite) throws(DatabaseError) -> Int {
        let captured = try state.captured(prepared.table)
        let (table, outline) = (captured.table, try state.outline(of: prepared.table))
        var capture = captured.capture
        let write: RowWrite = prepared.write
        let (batch, keys) = (write.rows, write.keys)
        let changedByteCount = byteCount + batch.byteCount
        try database.drafting.check(byteCount: changedByteCount, unstagedMax: byteCountMax)
        if let draft = changes[table.name]?.draft { return try apply(prepared, to: draft) }
        var changes = changes[table.name] ?? Changes()
        var recent: RecentWrites =
            changes.recent.take()
            ?? RecentWrites(
                after: capture, chunkCount: changes.chunks.count,
                deleteCount: changes.deletedKeys.count)
        recent.add(batch)
        changes.byteCount += batch.byteCount
        changes.overheadByteCount +=
            RecentWrites.overheadByteCount(of: batch) + (table.isKeyed ? 16 * batch.rowCount : 0)
        var previousByteCount: Int = database.drafting.previousByteCount(
            of: write.isDelete ? .delete : write.change == .insert ? .insert : .upsert,
            rowCount: batch.rowCount, in: table.name)
        if table.isKeyed, write.change != .insert, !isOnlyWriter,
            database.drafting.defersJournal(of: table.name)
        {
            var credit: Int = 0
            let found: CopyEstimate.Amount = CopyEstimate.amount(
                ofRowsWith: keys, keyColumns: Array(keys.columns.indices),
                columns: Array(table.schema.fields.indices),
                in: StoredRowSizes(capture, schema: table.schema),
                tolerated: changes.toleratedByteCount, credit: &credit)
            changes.toleratedByteCount -= found.errorByteCount
            previousByteCount = max(previousByteCount, found.byteCount)
        }
        changes.previousByteCount += previousByteCount
        // An insert stays one, so that a concurrent insert of its key is reported as a duplicate. After a delete, the table may
        // still have the key until the commit.
        let staysInsert = write.change == .insert && changes.deletedKeys.isEmpty
        var written = ReadSet(index: snapshot.index)
        written.add(definitionOf: outline)
        if table.isKeyed, !staysInsert, !isOnlyWriter { written.add(keys: keys, of: outline) }
        if !table.isKeyed, write.isDelete, !isOnlyWriter {
            written.add(keys: batch, of: outline)
            // A leader of release 0.5 can't tell whether these rows have expired, so any removal must count as a conflict.
            written.tables[table.name]?.usesRanks =
                table.options.retention != nil && !database.features.contains(.checkedExpiry)
                && !database.catalog.views.consumers(of: table.name).isEmpty
        }
        try checkApplied(against: written, skipsGaps: true)
        for case let rows? in [capture, prepared.remoteCandidates] {
            try UniqueChecker(table, storage: database.storage)?.check([write], in: rows)
        }
        var rowCount = batch.rowCount
        var remoteRows: ArrowRecordBatch?
        var comparedCount: Int = 0
        try withTableErrors(table.name) {
            if write.isDelete, !table.isKeyed {
                var stored: ArrowRecordBatch = batch
                if !changes.chunks.isEmpty {
                    var rows = RowMultiset(batch)
                    try capture.remove(&rows, at: changes.chunks.map(\.place))
                    stored = try rows.remainder()
                }
                let (unmatched, count) = try capture.remove(
                    stored,
                    fromChunksOf: changes.isEmptied ? .empty : snapshot.captured(table.name).capture
                )
                comparedCount = count - (stored.rowCount - unmatched.rowCount)
                // The journal records every row that a commit names, so views would subtract even those that don't exist.
                if unmatched.rowCount > 0, !isOnlyWriter, table.partitioning == nil {
                    var absent = RowMultiset(unmatched)
                    stored = try absent.remove(from: stored)
                }
                if stored.rowCount > 0 { changes.deletedKeys.append(stored) }
                remoteRows = unmatched
            } else {
                var found: TableCapture = .empty
                if let rows = prepared.remoteRows, rows.rowCount > 0 {
                    // A delete counts these rows. An insert fails on them just as it does for a local duplicate.
                    let existing = RowWrite(.upsert, rows, to: table)
                    _ =
                        write.isDelete
                        ? try existing.apply(to: &found) : try existing.apply(to: &capture)
                }
                rowCount = try write.apply(to: &capture) + found.rowCount
                if write.isDelete { changes.deletedKeys.append(keys) }
            }
        }
        if table.isKeyed, var masked = remote {
            try masked.hide(keys, of: table)
            remote = masked
        }
        if let remoteRows { remote?.hide(rows: remoteRows, of: table) }
        if !write.isDelete {
            changes.chunks.append((capture.chunkCount - 1, staysInsert ? .insert : .upsert))
        }
        // A delete without a key removes rows by their places, so the writes up to it stay as they are.
        if table.isKeyed || !write.isDelete {
            if recent.isComplete {
                try withTableErrors(table.name) {
                    let savedByteCount: Int = try recent.join(
                        in: &capture, chunks: &changes.chunks, deletedKeys: &changes.deletedKeys,
                        keyColumns: table.keyPositions)
                    changes.overheadByteCount -= savedByteCount
                }
            } else {
                changes.recent = recent
            }
        }
        reads.formUnion(written)
        byteCount = changedByteCount
        missedRowCount += comparedCount
        self.changes[table.name] = changes
        state.tables.replace(prepared.table, with: capture)
        while let limit = database.drafting.thresholdByteCount,
            self.changes.values.reduce(0, { $0 + $1.byteCount }) > limit,
            let largest = self.changes.max(by: {
                ($0.value.byteCount, $0.key) < ($1.value.byteCount, $1.key)
            })?.key
        {
            try beginDraft(of: largest)
        }
        return rowCount
    }

    /// An upsert whose existing rows keep their values in its `drawnColumns`. Applying it makes the commit depend on
    /// those rows.
    package func keepingIdentities(
        _ write: TableWrite, evaluator: any ExpressionEvaluator, sequences: any SequenceSource
    ) async throws -> TableWrite {
        guard !write.drawnColumns.isEmpty, write.rows.rowCount > 0 else { return write }
        let drawn: RowWrite = try converted(write).write
        let (stored, found) = try await SnapshotRows(state, of: database).rows(
            withKeys: drawn.keys, of: write.table)
        guard !found.isEmpty else { return write }
        let rowCount: Int = drawn.rows.rowCount
        var sources: [Int] = Array(0..<rowCount)
        for (storedRow, row) in found.enumerated() { sources[row] = rowCount + storedRow }
        let schema: ArrowSchema = ArrowSchema(drawn.rows.schema.fields)
        var columns: [ArrowArray] = drawn.rows.columns
        for position in write.drawnColumns.compactMap({ schema.index(of: $0) }) {
            columns[position] = try ArrowArray.concatenate([
                columns[position], stored.columns[position],
            ]).take(rows: sources)
        }
        let kept: TableWrite = TableWrite(
            table: write.table, operation: .upsert,
            rows: try ArrowRecordBatch(schema: schema, columns: columns), memory: write.memory)
        // Generated columns and checks may depend on the values that have changed.
        return try await kept.enforcingConstraints(
            of: state.outline(of: write.table), in: database, evaluator: evaluator,
            sequences: sequences)
    }

    /// The rows of an upsert that aren't older than those which the transaction sees. The commit depends on those.
    package mutating func withoutLateRows(_ write: TableWrite) async throws -> TableWrite {
        let table: Table = try state.captured(write.table).table
        guard write.operation == .upsert, write.rows.rowCount > 0,
            let column = table.versionPosition
        else { return write }
        let converted: RowWrite = try converted(write).write
        let (stored, found) = try await SnapshotRows(state, of: database).rows(
            withKeys: converted.keys, of: table.name)
        var timely: TableWrite = write
        timely.testedTableID = table.writeID
        timely.rows = try LateRows.removed(
            from: converted.rows, keyColumns: table.keyPositions, column: column,
            stored: (stored.columns[column], found))
        if timely.rows.rowCount < write.rows.rowCount {
            reads.add(keys: converted.keys, of: try state.outline(of: table.name))
        }
        return timely
    }

    /// Has the commit set positions.
    package mutating func set(_ changes: [PositionChange]) throws(DatabaseError) {
        try database.features.require(command: .commit, for: WriteExtras.name)
        try PositionChange.check(ofClient: positions + changes)
        positions += changes
    }

    // MARK: Adopting tables

    /// Adds a table that was created after the snapshot. Does nothing if the snapshot has a table with its name.
    package mutating func adopt(newTable name: String, from later: DatabaseState) {
        if state.tables[name] == nil { adopt([name], from: later) }
    }

    /// Brings a session's temporary objects up to date after DDL. A table with uncommitted changes stays as it is.
    ///
    /// - Parameters:
    ///   - later: has all tables of the session.
    ///   - removed: a table whose rows may be others now. Its changes are discarded if it was dropped or replaced.
    package mutating func adoptObjects(
        ofSession id: String, from later: DatabaseState, removed: String?
    ) {
        let names: [String] = (state.tables.names + later.tables.names).filter { name in
            guard QualifiedName(temporary: name)?.session == id else { return false }
            let own: Table? = state.tables[name]?.table
            let new: Table? = later.tables[name]?.table
            guard changes[name] == nil else { return name == removed && own?.id != new?.id }
            return name == removed || own?.writeID != new?.writeID
                || database.catalog.isRedefined(
                    table: name, after: adoptedIndexes[name] ?? snapshot.index)
        }
        adopt(Set(names), from: later)
        snapshot.objects.adopt(ofSession: id, from: later.objects)
        state.objects = snapshot.objects
    }

    /// Moves the changes of some tables into a transaction of their own; nil if there are none. This transaction then lacks
    /// those tables until it adopts them again.
    package mutating func splitOff(_ tables: [String]) -> DatabaseTransaction? {
        let names: Set<String> = Set(tables.filter { changes[$0] != nil })
        guard !names.isEmpty else { return nil }
        var part: DatabaseTransaction = self
        part.changes = changes.filter { names.contains($0.key) }
        part.reads.tables = reads.tables.filter { names.contains($0.key) }
        part.positions = []
        adopt(names, from: DatabaseState(index: snapshot.index))
        return part
    }

    private mutating func adopt(_ names: Set<String>, from later: DatabaseState) {
        guard !names.isEmpty else { return }
        for name in names {
            let discarded: Changes? = changes.removeValue(forKey: name)
            byteCount -= discarded?.byteCount ?? 0
            reads.tables[name] = nil
            adoptedIndexes[name] = later.index
        }
        snapshot.adopt(names, from: later)
        state.adopt(names, from: later)
        guard let shards = snapshot.remote else { return }
        remote = remote?.moved(to: shards, revealing: names) ?? MaskedShards(shards)
    }

    /// Like `Database.checkApplied`, but only the writes after its adoption count for an adopted table.
    private func checkApplied(against reads: ReadSet, skipsGaps: Bool) throws(DatabaseError) {
        var reads: ReadSet = reads
        for (name, index) in adoptedIndexes { reads.tables[name]?.validatedIndex = index }
        try database.checkApplied(against: reads, skipsGaps: skipsGaps)
    }

    // MARK: Drafts

    /// Whether a table's changes are large. Its `UNIQUE` constraints and concurrent writes are then checked only by the commit.
    package func isDrafted(_ name: String) -> Bool { changes[name]?.draft != nil }

    /// Prepares for changes of a table that may not fit into memory.
    package mutating func beginDraft(of name: String) throws(DatabaseError) {
        guard !isDrafted(name) else { return }
        let (table, capture) = try state.captured(name)
        let earlier: Changes = changes[name] ?? Changes()
        let rows: TableDraft = try withTableErrors(name) {
            try TableDraft(
                snapshot: earlier.isEmptied ? .empty : snapshot.captured(name).capture,
                changed: capture,
                deletedKeys: earlier.deletedKeys, schema: table.options.hidden(in: table.schema),
                keyColumns: table.keyPositions, deletesByValue: table.hasRowHash)
        }
        reads.add(definitionOf: try state.outline(of: name))
        let isInsert: Bool =
            earlier.deletedKeys.isEmpty && earlier.chunks.allSatisfy { $0.operation == .insert }
        install(
            DraftChanges(
                table: table, rows: rows, isInsert: isInsert,
                overheadByteCount: earlier.overheadByteCount))
    }

    private mutating func install(_ draft: DraftChanges) {
        changes[draft.name] = Changes(
            isEmptied: changes[draft.name]?.isEmptied == true, draft: draft)
        state.tables.replace(draft.name, with: draft.rows.capture)
        remote?.hide(keysOf: draft)
    }

    private var drafts: [DraftChanges] {
        changes.values.compactMap(\.draft).sorted { $0.name < $1.name }
    }

    private mutating func apply(_ prepared: PreparedWrite, to earlier: DraftChanges)
        throws(DatabaseError) -> Int
    {
        var draft: DraftChanges = earlier
        let (rowCount, remoteRows) = try draft.apply(
            prepared.write, remoteRows: prepared.remoteRows)
        var all: [DraftChanges] = drafts.filter { $0.name != draft.name } + [draft]
        for changed in try database.drafting.spillIfDue(&all) ? all : [draft] { install(changed) }
        if let remoteRows { remote?.hide(rows: remoteRows, of: draft.table) }
        byteCount += prepared.write.rows.byteCount
        return rowCount
    }

    /// Deletes rows from the draft of a table without a key, by the positions that `RowNumbering` gives them.
    package mutating func remove(at positions: [Int], from name: String) {
        guard var draft = changes[name]?.draft else {
            preconditionFailure("table \(name) has no draft")
        }
        draft.rows.remove(at: positions)
        draft.isInsert = false
        install(draft)
    }

    /// Copies the remote shards of a table without a key into its draft, because only then are the ranks of their rows known.
    ///
    /// - Returns: whether there were any. The table's rows then have other numbers.
    @discardableResult
    package mutating func fetchShards(of name: String) async throws -> Bool {
        guard var draft = changes[name]?.draft, !draft.table.isKeyed, !draft.rows.deletesByValue,
            remote?.hasShards(of: name) == true
        else { return false }
        try await database.drafting.fetchShards(of: &draft, from: snapshot)
        for rows in remote?.hiddenRows(of: name) ?? [] { _ = try draft.rows.remove(rows) }
        remote?.hideAll(of: name)
        install(draft)
        return true
    }

    private mutating func fetchShardsWithRemovedRows(of names: [String]) async throws {
        for name in names where remote?.hiddenRows(of: name).isEmpty == false {
            try await fetchShards(of: name)
        }
    }

    /// Moves all its changed rows to temporary files, from which both its state and its commit then read them. It may block.
    mutating func spill() async throws {
        let names: [String] = changes.filter {
            $1.draft != nil || !$1.chunks.isEmpty || !$1.deletedKeys.isEmpty
        }.keys.sorted()
        for name in names { try beginDraft(of: name) }
        try await fetchShardsWithRemovedRows(of: names)
        for var draft in drafts {
            try withTableErrors(draft.name) {
                try draft.rows.spill(to: database.storage.files?.directory)
            }
            install(draft)
        }
    }

    // MARK: Committing

    /// Removes all rows of a table. Any concurrent write to the table is then a conflict, because the
    /// commit would remove its rows too.
    package mutating func empty(_ name: String) throws(DatabaseError) {
        try database.features.require(.tableReplacement, for: "emptying a table in a transaction")
        let outline = try state.outline(of: name)
        if !outline.primaryKey.isEmpty {
            try database.features.require(command: .commit, for: WriteExtras.name)
        }
        var written = ReadSet(index: snapshot.index)
        written.add(scanOf: outline, condition: nil)
        try checkApplied(against: written, skipsGaps: false)
        reads.formUnion(written)
        changes[outline.name] = Changes(isEmptied: true)
        state.tables.replace(outline.name, with: .empty)
        remote?.hideAll(of: outline.name)
    }

    /// What the leader has to validate and apply.
    package func commit() async throws -> Commit {
        var complete: DatabaseTransaction = self
        try complete.draftChangesOfLargeRows()
        try await complete.fetchShardsWithRemovedRows(of: drafts.map(\.name))
        // Staging the rows takes long, so a conflict that is already known comes first.
        let isStaged = !complete.drafts.isEmpty
        if isStaged { try checkApplied(against: reads, skipsGaps: true) }
        let completed = try await completedReads()
        var result = try complete.commit(reads: completed)
        if isStaged, drafts.isEmpty {
            let direct = try commit(reads: completed)
            result.undrafted = (direct.reads, direct.writes)
        }
        return result
    }

    /// Drafts the small changes that copy many previous values into journals. Only the commit may do so, because the
    /// statements on a draft report no conflicts or `UNIQUE` violations.
    private mutating func draftChangesOfLargeRows() throws(DatabaseError) {
        while let limit = database.drafting.thresholdByteCount,
            changes.values.reduce(0, { $0 + $1.weight }) > limit,
            let largest = changes.filter({ $0.value.weight > $0.value.byteCount }).max(by: {
                ($0.value.weight, $0.key) < ($1.value.weight, $1.key)
            })?.key
        {
            try beginDraft(of: largest)
        }
    }

    /// - Parameter reads: the result of `completedReads()`.
    func commit(reads: ReadSet) throws(DatabaseError) -> Commit {
        var commit = Commit(reads: reads, writes: try writes())
        commit.emptiedTables = changes.filter(\.value.isEmptied).keys.sorted()
        (commit.positions, commit.drafts, commit.snapshot) = (positions, drafts, snapshot)
        commit.reads.add(changesOf: commit.drafts)
        // The leader would take the rows that an adopted table began with for a conflict. A temporary table is written
        // through its session's node, so that node can validate its rows instead.
        for name in adoptedIndexes.keys.sorted() where QualifiedName.isTemporary(name) {
            guard let id = commit.reads.tables[name]?.id else { continue }
            try checkApplied(against: commit.reads.only(name), skipsGaps: true)
            commit.reads.tables[name] = ReadSet.TableReads(id: id)
        }
        return commit
    }

    /// `reads`, in the form that the leader validates.
    package func completedReads() async throws -> ReadSet {
        var completed: ReadSet = try await reads.completed(from: snapshot).completed(
            fromRemoteShardsOf: snapshot)
        completed.add(changesOf: drafts)
        return completed
    }

    /// The rows as the table has them.
    func converted(_ write: TableWrite) throws(DatabaseError) -> PreparedWrite {
        let table = try state.captured(write.table).table
        if write.operation == .delete, !table.isKeyed {
            try RowRemoval.check(write.rows, of: table)
            return try withTableErrors(table.name) {
                // The schema tells the leader whether the table was partitioned.
                let rows: ArrowRecordBatch = try write.rows.with(schema: table.schema)
                return PreparedWrite(table: write.table, write: RowWrite(.delete, rows, to: table))
            }
        }
        let writer = try TableWriter(
            table: table, schema: write.rows.schema, configuration: database.configuration,
            input: write.input(for: table), tableIDs: { _ in [] })
        writer.charge(write.memory)
        guard let checked = try writer.checked(forOneEntry: write.message) else {
            throw DatabaseError(.internalError, "a batch could not be encoded as a write")
        }
        return PreparedWrite(
            table: write.table,
            write: RowWrite(
                checked.options.operation, checked.batch, layout: checked.layout, to: table))
    }

    /// What all changes together come to.
    private func writes() throws(DatabaseError) -> [TableWrite] {
        var writes: [TableWrite] = []
        for (name, changes) in changes.sorted(by: { $0.key < $1.key }) {
            guard let (table, capture) = state.tables[name] else { continue }
            try withTableErrors(name) {
                let keyColumns = Array(table.keyPositions.indices)
                let removesRows: Bool = !table.isKeyed && !changes.deletedKeys.isEmpty
                if removesRows {
                    let rows: ArrowRecordBatch = try .joining(changes.deletedKeys)
                    writes.append(TableWrite(table: name, operation: .delete, rows: rows))
                }
                for keys in changes.deletedKeys where table.isKeyed {
                    // A row may have been written again.
                    if let rows = try capture.missing(of: keys, keyColumns: keyColumns) {
                        writes.append(TableWrite(table: name, operation: .delete, rows: rows))
                    }
                }
                var rows: [RowOperation: [ArrowRecordBatch]] = [:]
                for (place, operation) in changes.chunks {
                    guard let batch = try capture.rows(ofChunk: place) else { continue }
                    // Inserts are applied before deletes, which could then remove them.
                    rows[removesRows ? .upsert : operation, default: []].append(batch)
                }
                for operation in [RowOperation.insert, .upsert] {
                    guard let batches = rows[operation] else { continue }
                    var write: TableWrite = TableWrite(
                        table: name, operation: operation, rows: try .joining(batches))
                    write.convertedTableID = table.writeID
                    writes.append(write)
                }
            }
        }
        return writes
    }
}

extension TableWriter {
    /// A write's rows as a command.
    func encode(_ write: TableWrite) throws(DatabaseError) -> ByteBuffer? {
        let rows: ArrowEncodedRecordBatch = ArrowIPC.encodeRecordBatch(write.rows)
        // The table's options may have changed since the conversion, without a new write ID.
        if write.convertedTableID == writeID, passesValidRows,
            rows.header.count + rows.bodyByteCount <= entryByteCountMax
        {
            return CommandEncoder.write(
                write.operation == .insert ? .insert : .upsert, rows, rowCount: write.rows.rowCount,
                tableID: writeID)
        }
        let (header, body) = rows.buffers
        return try encode(dataHeader: header, dataBody: body, appMetadata: write.options)
    }

    /// A write's rows as the commands of a large batch.
    func parts(_ write: TableWrite, streamID: UInt64) throws(DatabaseError) -> BatchParts? {
        try checked(write.message).map { parts(of: $0, streamID: streamID) }
    }
}

extension TableWrite {
    func input(for table: Table) -> TableWriter.Input {
        testedTableID == table.writeID ? .tested : .raw
    }

    fileprivate var message: StreamMessage { StreamMessage(batch: rows, appMetadata: options) }

    fileprivate var options: ByteBuffer {
        JSONWriter.object { $0.member("operation", operation.rawValue) }
    }
}
