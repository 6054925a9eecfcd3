package import MarbleArrow
import Synchronization

/// A table with a primary key. New rows are in memory: chunks of them, and an index that knows where the row with a
/// key lies. Past a limit they are sealed and written to files, as a sorted run. A row that is overwritten or
/// deleted is marked dead in its chunk, wherever that lies, so that of equal keys at most one row lives.
///
/// The index belongs to the writer alone; what captures share is changed under a lock, for the time
/// that marking rows takes.
package final class KeyedTable: ShardStore, @unchecked Sendable {
    // Unchecked: everything but `content` is touched by the table's one writer only.

    struct Place {
        var chunk: UInt32
        var row: UInt32

        init(chunk: UInt32, row: UInt32) {
            self.chunk = chunk
            self.row = row
        }

        init(chunk: UInt32, row: Int) { self.init(chunk: chunk, row: UInt32(row)) }
    }

    let schema: ArrowSchema
    let keyColumns: [Int]
    let configuration: StoreConfiguration
    let content = Mutex(TableCapture())

    var index = KeyIndex()
    /// The range of the prefixes of all keys that `index` may know.
    var memoryPrefixes: ClosedRange<UInt64>?
    /// The keys of each chunk in memory, by the chunk's place in `content`.
    var keys: [ChunkKeys?] = []
    var freePlaces: [UInt32] = []
    var incoming = WaitingChunks()
    var small = WaitingChunks()
    /// Full chunks that have lost half of their rows; the next changes compact them first.
    var hollow: [UInt32] = []
    /// A change whose rows come in parts, until all of them are there.
    var staged: StagedRows?
    /// Rows that the index leads to, though they don't count any more; the next changes clear them.
    var stale = StaleRows()
    /// Rows that the current change kills, if they live; kept to reuse its memory.
    private var dead: [Place] = []

    /// Where rows are found that `index` doesn't lead to.
    var unindexedKeys = UnindexedKeys()
    /// Set by `replacedRows` for the write that follows it.
    var located: LocatedRows?
    /// What has changed since the last seal.
    var unsealed = UnsealedChanges()
    /// Jobs whose files aren't in place, in the order in which they were decided on.
    var openJobs: [RunJob] = []
    var newJobs: [RunJob] = []
    package private(set) var failure: StoreError?

    /// - Parameter keyColumns: the positions of the key's columns, in the key's order.
    package init(schema: ArrowSchema, keyColumns: [Int], configuration: StoreConfiguration) {
        self.schema = schema
        self.keyColumns = keyColumns
        self.configuration = configuration
        unsealed.lastRunID = configuration.columns?.runIDFloor ?? 0
    }

    package func successor(with columns: ColumnHistory) -> KeyedTable {
        precondition(staged == nil, "the columns change while rows are staged")
        var configuration: StoreConfiguration = configuration
        configuration.columns = columns
        let next = KeyedTable(
            schema: columns.schema, keyColumns: columns.keyColumns, configuration: configuration)
        let adapted: TableCapture = columns.adapt(capture(), from: self.configuration.columns)
        next.content.withLock { $0 = adapted }
        swap(&next.index, &index)
        swap(&next.keys, &keys)
        swap(&next.stale, &stale)
        swap(&next.unindexedKeys, &unindexedKeys)
        swap(&next.openJobs, &openJobs)
        swap(&next.newJobs, &newJobs)
        (next.memoryPrefixes, next.freePlaces) = (memoryPrefixes, freePlaces)
        (next.incoming, next.small, next.hollow) = (incoming, small, hollow)
        (next.unsealed, next.failure) = (unsealed, failure)
        next.unsealed.lastRunID = max(unsealed.lastRunID, columns.runIDFloor)
        return next
    }

    package func capture() -> TableCapture {
        content.withLock { $0 }
    }

    package func takesPromptly(batchCount: Int, rowCount: Int, byteCount: Int) -> Bool {
        hollow.isEmpty && stale.isEmpty && !openJobs.contains(where: \.isFinished)
            && index.hasRoom(for: rowCount)
            // Rows of files may have to be read from the disk.
            && (unindexedKeys.files.isEmpty && unindexedKeys.memory.isEmpty || rowCount <= 16)
            && !configuration.isDue(
                incoming: incoming.weight.with(batchCount, rowCount: rowCount, byteCount: byteCount)
            )
            && !configuration.isSealDue(unsealed.with(rowCount: rowCount, byteCount: byteCount))
    }

    package func upsert(_ batch: ArrowRecordBatch, version: UInt64) {
        upsert(batch, countedByteCount: batch.byteCount, version: version)
    }

    package func upsert(_ joined: JoinedRows) {
        upsert(joined.rows, countedByteCount: joined.byteCount, version: joined.version)
    }

    private func upsert(_ batch: ArrowRecordBatch, countedByteCount: Int, version: UInt64) {
        tidyUp()
        guard batch.rowCount > 0 else { return content.withLock { $0.version = version } }
        let byteCount = batch.byteCount
        let known: [Place]? = takeLocated(for: batch, keyColumns: keyColumns)
        let (sorted, batchKeys) = inKeyOrder(batch, byteCount: byteCount)
        let unindexed = known == nil ? unindexedKeys.narrowed(to: batchKeys) : UnindexedKeys()
        dead += known ?? []
        let isLast = comesLast(batch, batchKeys, byteCount: byteCount)
        let place = takePlace(for: batchKeys)
        var newRows: [UInt32] = []
        if !isLast {
            index.reserve(batchKeys.count)
            let hasHidden = staged != nil || !stale.isEmpty
            Self.enter(
                batchKeys, at: place, seed: configuration.hashSeed, in: &index, keys,
                replaced: &dead, new: &newRows
            ) { !hasHidden || isVisible($0) }
        } else {
            unindexedKeys.addChunk(batchKeys, at: place)
            if !unindexed.isEmpty { newRows = Array(0..<UInt32(batchKeys.count)) }
        }
        forEachUnindexed(in: unindexed, rows: newRows, of: batchKeys) { _, place in
            dead.append(place)
        }
        _ = publish(sorted, batchKeys, at: place, version: version)
        // As the batch came: all nodes seal at the same entry, also those that don't sort.
        noteChange(rowCount: batch.rowCount, byteCount: countedByteCount)
    }

    /// The places of the live rows with the keys of a batch, if `replacedRows` has just found them.
    private func takeLocated(for batch: ArrowRecordBatch, keyColumns: [Int]) -> [Place]? {
        guard let located = located.take() else { return nil }
        let keys = ChunkKeys(of: batch, columns: keyColumns)
        return content.withLock { located.places(of: keys, in: $0) }
    }

    /// Whether a batch becomes a full chunk, and its keys ascend and all come behind those that the memory has.
    private func comesLast(
        _ batch: ArrowRecordBatch, _ batchKeys: ChunkKeys, byteCount: Int
    ) -> Bool {
        configuration.level(rowCount: batch.rowCount, byteCount: byteCount) == .full
            && staged == nil && batchKeys.prefixes.lowerBound > memoryPrefixes?.upperBound ?? 0
            && batchKeys.areAscending
    }

    /// Leads the keys of a chunk's rows to it. Static, so that the table's properties are accessed once for all rows.
    ///
    /// - Parameters:
    ///   - replaced: gets the places that keys led to before.
    ///   - new: gets the rows whose keys weren't there.
    private static func enter(
        _ batchKeys: ChunkKeys, at place: UInt32, seed: UInt64, in index: inout KeyIndex,
        _ keys: [ChunkKeys?], replaced: inout [Place], new: inout [UInt32],
        where isVisible: (KeyIndex.Slot) -> Bool
    ) {
        let hashes = batchKeys.hashes(0..<batchKeys.count, seed: seed)
        new.reserveCapacity(index.absentCount(of: hashes))
        for (row, hash) in hashes.enumerated() {
            let position = batchKeys.withKey(row) { key in
                index.find(hash: hash) { hasKey(key, $0, in: keys) && isVisible($0) }
            }
            if let position {
                let slot = index[position]
                replaced.append(Place(chunk: slot.chunk, row: slot.row))
                index.move(position, chunk: place, row: UInt32(row))
            } else {
                index.insert(hash: hash, chunk: place, row: UInt32(row))
                new.append(UInt32(row))
            }
        }
    }

    package func insert(_ batch: ArrowRecordBatch, version: UInt64) throws(StoreError) {
        noteChange(rowCount: batch.rowCount, byteCount: try add(batch, version: version))
    }

    package func checkInsert(_ batch: ArrowRecordBatch) throws(StoreError) {
        tidyUp()
        let batchKeys = ChunkKeys(of: batch, columns: keyColumns)
        try batchKeys.checkUnique(in: batch, keyColumns)
        let unindexedRow = firstUnindexedRow(of: batchKeys)
        for row in 0..<batchKeys.count {
            let hash = batchKeys.hash(row, seed: configuration.hashSeed)
            guard row == unindexedRow || find(hash: hash, row: row, of: batchKeys) != nil else {
                continue
            }
            throw Self.keyExists(row, batch.shownKey(row, keyColumns))
        }
    }

    /// A snapshot has no row whose key another one has, so none is looked for in files.
    package func restore(_ batch: ArrowRecordBatch, version: UInt64) throws(StoreError) {
        guard batch.rowCount > 0 else { return content.withLock { $0.version = version } }
        let batchKeys = ChunkKeys(of: batch, columns: keyColumns)
        let isLast = comesLast(batch, batchKeys, byteCount: batch.byteCount)
        let place = takePlace(for: batchKeys)
        if isLast {
            unindexedKeys.addChunk(batchKeys, at: place)
        } else {
            var newRows: [UInt32] = []
            index.reserve(batchKeys.count)
            Self.enter(
                batchKeys, at: place, seed: configuration.hashSeed, in: &index, keys,
                replaced: &dead, new: &newRows
            ) { _ in true }
            guard newRows.count == batchKeys.count else {
                dead = []
                throw StoreError(.keyRepeats, "a snapshot has a duplicate key")
            }
        }
        _ = publish(batch, batchKeys, at: place, version: version)
    }

    /// Adds rows with new keys, and returns how many bytes they have.
    private func add(_ batch: ArrowRecordBatch, version: UInt64) throws(StoreError) -> Int {
        tidyUp()
        guard batch.rowCount > 0 else {
            content.withLock { $0.version = version }
            return 0
        }
        let batchKeys = ChunkKeys(of: batch, columns: keyColumns)
        let unindexedRow = firstUnindexedRow(of: batchKeys)
        let isLast: Bool =
            unindexedRow == nil && comesLast(batch, batchKeys, byteCount: batch.byteCount)
        let place = takePlace(for: batchKeys)
        guard !isLast else {
            unindexedKeys.addChunk(batchKeys, at: place)
            return publish(batch, batchKeys, at: place, version: version)
        }
        index.reserve(batchKeys.count)
        for row in 0..<batchKeys.count {
            let hash = batchKeys.hash(row, seed: configuration.hashSeed)
            let position = find(hash: hash, row: row, of: batchKeys)
            if position != nil || row == unindexedRow {
                let earlier = position.map { index[$0] }
                for added in 0..<row { removeFromIndex(added, of: batchKeys, at: place) }
                givePlaceBack(place)
                let key = batch.shownKey(row, keyColumns)
                if let earlier, earlier.chunk == place {
                    throw Self.keyRepeats(row, Int(earlier.row), key)
                }
                throw Self.keyExists(row, key)
            }
            index.insert(hash: hash, chunk: place, row: UInt32(row))
        }
        return publish(batch, batchKeys, at: place, version: version)
    }

    package func delete(
        _ batch: ArrowRecordBatch, keyColumns: [Int], version: UInt64
    ) throws(StoreError) -> Int {
        tidyUp()
        let known: [Place]? = takeLocated(for: batch, keyColumns: keyColumns)
        let batchKeys = ChunkKeys(of: batch, columns: keyColumns)
        let unindexed = known == nil ? unindexedKeys.narrowed(to: batchKeys) : UnindexedKeys()
        dead += known ?? []
        var newRows: [UInt32] = []
        for row in 0..<batchKeys.count {
            let hash = batchKeys.hash(row, seed: configuration.hashSeed)
            if let position = find(hash: hash, row: row, of: batchKeys) {
                let slot = index[position]
                dead.append(Place(chunk: slot.chunk, row: slot.row))
                index.remove(at: position)
            } else if !unindexed.isEmpty {
                newRows.append(UInt32(row))
            }
        }
        forEachUnindexed(in: unindexed, rows: newRows, of: batchKeys) { _, place in
            dead.append(place)
        }
        let (count, emptied) = content.withLock { content in
            content.version = version
            return bury(in: &content)
        }
        hollow += emptied
        mergeWhereDue()
        noteChange(rowCount: count, byteCount: 0)
        return count
    }

    // MARK: Refusals

    // Messages are part of the outcome, which all replicas agree on: they depend on the rows alone, not on
    // where they lie.

    static func keyExists(_ row: Int, _ key: String) -> StoreError {
        StoreError(
            .keyExists, "the key\(key) of the batch's row \(row) exists already", shownKey: key)
    }

    static func keyRepeats(_ row: Int, _ earlier: Int, _ key: String) -> StoreError {
        StoreError(
            .keyRepeats, "row \(row) of the batch has the key\(key) of row \(earlier)",
            shownKey: key)
    }

    // MARK: Index

    /// The index's position of the key of `row`, or nil if there is no such row in memory.
    @inline(__always)
    func find(hash: UInt32, row: Int, of batchKeys: ChunkKeys) -> Int? {
        find(hash: hash, row: row, of: batchKeys) { slot in
            (staged == nil && stale.isEmpty) || isVisible(slot)
        }
    }

    @inline(__always)
    func find(
        hash: UInt32, row: Int, of batchKeys: ChunkKeys, where counts: (KeyIndex.Slot) -> Bool
    ) -> Int? {
        batchKeys.withKey(row) { key in
            index.find(hash: hash) { slot in Self.hasKey(key, slot, in: keys) && counts(slot) }
        }
    }

    /// Whether the row that a slot leads to has a key.
    @inline(__always)
    private static func hasKey(
        _ key: UnsafeRawBufferPointer, _ slot: KeyIndex.Slot, in keys: [ChunkKeys?]
    ) -> Bool {
        keys[Int(slot.chunk)]?.withKey(Int(slot.row)) {
            $0.count == key.count && ChunkKeys.compare($0, key) == 0
        } ?? false
    }

    private func removeFromIndex(_ row: Int, of batchKeys: ChunkKeys, at place: UInt32) {
        let hash = batchKeys.hash(row, seed: configuration.hashSeed)
        let position = index.find(hash: hash) { $0.chunk == place && $0.row == UInt32(row) }
        if let position { index.remove(at: position) }
    }

    /// A batch with its keys: in their order if it stays as it is, while small ones are sorted when they are merged.
    func inKeyOrder(
        _ batch: ArrowRecordBatch, byteCount: Int
    ) -> (batch: ArrowRecordBatch, keys: ChunkKeys) {
        let keys = ChunkKeys(of: batch, columns: keyColumns)
        guard configuration.level(rowCount: batch.rowCount, byteCount: byteCount) == .full
        else { return (batch, keys) }
        return KeySort.sorted(batch, keys) ?? (batch, keys)
    }

    // MARK: Rows that the index doesn't know

    /// Calls `body` with the unindexed rows that live and have the keys of some rows: at most one for each.
    ///
    /// Each index and file is asked for all keys in turn, so that the processor waits for the memory of several at
    /// a time; but not for those whose row was found.
    func forEachUnindexed(
        in unindexed: UnindexedKeys, rows: [UInt32], of batchKeys: ChunkKeys,
        _ body: (_ row: Int, Place) -> Void
    ) {
        if unindexed.isEmpty || rows.isEmpty { return }
        var sought = SoughtKeys(batchKeys, rows: rows)
        func settle(_ found: [(position: Int, place: Place)]) {
            if found.isEmpty { return }
            let live = content.withLock { content in
                found.filter {
                    content.chunks[Int($0.place.chunk)]?.isLive(Int($0.place.row)) == true
                }
            }
            for (position, place) in live { body(Int(rows[position]), place) }
            sought.close(live.lazy.map(\.position))
        }
        for chunk in unindexed.chunks {
            guard let chunkRows = content.withLock({ $0.chunks[Int(chunk.place)]?.rows }) else {
                continue
            }
            settle(
                chunkRows.rows(of: sought, in: chunk.prefixes).map { found in
                    (found.position, Place(chunk: chunk.place, row: found.row))
                })
        }
        for memory in unindexed.memory.reversed() {
            var found: [(position: Int, place: Place)] = []
            let hashes = sought.open.map {
                batchKeys.hash(Int(rows[$0]), seed: configuration.hashSeed)
            }
            guard memory.index.absentCount(of: hashes) < hashes.count else { continue }
            for (position, hash) in zip(sought.open, hashes) {
                let row = Int(rows[position])
                memory.index.forEach(hash: hash) { slot in
                    let isSame = batchKeys.withKey(row) { Self.hasKey($0, slot, in: keys) }
                    if isSame { found.append((position, Place(chunk: slot.chunk, row: slot.row))) }
                }
            }
            settle(found)
        }
        if unindexed.files.isEmpty { return }
        var (keyCount, passedCount, foundCount) = (0, 0, 0)
        for file in unindexed.files {
            do throws(StoreError) {
                let passed = try file.file.mayHave(sought)
                keyCount += sought.open.count
                passedCount += passed.count
                let found = try file.file.find(
                    passed, of: sought, noting: configuration.files?.directory.lookups)
                foundCount += found.count
                settle(
                    found.map { ($0.position, Place(chunk: file.places[$0.chunk], row: $0.row)) })
            } catch {
                fail(error)
            }
        }
        configuration.files?.directory.counters.add { values in
            values.keyCount += keyCount
            values.passedKeyCount += passedCount
            values.foundKeyCount += foundCount
        }
    }

    /// The first row whose key an unindexed row has that lives.
    func firstUnindexedRow(of batchKeys: ChunkKeys) -> Int? {
        let unindexed = unindexedKeys.narrowed(to: batchKeys)
        var first: Int?
        forEachUnindexed(
            in: unindexed, rows: (0..<batchKeys.count).map { UInt32($0) }, of: batchKeys
        ) {
            row, _ in first = min(first ?? row, row)
        }
        return first
    }

    /// From now on the table's content is unknown.
    func fail(_ error: StoreError) {
        if failure == nil { failure = error }
    }

    // MARK: Chunks

    /// A place for a chunk, in `keys` and, once it is published, in `content`.
    ///
    /// - Parameter chunkKeys: nil for rows in files.
    func takePlace(for chunkKeys: ChunkKeys?) -> UInt32 {
        if let chunkKeys, chunkKeys.count > 0 {
            let (new, old) = (chunkKeys.prefixes, memoryPrefixes)
            memoryPrefixes =
                min(
                    new.lowerBound, old?.lowerBound ?? .max)...max(
                    new.upperBound, old?.upperBound ?? 0)
        }
        if let place = freePlaces.popLast() {
            keys[Int(place)] = chunkKeys
            return place
        }
        keys.append(chunkKeys)
        return UInt32(keys.count - 1)
    }

    func givePlaceBack(_ place: UInt32) {
        clearStale(at: place)
        staged?.replaced[place] = nil
        keys[Int(place)] = nil
        freePlaces.append(place)
    }

    /// Makes a batch and the deaths that it brings visible, and returns how many bytes it has.
    private func publish(
        _ batch: ArrowRecordBatch, _ batchKeys: ChunkKeys, at place: UInt32, version: UInt64
    ) -> Int {
        let rows = ChunkRows(
            batch: batch, keyColumns: keyColumns, keys: batchKeys,
            in: configuration.files?.directory)
        replaceWhereStaged(rows.keys, at: place)
        let level = configuration.level(
            rowCount: rows.rowCount, byteCount: rows.byteCount)
        let chunk = RowChunk(rows, level: level)
        hollow += content.withLock { content in
            put(chunk, at: place, in: &content)
            content.rowCount += chunk.rowCount
            content.version = version
            return bury(in: &content).emptied
        }
        switch level {
        case .incoming: incoming.add(chunk, at: place)
        case .small: small.add(chunk, at: place)
        case .full, .sealed: break
        }
        mergeWhereDue()
        return rows.byteCount
    }

    func put(_ chunk: RowChunk?, at place: UInt32, in content: inout TableCapture) {
        while Int(place) >= content.chunks.count { content.chunks.append(nil) }
        content.chunks[Int(place)] = chunk
    }

    /// Marks the rows in `dead` that live. Returns how many they are, and the full chunks of which less than half is
    /// left by it.
    private func bury(in content: inout TableCapture) -> (count: Int, emptied: [UInt32]) {
        var emptied: [UInt32] = []
        var count = 0
        for place in dead {
            let chunk = Int(place.chunk)
            guard content.chunks[chunk]?.isLive(Int(place.row)) == true else { continue }
            content.chunks[chunk]?.kill(Int(place.row))
            count += 1
            if let left = content.chunks[chunk], left.level == .full,
                left.liveCount == left.rowCount / 2
            {
                emptied.append(place.chunk)
            }
        }
        content.rowCount -= count
        if dead.capacity > 1 << 16 { dead = [] } else { dead.removeAll(keepingCapacity: true) }
        return (count, emptied)
    }
}

extension ArrowRecordBatch {
    /// The key of a row in brackets, behind a space; empty if it is long.
    func shownKey(_ row: Int, _ keyColumns: [Int]) -> String {
        let values = keyColumns.map { columns[$0].shownValue(at: row) }
        let text = values.compactMap { $0 }.joined(separator: ", ")
        return values.contains(nil) || text.utf8.count > 256 ? "" : " (\(text))"
    }
}

/// Chunks that wait to be merged.
struct WaitingChunks {
    var places: [UInt32] = []
    var weight = ChunkWeight()

    mutating func add(_ chunk: RowChunk, at place: UInt32) {
        places.append(place)
        weight.add(chunk)
    }
}
