import MarbleArrow
import Synchronization

/// Merging many small chunks into few large ones, and getting rid of dead rows. The content stays
/// the same; captures keep the chunks that they have.
extension KeyedTable {
    func mergeWhereDue() {
        // A capture has no index, so a lookup in it visits each chunk.
        if configuration.isDue(incoming: incoming.weight)
            || incoming.places.count >= configuration.keyedIncomingChunkCount
        {
            let places = incoming.places
            incoming = WaitingChunks()
            merge(places, atLeast: .small)
        }
        if configuration.isDue(small: small.weight) || areSmallChunksMostlyDead {
            let places = small.places
            small = WaitingChunks()
            merge(places, atLeast: .small)
        }
    }

    /// Whether the small chunks have many times more rows than the table, because its rows are overwritten. Otherwise a table
    /// with few rows would grow for hours, until its dead rows filled a chunk.
    private var areSmallChunksMostlyDead: Bool {
        incoming.places.isEmpty && small.places.count > 1
            && small.weight.rowCount > 6 * content.withLock { $0.rowCount }
    }

    /// Merges all chunks that wait for it.
    func mergeAll() {
        for places in [incoming.places, small.places] where places.count > 1 {
            merge(places, atLeast: .small)
        }
        incoming = WaitingChunks()
        small = WaitingChunks()
    }

    /// Rewrites full chunks of which less than half is left, and clears the index of rows that don't count
    /// any more: some of them, as a large change may leave more than the next small one should wait for.
    func tidyUp() {
        var rowCount = 0
        while rowCount < configuration.tidiedRowCount, let place = hollow.popLast() {
            rowCount += keys[Int(place)]?.count ?? 0
            merge([place], atLeast: .small)
        }
        if !stale.isEmpty { clearStale(rowCount: configuration.tidiedRowCount) }
    }

    /// Makes one chunk of what lives in several. It waits for further merges if it is still small.
    private func merge(_ places: [UInt32], atLeast level: RowChunk.Level) {
        for place in places { indexRows(at: place) }
        let sources = content.withLock { content in
            places.map { content.chunks[Int($0)] }
        }
        var sort = KeySort(schema: schema)
        var sorted: [UInt32] = []
        for (place, chunk) in zip(places, sources) {
            guard let chunk, let chunkKeys = chunk.rows.keys, chunk.liveCount > 0 else { continue }
            do throws(ArrowError) { try sort.add(chunk, chunkKeys) } catch { return }
            sorted.append(place)
        }
        guard !sorted.isEmpty else { return remove(places) }
        // Where rows can't be merged (more than 2 GiB of text in a column), they stay as they are.
        guard let (batch, mergedKeys) = try? sort.finish() else { return }
        let rows = ChunkRows(
            batch: batch, keyColumns: keyColumns, keys: mergedKeys,
            in: configuration.files?.directory)
        let moved = sort.rows.map { Place(chunk: sorted[Int($0.source)], row: $0.row) }
        replace(places, by: rows, moved: moved)
    }

    /// Leads the index to the live rows of a chunk in memory that it doesn't know.
    private func indexRows(at place: UInt32) {
        let position = unindexedKeys.chunks.firstIndex { $0.place == place && $0.runID == nil }
        guard let position else { return }
        unindexedKeys.chunks.remove(at: position)
        guard let chunkKeys = keys[Int(place)],
            let chunk = content.withLock({ $0.chunks[Int(place)] })
        else { return }
        index.reserve(chunk.liveCount)
        chunk.forEachLiveRun { run in
            let hashes = chunkKeys.hashes(run, seed: configuration.hashSeed)
            for (row, hash) in zip(run, hashes) {
                index.insert(hash: hash, chunk: place, row: UInt32(row))
            }
        }
    }

    private func replace(_ places: [UInt32], by rows: ChunkRows, moved: [Place]) {
        guard let chunkKeys = rows.keys else { return }
        let target = takePlace(for: chunkKeys)
        Self.lead(moved, to: target, chunkKeys, seed: configuration.hashSeed, in: &index)
        if let replaced = staged?.replaced {
            for (row, place) in moved.enumerated()
            where replaced[place.chunk]?.contains(Int(place.row)) == true {
                staged?.replace(row, of: moved.count, at: target)
            }
        }
        var level = configuration.level(rowCount: rows.rowCount, byteCount: rows.byteCount)
        if level == .incoming { level = .small }
        let chunk = RowChunk(rows, level: level)
        content.withLock { content in
            put(chunk, at: target, in: &content)
            for place in places { content.chunks[Int(place)] = nil }
        }
        for place in places { givePlaceBack(place) }
        if level == .small { small.add(chunk, at: target) }
    }

    /// Leads the keys of rows that were merged to the chunk that they are in now. Static, so that the table's
    /// properties are accessed once for all rows.
    ///
    /// - Parameter moved: where each row of the chunk lay before.
    private static func lead(
        _ moved: [Place], to target: UInt32, _ chunkKeys: ChunkKeys, seed: UInt64,
        in index: inout KeyIndex
    ) {
        // As many slots as the processor's cache takes.
        let blockRowCount = 1024
        for first in stride(from: 0, to: moved.count, by: blockRowCount) {
            let rows = first..<min(first + blockRowCount, moved.count)
            let hashes = chunkKeys.hashes(rows, seed: seed)
            let absentCount = index.absentCount(of: hashes)
            precondition(absentCount == 0, "the index doesn't know \(absentCount) rows that live")
            for (row, hash) in zip(rows, hashes) {
                let place = moved[row]
                let position = index.find(hash: hash) {
                    $0.chunk == place.chunk && $0.row == place.row
                }
                guard let position else {
                    preconditionFailure(
                        """
                        row \(place.row) of chunk \(place.chunk) is live, but is missing from the \
                        index of \(index.count) keys
                        """)
                }
                index.move(position, chunk: target, row: UInt32(row))
            }
        }
    }

    private func remove(_ places: [UInt32]) {
        content.withLock { content in
            for place in places { content.chunks[Int(place)] = nil }
        }
        for place in places { givePlaceBack(place) }
    }
}
