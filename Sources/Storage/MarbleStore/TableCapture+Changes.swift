package import MarbleArrow

/// Changes of a capture alone, as they would be of its table: a transaction sees what it has written before others do.
extension TableCapture {
    /// How many chunks there are: what is added next gets this place.
    package var chunkCount: Int { chunks.count }

    /// Adds rows; a row whose key exists takes the other's place, the last of equal keys wins.
    ///
    /// - Parameter keyColumns: the positions of the key's columns, in the key's order; none in a table without a key.
    package mutating func upsert(
        _ batch: ArrowRecordBatch, keyColumns: [Int]
    ) throws(StoreError) {
        guard !keyColumns.isEmpty else { return add(batch, keyColumns, keys: nil) }
        let keys = ChunkKeys(of: batch, columns: keyColumns)
        _ = kill(try places(of: keys))
        add(batch, keyColumns, keys: keys)
        let repeated = keys.repeated
        for (earlier, _) in repeated { chunks[chunks.count - 1]?.kill(earlier) }
        rowCount -= repeated.count
    }

    /// Adds rows, or none if one's key exists already, in the table or in the batch.
    package mutating func insert(
        _ batch: ArrowRecordBatch, keyColumns: [Int]
    ) throws(StoreError) {
        guard !keyColumns.isEmpty else { return add(batch, keyColumns, keys: nil) }
        let keys = ChunkKeys(of: batch, columns: keyColumns)
        try keys.checkUnique(in: batch, keyColumns)
        if let row = try places(of: keys).firstIndex(where: { $0 != nil }) {
            throw KeyedTable.keyExists(row, batch.shownKey(row, keyColumns))
        }
        add(batch, keyColumns, keys: keys)
    }

    /// Throws `keyExists` if a row has one of a batch's keys.
    package func checkAbsent(_ batch: ArrowRecordBatch, keyColumns: [Int]) throws(StoreError) {
        guard let row = try firstPresent(of: batch, keyColumns: keyColumns) else { return }
        throw KeyedTable.keyExists(row, batch.shownKey(row, keyColumns))
    }

    /// The first row of a batch whose key exists.
    package func firstPresent(of batch: ArrowRecordBatch, keyColumns: [Int]) throws(StoreError)
        -> Int?
    {
        try places(of: ChunkKeys(of: batch, columns: keyColumns)).firstIndex { $0 != nil }
    }

    /// Removes the rows with these keys, and returns how many there were.
    ///
    /// - Parameter keyColumns: the positions of the key's columns in the batch, in the key's order.
    package mutating func delete(
        _ batch: ArrowRecordBatch, keyColumns: [Int]
    ) throws(StoreError) -> Int {
        kill(try places(of: ChunkKeys(of: batch, columns: keyColumns)))
    }

    /// The rows with some keys, and the positions of those among the keys that there are.
    ///
    /// - Parameters:
    ///   - keys: a column for each of the key's, in its order.
    ///   - schema: the table's.
    package func rows(
        withKeys keys: ArrowRecordBatch, schema: ArrowSchema
    ) throws(StoreError) -> (rows: ArrowRecordBatch, found: [Int]) {
        if let narrowed = shards?.capture(withKeys: keys) {
            return try narrowed.rows(withKeys: keys, schema: schema)
        }
        let places = try places(of: ChunkKeys(of: keys, columns: Array(keys.columns.indices)))
        let found = places.indices.filter { places[$0] != nil }
        let scattered = try ScatteredRows(
            found: places.compactMap { $0?.step }, columns: nil, in: rows(at:))
        return (try scattered.gathered(schema: schema), found)
    }

    /// The rows of the chunk in which a key was found.
    func rows(at chunk: Int) -> ChunkRows {
        guard let rows = chunks[chunk]?.rows else {
            preconditionFailure("a key was found in the empty place \(chunk)")
        }
        return rows
    }

    /// The rows of a batch whose keys no row has; nil if there are none.
    package func missing(
        of batch: ArrowRecordBatch, keyColumns: [Int]
    ) throws(StoreError) -> ArrowRecordBatch? {
        let places = try places(of: ChunkKeys(of: batch, columns: keyColumns))
        var missing = RowChunk(
            ChunkRows(batch: batch, keyColumns: keyColumns, keys: nil), level: .small)
        missing.keep(places.indices.filter { places[$0] == nil })
        return try missing.liveRows()
    }

    /// The rows that live of a chunk; nil if none does.
    package func rows(ofChunk place: Int) throws(StoreError) -> ArrowRecordBatch? {
        try chunks[place]?.liveRows()
    }

    private mutating func add(_ batch: ArrowRecordBatch, _ keyColumns: [Int], keys: ChunkKeys?) {
        shards = nil
        chunks.append(
            RowChunk(ChunkRows(batch: batch, keyColumns: keyColumns, keys: keys), level: .small))
        rowCount += batch.rowCount
    }

    mutating func kill(_ places: [KeyedTable.Place?]) -> Int {
        shards = nil
        var count = 0
        for case .some(let place) in places {
            guard chunks[Int(place.chunk)]?.isLive(Int(place.row)) == true else { continue }
            chunks[Int(place.chunk)]?.kill(Int(place.row))
            count += 1
        }
        rowCount -= count
        return count
    }

    private func places(of keys: ChunkKeys) throws(StoreError) -> [KeyedTable.Place?] {
        guard !chunks.isEmpty else { return Array(repeating: nil, count: keys.count) }
        var extent = ScanExtent()
        return try places(of: keys, extent: &extent)
    }

    /// Where the live rows with some keys lie, by the keys' positions.
    ///
    /// - Parameter extent: counts the files that were looked into and those that were skipped.
    func places(
        of keys: ChunkKeys, extent: inout ScanExtent, noting lookups: KeyLookups? = nil
    ) throws(StoreError) -> [KeyedTable.Place?] {
        var sought = SoughtKeys(keys, rows: (0..<keys.count).map { UInt32($0) })
        var places = [KeyedTable.Place?](repeating: nil, count: keys.count)
        func settle(_ found: [(position: Int, place: KeyedTable.Place)]) {
            let live = found.filter {
                chunks[Int($0.place.chunk)]?.isLive(Int($0.place.row)) == true
            }
            if live.isEmpty { return }
            for (position, place) in live { places[position] = place }
            sought.close(live.lazy.map(\.position))
        }
        // Most rows lie in files. Of a key at most one row lives, so what was found is looked for no further.
        for run in runs.reversed() {
            for part in run.parts {
                var first = 0
                for file in part.files ?? [] {
                    let found = try file.find(file.mayHave(sought), of: sought, noting: lookups)
                    extent.note(file, found)
                    settle(
                        found.map {
                            ($0.position, .init(chunk: part.places[first + $0.chunk], row: $0.row))
                        })
                    first += file.chunks.count
                }
            }
        }
        for index in chunks.indices.reversed() where !sought.open.isEmpty {
            guard chunks[index]?.liveCount != 0, let rows = chunks[index]?.rows, rows.stored == nil
            else { continue }
            // Many keys often ascend, and then lie apart from those of most chunks.
            if keys.count > 1024, let own = rows.keys, own.count > 0,
                sought.hull?.overlaps(own.prefixes) == false
            {
                continue
            }
            settle(
                rows.rows(of: sought).map {
                    ($0.position, .init(chunk: UInt32(index), row: $0.row))
                })
        }
        return places
    }
}

extension KeyedTable.Place {
    var step: ScanStep { ScanStep(source: Int32(chunk), start: Int32(row), count: 1) }
}

extension ScanExtent {
    /// Counts a file in which some keys were looked for.
    fileprivate mutating func note(_ file: TableFile, _ found: [FoundKey]) {
        if found.isEmpty { skippedFileCount += 1 } else { fileCount += 1 }
        skippedBatchCount += file.chunks.count - Set(found.map(\.chunk)).count
    }
}

extension RowChunk {
    /// The rows that live, as one batch; nil if none does.
    func liveRows() throws(StoreError) -> ArrowRecordBatch? {
        guard liveCount > 0 else { return nil }
        let batch: ArrowRecordBatch = try rows.read(columns: nil)
        guard liveCount < rowCount else { return batch }
        var live: [Int] = []
        forEachLiveRun { live += $0 }
        return try gathering { try batch.take(rows: live) }
    }
}

extension ArrowRecordBatch {
    /// Whether two batches with the columns of a key have the same keys in the same order.
    package func hasSameKeys(as other: ArrowRecordBatch) -> Bool {
        let all: [Int] = Array(columns.indices)
        let (own, others): (ChunkKeys, ChunkKeys) = (
            ChunkKeys(of: self, columns: all), ChunkKeys(of: other, columns: all)
        )
        return own.count == others.count
            && (0..<own.count).allSatisfy { row in
                own.withKey(row) { key in others.withKey(row) { ChunkKeys.compare(key, $0) == 0 } }
            }
    }

    /// Of a batch with the columns of a key, each key once.
    package func distinctKeys() throws(ArrowError) -> ArrowRecordBatch {
        let repeated = Set<Int>(
            ChunkKeys(of: self, columns: Array(columns.indices)).repeated.map(\.earlier))
        return repeated.isEmpty
            ? self : try take(rows: (0..<rowCount).filter { !repeated.contains($0) })
    }
}

extension ChunkKeys {
    /// Rows whose key a later row has too, each with the next of these.
    var repeated: [(earlier: Int, later: Int)] {
        guard count > 1, !areAscending, havePrefixOnly || KeySlots(self).hasRepetitions else {
            return []
        }
        let order = KeyOrder(sorting: self)
        var found: [(earlier: Int, later: Int)] = []
        for position in 1..<max(count, 1) {
            let (earlier, later) = (order.row(at: position - 1), order.row(at: position))
            let isSame = withKey(earlier) { key in withKey(later) { Self.compare(key, $0) == 0 } }
            if isSame { found.append((earlier, later)) }
        }
        return found
    }

    /// Throws `keyRepeats` if two rows have the same key.
    func checkUnique(in batch: ArrowRecordBatch, _ keyColumns: [Int]) throws(StoreError) {
        guard let (earlier, row) = repeated.min(by: { $0.later < $1.later }) else { return }
        throw KeyedTable.keyRepeats(row, earlier, batch.shownKey(row, keyColumns))
    }
}
