package import MarbleArrow

/// A table with the private changes of a transaction, of any size. Its memory is that of the rows since the last spill, and one bit
/// for each row of a batch that has lost rows.
package struct TableDraft: Sendable {
    /// The snapshot's rows of each shard, in the order of their chunks in `base`. An ordinary table has only shard 0.
    private var origins: [(shard: Int, rows: TableCapture)]
    /// The snapshot's rows that haven't been replaced or deleted.
    private var base: TableCapture
    package private(set) var written: SpillingRows
    /// The key's columns of the deletes. Some of these keys may have been written again. If the table `deletesByValue`, they are
    /// whole rows of the snapshot.
    package private(set) var deleted: SpillingRows
    /// Whether the table has a `RowHash`. A split moves its rows, so their ranks can't identify them.
    package let deletesByValue: Bool
    /// The table whose chunks `base` begins with.
    private let snapshot: TableCapture

    /// - Parameter changed: the snapshot after the transaction's earlier writes, all of which are in memory.
    package init(
        snapshot: TableCapture, changed: TableCapture, deletedKeys: [ArrowRecordBatch],
        schema: ArrowSchema, keyColumns: [Int], deletesByValue: Bool = false
    )
        throws(StoreError)
    {
        (self.snapshot, self.deletesByValue) = (snapshot, deletesByValue)
        origins = snapshot.byShard.enumerated().map { ($0, $1) }
        written = SpillingRows(schema: schema, keyColumns: keyColumns)
        deleted = SpillingRows(
            schema: deletesByValue ? schema : schema.select(keyColumns),
            keyColumns: Array(keyColumns.indices))
        for case let chunk? in changed.chunks[snapshot.chunkCount...] { written.add(chunk) }
        base = changed
        base.chunks.removeSubrange(snapshot.chunkCount...)
        base.rowCount -= written.rowCount
        guard !keyColumns.isEmpty || deletesByValue else { return }
        for keys in deletedKeys { try deleted.add(keys) }
    }

    /// The rows as the transaction sees them.
    package var capture: TableCapture { TableCapture(uniting: [base, written.capture]) }

    /// Together, these have the keys of all changes.
    package var touchedKeys: [TableCapture] { [written.capture, deleted.capture] }

    package var memoryByteCount: Int { written.memoryByteCount + deleted.memoryByteCount }

    package mutating func spill(to directory: TableDirectory?) throws(StoreError) {
        try written.spill(to: directory)
        try deleted.spill(to: directory)
    }

    /// Has the effect of the same change of a capture, and returns its row count. A delete requires a key.
    package mutating func apply(_ change: StagedChange, _ rows: ArrowRecordBatch) throws(StoreError)
        -> Int
    {
        switch change {
        case .delete(let columns):
            try deleted.add(rows.select(columns))
            return try base.delete(rows, keyColumns: columns)
                + written.capture.delete(rows, keyColumns: columns)
        case _ where written.keyColumns.isEmpty: break
        case .insert: try base.checkAbsent(rows, keyColumns: written.keyColumns)
        case .upsert: _ = try base.delete(rows, keyColumns: written.keyColumns)
        }
        try written.add(rows, isInsert: change == .insert)
        return rows.rowCount
    }

    /// Those of some deleted keys that haven't been written again; nil if there are none.
    package func stillDeleted(_ keys: ArrowRecordBatch) throws(StoreError) -> ArrowRecordBatch? {
        deletesByValue
            ? keys : try written.capture.missing(of: keys, keyColumns: deleted.keyColumns)
    }

    // MARK: Tables without a key

    /// Removes one identical row for each of some rows, and returns those that have none.
    package mutating func remove(_ batch: ArrowRecordBatch) throws(StoreError) -> ArrowRecordBatch {
        var rows: RowMultiset = RowMultiset(batch)
        try written.capture.remove(&rows, at: written.capture.chunks.indices)
        if deletesByValue {
            let stored = try rows.remainder()
            if stored.rowCount > 0 { try deleted.add(stored) }
            return try base.remove(stored, fromChunksOf: snapshot).unmatched
        }
        try base.remove(&rows, at: base.chunks.indices)
        return try rows.remainder()
    }

    /// Removes rows by their ascending positions among the live and dead rows of `capture`.
    package mutating func remove(at positions: [Int]) {
        precondition(!deletesByValue, "only refreshes write such a table, and they name whole rows")
        var (rest, start): (ArraySlice<Int>, Int) = (positions[...], 0)
        func remove(from capture: inout TableCapture) {
            var places: [KeyedTable.Place?] = []
            for (place, chunk) in capture.chunks.enumerated() {
                let end: Int = start + (chunk?.rowCount ?? 0)
                while let position = rest.first, position < end {
                    places.append(
                        KeyedTable.Place(chunk: UInt32(place), row: rest.removeFirst() - start))
                }
                start = end
            }
            _ = capture.kill(places)
        }
        remove(from: &base)
        remove(from: &written.capture)
    }

    /// Adds the snapshot's rows of a shard that is on other nodes. The written rows then have other positions.
    package mutating func include(_ rows: SpillingRows, ofShard shard: Int) {
        origins.append((shard, rows.capture))
        base = TableCapture(uniting: [base, rows.capture])
    }

    /// Whether some of the snapshot's rows are gone.
    package var hasLostRows: Bool { base.rowCount < origins.reduce(0) { $0 + $1.rows.rowCount } }

    /// An estimate of the size of the snapshot's rows that are gone.
    package var removedByteCount: Int {
        zip(origins.flatMap(\.rows.chunks), base.chunks).reduce(0) { sum, pair in
            guard case (let old?, let new?) = pair else { return sum }
            return sum + (old.liveCount - new.liveCount) * old.rows.rowByteCount
        }
    }

    /// Those of `removedRanks` that survive some expiries, by their ranks after those expiries.
    package func removedRanks(after expiries: [RowExpiry]) throws(StoreError) -> [Int: RowRanks] {
        var later = self
        for expiry in expiries {
            for number in origins.indices {
                for (place, chunk) in try later.origins[number].rows.survivors(of: expiry) {
                    later.origins[number].rows.chunks[place] = chunk
                }
            }
            for (place, chunk) in try later.base.survivors(of: expiry) {
                later.base.chunks[place] = chunk
            }
        }
        return later.removedRanks
    }

    /// The snapshot's rows that are gone, by shard.
    package var removedRanks: [Int: RowRanks] {
        var (ranks, rest): ([Int: RowRanks], ArraySlice<RowChunk?>) = ([:], base.chunks[...])
        for (shard, rows) in origins {
            let removed: RowRanks = RowRanks(
                diedBetween: rows.chunks, and: rest.prefix(rows.chunkCount))
            if removed.count > 0 { ranks[shard] = removed }
            rest = rest.dropFirst(rows.chunkCount)
        }
        return ranks
    }
}
