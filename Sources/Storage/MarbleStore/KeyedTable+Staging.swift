package import MarbleArrow
import Synchronization

/// A change whose rows come in parts. Their keys go into the index as they come, and the rows that they will
/// replace are remembered, so that little is left to do when the change becomes visible.
///
/// Other changes go on meanwhile: what they write under a staged key is replaced, too, and merges move
/// what is remembered along with the rows. So the index may have a key up to three times: for the row that is
/// visible, for a staged one, and for rows that don't count any more (`StaleRows`).
struct StagedRows {
    let change: StagedChange
    /// By their places. Of equal keys only the last one's row lives.
    var chunks = PlaceMap<RowChunk>()
    /// The visible rows whose keys are staged, by their chunks' places. Some may be dead already.
    var replaced = PlaceMap<RowSet>()
    /// How many rows came before those of a chunk, by the chunks' places.
    var rowsBefore = PlaceMap<Int>()
    /// For an insert, the first two rows with the same key, if there are any.
    var repetition: StoreError?
    var rowCount = 0
    var byteCount = 0

    mutating func replace(_ row: Int, of rowCount: Int, at place: UInt32) {
        replaced.update(place, default: RowSet(rowCount: rowCount)) { $0.insert(row) }
    }
}

/// Rows that the index still leads to, though they don't count any more.
struct StaleRows {
    /// By their chunks' places.
    var rows: [UInt32: RowSet] = [:]
    /// Places without a chunk, which are given back with their last stale row.
    var abandoned: Set<UInt32> = []

    var isEmpty: Bool { rows.isEmpty }
}

extension KeyedTable {
    package func stage(_ batch: ArrowRecordBatch, for change: StagedChange) {
        tidyUp()
        if staged == nil { staged = StagedRows(change: change) }
        guard batch.rowCount > 0 else { return }
        let byteCount = batch.byteCount
        staged?.byteCount += byteCount
        var (batch, columns) = (batch, keyColumns)
        let batchKeys: ChunkKeys
        switch change {
        case .upsert: (batch, batchKeys) = inKeyOrder(batch, byteCount: byteCount)
        // Refusals name rows as they came.
        case .insert: batchKeys = ChunkKeys(of: batch, columns: columns)
        case .delete(let keyColumns):
            columns = keyColumns
            batchKeys = ChunkKeys(of: batch, columns: columns)
        }
        let place = takePlace(for: batchKeys)
        content.withLock { put(nil, at: place, in: &$0) }
        index.reserve(batchKeys.count)
        let rows = ChunkRows(
            batch: batch, keyColumns: columns, keys: batchKeys, in: configuration.files?.directory)
        staged?.chunks[place] = RowChunk(rows, level: .full)
        let rowsBefore = staged?.rowCount ?? 0
        staged?.rowsBefore[place] = rowsBefore
        staged?.rowCount += batch.rowCount
        let unindexed = unindexedKeys.narrowed(to: batchKeys)
        var newRows: [UInt32] = []
        for row in 0..<batchKeys.count {
            let hash = batchKeys.hash(row, seed: configuration.hashSeed)
            if let position = find(hash: hash, row: row, of: batchKeys) {
                let slot = index[position]
                staged?.replace(
                    Int(slot.row), of: keys[Int(slot.chunk)]?.count ?? 0, at: slot.chunk)
            } else if !unindexed.isEmpty {
                newRows.append(UInt32(row))
            }
            if let position = findStaged(hash: hash, row: row, of: batchKeys) {
                let slot = index[position]
                staged?.chunks.update(slot.chunk) { $0.kill(Int(slot.row)) }
                if change == .insert, staged?.repetition == nil {
                    let earlier = (staged?.rowsBefore[slot.chunk] ?? 0) + Int(slot.row)
                    staged?.repetition = Self.keyRepeats(
                        rowsBefore + row, earlier, batch.shownKey(row, keyColumns))
                }
                index.move(position, chunk: place, row: UInt32(row))
            } else {
                index.insert(hash: hash, chunk: place, row: UInt32(row))
            }
        }
        forEachUnindexed(in: unindexed, rows: newRows, of: batchKeys) { _, place in
            staged?.replace(Int(place.row), of: 0, at: place.chunk)
        }
    }

    package func finishStaged(version: UInt64) throws(StoreError) -> Int {
        guard let staged else {
            content.withLock { $0.version = version }
            return 0
        }
        if staged.change == .insert,
            let refusal = staged.repetition ?? (replacesAny(staged) ? keyExists(staged) : nil)
        {
            discardStaged()
            throw refusal
        }
        self.staged = nil
        var isDelete = false
        if case .delete = staged.change { isDelete = true }
        let replacedCount = content.withLock { content in
            let count = bury(staged.replaced, in: &content)
            content.rowCount -= count
            content.version = version
            guard !isDelete else { return count }
            for (place, chunk) in staged.chunks.entries {
                content.rowCount += chunk.liveCount
                put(chunk, at: place, in: &content)
                if chunk.liveCount <= chunk.rowCount / 2 { hollow.append(place) }
            }
            return count
        }
        guard isDelete else {
            noteChange(rowCount: staged.rowCount, byteCount: staged.byteCount)
            return staged.rowCount
        }
        abandon(staged.chunks)
        noteChange(rowCount: replacedCount, byteCount: 0)
        return replacedCount
    }

    package func discardStaged() {
        guard let staged else { return }
        self.staged = nil
        abandon(staged.chunks)
    }

    // MARK: Beside other changes

    /// Whether a slot of the index leads to a row that is in the table.
    func isVisible(_ slot: KeyIndex.Slot) -> Bool {
        staged?.chunks.has(slot.chunk) != true
            && stale.rows[slot.chunk]?.contains(Int(slot.row)) != true
    }

    private func findStaged(hash: UInt32, row: Int, of batchKeys: ChunkKeys) -> Int? {
        find(hash: hash, row: row, of: batchKeys) { staged?.chunks.has($0.chunk) == true }
    }

    /// A change that comes between the parts of a staged one is replaced by it where keys are equal.
    func replaceWhereStaged(_ batchKeys: ChunkKeys?, at place: UInt32) {
        guard staged != nil, let batchKeys else { return }
        for row in 0..<batchKeys.count {
            let hash = batchKeys.hash(row, seed: configuration.hashSeed)
            guard findStaged(hash: hash, row: row, of: batchKeys) != nil else { continue }
            staged?.replace(row, of: batchKeys.count, at: place)
        }
    }

    /// Names the first row whose key exists, if it is among the first ones: looking for the keys of all rows
    /// again would hold up other changes.
    private func keyExists(_ staged: StagedRows) -> StoreError {
        let chunks = staged.chunks.entries.map { place, chunk in
            (place: place, rowsBefore: staged.rowsBefore[place] ?? 0, batch: chunk.rows.batch)
        }
        for chunk in chunks.sorted(by: { $0.rowsBefore < $1.rowsBefore }) {
            guard let chunkKeys = keys[Int(chunk.place)] else { continue }
            let unindexedRow = firstUnindexedRow(of: chunkKeys)
            for row in 0..<chunkKeys.count {
                guard chunk.rowsBefore + row < Self.namedRowCountMax else { break }
                let hash = chunkKeys.hash(row, seed: configuration.hashSeed)
                if find(hash: hash, row: row, of: chunkKeys) != nil || row == unindexedRow {
                    return Self.keyExists(
                        chunk.rowsBefore + row, chunk.batch.shownKey(row, keyColumns))
                }
            }
        }
        return StoreError(
            .keyExists,
            "the key of one of the batch's rows after row \(Self.namedRowCountMax - 1) exists already"
        )
    }

    /// Among how many rows `keyExists` looks. The same on all replicas, as the message depends on it.
    private static let namedRowCountMax = 1 << 16

    private func replacesAny(_ staged: StagedRows) -> Bool {
        content.withLock { content in
            staged.replaced.entries.contains { place, rows in
                guard let chunk = content.chunks[Int(place)] else { return false }
                var isAnyLive = false
                rows.forEach { isAnyLive = isAnyLive || chunk.isLive($0) }
                return isAnyLive
            }
        }
    }

    /// Marks rows dead that a staged change replaces.
    ///
    /// - Returns: how many of them lived.
    private func bury(_ replaced: PlaceMap<RowSet>, in content: inout TableCapture) -> Int {
        var count = 0
        for (place, rows) in replaced.entries {
            guard let before = content.chunks[Int(place)] else { continue }
            var buried = stale.rows[place] ?? RowSet(rowCount: before.rowCount)
            content.chunks[Int(place)] = nil
            var chunk = before
            rows.forEach { row in
                guard chunk.isLive(row) else { return }
                chunk.kill(row)
                buried.insert(row)
            }
            content.chunks[Int(place)] = chunk
            guard chunk.liveCount < before.liveCount else { continue }
            count += before.liveCount - chunk.liveCount
            if chunk.level == .sealed { continue }
            stale.rows[place] = buried
            let half = chunk.rowCount / 2
            if chunk.level == .full, before.liveCount > half, chunk.liveCount <= half {
                hollow.append(place)
            }
        }
        return count
    }

    // MARK: Stale rows

    /// Gives up chunks that aren't in the table, but in the index.
    private func abandon(_ chunks: PlaceMap<RowChunk>) {
        for (place, chunk) in chunks.entries {
            var rows = RowSet(rowCount: chunk.rowCount)
            chunk.forEachLiveRun { run in
                for row in run { rows.insert(row) }
            }
            stale.rows[place] = rows
            stale.abandoned.insert(place)
        }
    }

    /// Clears the index of about so many stale rows.
    func clearStale(rowCount: Int) {
        var cleared = 0
        while cleared < rowCount, let (place, _) = stale.rows.first {
            cleared += clearStale(at: place, rowCount: rowCount - cleared)
            guard stale.rows[place] == nil, stale.abandoned.remove(place) != nil else { continue }
            givePlaceBack(place)
        }
    }

    /// Clears the index of a chunk's stale rows, before another chunk takes its place.
    func clearStale(at place: UInt32) {
        guard !stale.isEmpty else { return }
        _ = clearStale(at: place, rowCount: .max)
    }

    private func clearStale(at place: UInt32, rowCount: Int) -> Int {
        guard var rows = stale.rows.removeValue(forKey: place), let chunkKeys = keys[Int(place)]
        else { return 0 }
        let count = rows.removeLast(rowCount) { row in
            let hash = chunkKeys.hash(row, seed: configuration.hashSeed)
            let position = index.find(hash: hash) { $0.chunk == place && $0.row == UInt32(row) }
            if let position { index.remove(at: position) }
        }
        if !rows.isUsedUp { stale.rows[place] = rows }
        return count
    }
}

/// Values by the places of chunks, which are small numbers.
struct PlaceMap<Value> {
    private var values: [Value?] = []

    subscript(place: UInt32) -> Value? {
        get { Int(place) < values.count ? values[Int(place)] : nil }
        set {
            if newValue != nil { makeRoom(for: place) }
            guard Int(place) < values.count else { return }
            values[Int(place)] = newValue
        }
    }

    @inline(__always)
    func has(_ place: UInt32) -> Bool {
        Int(place) < values.count && values[Int(place)] != nil
    }

    var entries: some Sequence<(UInt32, Value)> {
        values.indices.lazy.compactMap { place in values[place].map { (UInt32(place), $0) } }
    }

    /// Changes a value in its place, without a copy.
    mutating func update(
        _ place: UInt32, default initial: @autoclosure () -> Value, _ body: (inout Value) -> Void
    ) {
        makeRoom(for: place)
        if values[Int(place)] == nil { values[Int(place)] = initial() }
        update(place, body)
    }

    mutating func update(_ place: UInt32, _ body: (inout Value) -> Void) {
        guard Int(place) < values.count else { return }
        Self.change(&values[Int(place)], body)
    }

    private static func change(_ value: inout Value?, _ body: (inout Value) -> Void) {
        if value != nil { body(&value!) }
    }

    private mutating func makeRoom(for place: UInt32) {
        guard Int(place) >= values.count else { return }
        values += [Value?](repeating: nil, count: Int(place) + 1 - values.count)
    }
}
