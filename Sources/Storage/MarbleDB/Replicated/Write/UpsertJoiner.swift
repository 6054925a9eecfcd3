import MarbleArrow
import MarbleRaft
import MarbleReplication
import MarbleStore

/// Applies consecutive small upserts to one table as a single batch per shard. Each entry keeps its own index, outcome and change.
///
/// Nodes receive the log in different portions, so the state must not depend on which entries were joined. The entries are
/// therefore counted with their own sizes, and a sequence ends before any entry that would fail, repeat a session's write, seal a
/// table, or affect a shard that is being moved. Those are applied by themselves.
struct UpsertJoiner {
    let catalog: SharedCatalog
    let storage: TableStorage
    let rows: RowStateMachine
    let sequencer: WriteSequencer
    let changeFeed: ChangeFeed

    /// Applies as many of the first entries as can be joined, and returns their changes; none if the first must be applied by
    /// itself.
    func apply(_ entries: ArraySlice<RaftEntry>) -> [JoinedChanges.Entry] {
        guard entries.count > 1,
            let tableID = SmallUpsert.peek(entries[entries.startIndex])?.tableID,
            SmallUpsert.peek(entries[entries.startIndex + 1])?.tableID == tableID,
            let table = catalog.withLock({ $0.byID[tableID] }), table.writeID == tableID,
            catalog.withLock({
                $0.journals[table.name] == nil && $0.views.owner(of: table.name) == nil
            }),
            table.indexes.unique.isEmpty, table.failure == nil,
            table.options.versionColumn == nil, table.options.watermark == nil
        else { return [] }
        let term: RaftTerm = entries[entries.startIndex].term
        rows.dropStagedBatch { $0.term != term }
        let unsealedByteCount: Int = table.store.changes.memoryByteCount
        var joined = JoinedUpserts(
            table, headroom: storage.headroom(of: table), expectedCount: entries.count)
        entries.withUnsafeBufferPointer { entries in
            for position in entries.indices {
                guard entries[position].term == term,
                    let upsert = SmallUpsert(entries[position], to: table),
                    sequencer.isNew(upsert.origin, term: term), let change = joined.add(upsert)
                else { break }
                if upsert.origin.session != nil {
                    sequencer.remember(
                        AppliedOutcome(
                            index: change.index, term: term, rowCount: change.rows.count),
                        of: upsert.origin, table: table.name)
                }
            }
        }
        guard let changes = joined.write() else { return [] }
        storage.changed(table, unsealedByteCount: unsealedByteCount)
        changeFeed.add(changes, to: tableID)
        return changes.entries
    }

    /// If the entries that `apply` has just joined have failed their table, returns their error, and has their sessions
    /// remember it.
    func revoke(_ entries: ArraySlice<RaftEntry>) -> DatabaseError? {
        guard let tableID = SmallUpsert.peek(entries[entries.startIndex])?.tableID,
            let table = catalog.withLock({ $0.byID[tableID] }),
            let error = table.failure?.outcome(for: table)
        else { return nil }
        for entry in entries {
            guard let upsert = SmallUpsert(entry, to: table) else { continue }
            sequencer.remember(
                AppliedOutcome(index: entry.index, term: entry.term, error: error),
                of: upsert.origin, table: table.name)
        }
        return error
    }
}

/// The upserts that have been accepted so far.
private struct JoinedUpserts {
    private struct Shard {
        var joiner: ArrowMessageJoiner
        var version: RaftIndex = 0

        /// Returns the position of the upsert's first row, and its size; nil if it was not added.
        @inline(__always)
        mutating func add(
            _ upsert: borrowing SmallUpsert, if fits: (ArrowMessageJoiner.Size) -> Bool
        ) -> (firstRow: Int, size: ArrowMessageJoiner.Size)? {
            let firstRow: Int = joiner.total.rowCount
            guard
                let size = joiner.add(
                    upsert.bytes, header: upsert.header, body: upsert.body, if: fits)
            else { return nil }
            version = upsert.index
            return (firstRow, size)
        }
    }

    private let table: Table
    private let headroom: TableStorage.Headroom
    private let isDistributed: Bool
    private let overhead: Int
    private let expectedCount: Int
    /// An ordinary table has one.
    private var shards: [Shard?]
    private var entries: [JoinedChanges.Entry] = []
    /// What the entries count towards the next seal.
    private var total = ArrowMessageJoiner.Size(rowCount: 0, byteCount: 0)

    init(_ table: Table, headroom: TableStorage.Headroom, expectedCount: Int) {
        self.table = table
        self.headroom = headroom
        self.expectedCount = min(expectedCount, 256)
        isDistributed = table.isDistributed
        overhead = TableChange.overhead(batchCount: 1, of: table)
        shards = Array(repeating: nil, count: table.partitioned?.shardCount ?? 1)
        entries.reserveCapacity(self.expectedCount)
    }

    /// Nil if the upsert must be applied by itself.
    @inline(__always)
    mutating func add(_ upsert: borrowing SmallUpsert) -> JoinedChanges.Entry? {
        let (headroom, total, recorded) = (headroom, total, upsert.recordedSize)
        // Nodes that have different shards count what the entry records, instead of the rows that they have.
        let ledgerSize: ArrowMessageJoiner.Size? = isDistributed ? recorded : nil
        func fits(_ size: ArrowMessageJoiner.Size) -> Bool {
            let counted: ArrowMessageJoiner.Size = ledgerSize ?? size
            return size.rowCount == recorded?.rowCount ?? size.rowCount
                && headroom.holds(
                    rowCount: total.rowCount + counted.rowCount,
                    byteCount: total.byteCount + counted.byteCount)
        }
        var (firstRow, size): (Int, ArrowMessageJoiner.Size?) = (0, nil)
        if upsert.bytes.count > 0 {
            let number: Int = upsert.shard
            if shards[number]?.version == nil { openShard(number) }
            guard let added = shards[number]?.add(upsert, if: fits) else { return nil }
            (firstRow, size) = (added.firstRow, added.size)
        }
        guard let counted = ledgerSize ?? size, size != nil || fits(counted) else { return nil }
        self.total.rowCount += counted.rowCount
        self.total.byteCount += counted.byteCount
        let entry = JoinedChanges.Entry(
            index: upsert.index, shard: upsert.shard, rows: firstRow..<firstRow + counted.rowCount,
            byteCount: overhead + counted.byteCount)
        entries.append(entry)
        return entry
    }

    private mutating func openShard(_ number: Int) {
        shards[number] = ArrowMessageJoiner(
            schema: table.schema, keyColumns: table.keyPositions,
            expectedMessageCount: table.isKeyed ? expectedCount / shards.count : expectedCount
        ).map { Shard(joiner: $0) }
    }

    /// Writes the rows to the table; nil if there are none.
    func write() -> JoinedChanges? {
        guard let last = entries.last else { return nil }
        var pieces: [JoinedRows] = []
        for case (let number, let shard?) in shards.enumerated() where shard.version > 0 {
            pieces.append(
                JoinedRows(
                    shard: number, rows: shard.joiner.joined(),
                    byteCount: shard.joiner.total.byteCount,
                    version: shard.version))
        }
        if let store = table.partitioned {
            store.upsert(
                pieces, writeCount: entries.count,
                counted: UnsealedChanges(rowCount: total.rowCount, byteCount: total.byteCount),
                version: last.index)
        } else {
            for piece in pieces { table.ordinary?.upsert(piece) }
        }
        return JoinedChanges(
            pieces: pieces, entries: entries, shardCount: isDistributed ? shards.count : 0)
    }
}
