import MarbleArrow
import MarbleQuery

/// An index over all rows of a capture, which decides whether they are unique. It builds the parts that are missing, so its answers
/// depend on the rows alone.
package struct UniqueIndex {
    /// The index of a file, or of one chunk.
    private struct Part {
        let index: HashIndex
        let places: ArraySlice<UInt32>
        let file: TableFile?
    }

    /// About so many entries are sorted at a time.
    private static let sortedEntryCount: Int = 1 << 20
    /// Fewer values are looked up faster than the statistics of all batches are compared.
    private static let statisticsHashCountMin: Int = 64

    let capture: TableCapture
    let columns: [Int]
    private let directory: TableDirectory?

    /// - Parameter directory: has the capture's files.
    package init(of capture: TableCapture, on columns: [Int], directory: TableDirectory?) {
        self.capture = capture
        self.columns = columns
        self.directory = directory
    }

    /// Copies columns of some rows of a chunk, on which the outcome of a write depends.
    func take(_ rows: [Int], at place: Int, columns: [Int]?) throws(StoreError) -> ArrowRecordBatch
    {
        let chunk: ChunkRows = capture.rows(at: place)
        let batch: ArrowRecordBatch = try chunk.take(rows, columns: columns)
        if chunk.stored != nil {
            directory?.lookups.note(values: columns ?? Array(batch.columns.indices), of: chunk)
        }
        return batch
    }

    // MARK: New rows

    /// The live rows whose values have one of some hashes, by the places of their chunks.
    ///
    /// - Parameters:
    ///   - hashes: ascending, without repetitions.
    ///   - batches: have the values. Files whose statistics exclude them are skipped, so ascending values cost no lookups.
    func rows(with hashes: [UInt32], of batches: [ArrowRecordBatch]) throws(StoreError) -> [Int:
        [Int]]
    {
        let bounds: [ColumnStatistics]? =
            hashes.count < Self.statisticsHashCountMin
            ? nil
            : columns.map { column in
                ColumnStatistics(uniting: batches.map { ColumnStatistics(of: $0.columns[column]) })
            }
        var found: [Int: [Int]] = [:]
        for part in try parts(overlapping: bounds) {
            let rows: [Int]? = try using(part) { (index) throws(HashIndex.Damage) in
                try index.rows(with: hashes)
            }
            for row in rows ?? [] {
                if let (place, row) = live(row, of: part) { found[place, default: []].append(row) }
            }
        }
        return found
    }

    // MARK: All rows

    /// A value that two rows have, as messages show it; nil if there is none. Which of several depends on the layout.
    package func duplicate() throws(StoreError) -> String? {
        let parts: [Part] = try parts(overlapping: nil)
        let entryCount: Int = parts.reduce(0) { $0 + $1.index.subject.rowCount }
        let width: Int = (1 << 32) / (entryCount / Self.sortedEntryCount + 1) + 1
        var suspects: [RankedRow] = []
        for start in stride(from: 0, to: 1 << 32, by: width) {
            let hashes: ClosedRange<UInt32> = UInt32(start)...UInt32(clamping: start + width - 1)
            // The rank is the hash, followed by the chunk's place.
            var entries: [RankedRow] = []
            var countMax: Int = 2 * Self.sortedEntryCount
            for part in parts {
                let count: Int = entries.count
                try using(part) { (index) throws(HashIndex.Damage) in
                    entries.removeLast(entries.count - count)
                    try index.forEachEntry(in: hashes) { hash, row in
                        guard let (place, row) = live(row, of: part) else { return }
                        entries.append(
                            RankedRow(rank: UInt64(hash) << 32 | UInt64(place), row: UInt32(row)))
                    }
                }
                // Only repeated values crowd a range, and finding one ends the search.
                guard entries.count > countMax else { continue }
                if let value = try duplicate(among: Array(Self.collisions(in: &entries).joined())) {
                    return value
                }
                countMax *= 2
            }
            suspects += Self.collisions(in: &entries).joined()
            guard suspects.count > 2 * Self.sortedEntryCount else { continue }
            if let value = try duplicate(among: suspects) { return value }
            suspects = []
        }
        return try duplicate(among: suspects)
    }

    /// A value that one of some of the capture's rows shares with another row; nil if there is none. The cost follows those rows.
    package func duplicate(involving added: TableCapture) throws(StoreError) -> String? {
        guard added.rowCount <= capture.rowCount / 8 else { return try duplicate() }
        for case let chunk? in added.chunks where chunk.liveCount > 0 {
            let values: ArrowRecordBatch = try chunk.rows.read(columns: columns)
            var entries: [RankedRow] = []
            IndexValues(of: values, columns: columns).appendHashes(to: &entries)
            let hashes: [UInt32] = Set(entries.lazy.map { UInt32($0.rank) }).sorted()
            var seen: Set<[UInt8]?> = []
            for (place, rows) in try rows(with: hashes, of: [values]).sorted(by: { $0.key < $1.key }
            ) {
                let found: ArrowRecordBatch = try take(rows, at: place, columns: columns)
                let own: IndexValues = IndexValues(of: found, columns: columns)
                for row in rows.indices where !seen.insert(own[row]).inserted {
                    return found.shownKey(row, columns)
                }
            }
        }
        return nil
    }

    /// Sorts entries, and returns the groups of several that share a hash.
    private static func collisions(in entries: inout [RankedRow]) -> [ArraySlice<RankedRow>] {
        RadixSort.sort(&entries)
        return runs(of: entries).filter { $0.count > 1 }.map { entries[$0] }
    }

    /// The ranges of sorted entries in which the upper half of the rank is constant.
    private static func runs(of entries: [RankedRow]) -> UnfoldSequence<Range<Int>, Int> {
        sequence(state: 0) { (end: inout Int) -> Range<Int>? in
            let start: Int = end
            while end < entries.count, entries[end].rank >> 32 == entries[start].rank >> 32 {
                end += 1
            }
            return start < end ? start..<end : nil
        }
    }

    /// Among 100 million distinct values, a million pairs share a hash, and reading a row may decompress its chunk. Each chunk is
    /// therefore read once for a second hash, and only the rows that share that one are compared.
    private func duplicate(among suspects: [RankedRow]) throws(StoreError) -> String? {
        var byPlace: [RankedRow] = suspects.map {
            RankedRow(rank: $0.rank << 32 | UInt64($0.row), row: $0.row)
        }
        RadixSort.sort(&byPlace)
        var rehashed: [RankedRow] = []
        for run in Self.runs(of: byPlace) {
            let place: UInt64 = byPlace[run.lowerBound].rank >> 32
            let rows: [Int] = byPlace[run].map { Int($0.row) }
            let values: IndexValues = IndexValues(
                of: try take(rows, at: Int(place), columns: columns), columns: columns)
            for (position, row) in rows.enumerated() {
                // FNV-1a
                let hash: UInt32 = (values[position] ?? []).reduce(0x811C_9DC5) {
                    ($0 ^ UInt32($1)) &* 0x0100_0193
                }
                rehashed.append(RankedRow(rank: UInt64(hash) << 32 | place, row: UInt32(row)))
            }
        }
        for group in Self.collisions(in: &rehashed) {
            var seen: Set<[UInt8]?> = []
            for entry in group {
                let row: ArrowRecordBatch = try take(
                    [Int(entry.row)], at: Int(entry.rank & 0xFFFF_FFFF), columns: columns)
                guard seen.insert(IndexValues(of: row, columns: columns)[0]).inserted else {
                    return row.shownKey(0, columns)
                }
            }
        }
        return nil
    }

    // MARK: Parts

    /// - Parameter bounds: of the sought values, by the index's columns; nil for any values.
    private func parts(overlapping bounds: [ColumnStatistics]?) throws(StoreError) -> [Part] {
        var parts: [Part] = []
        var isCovered = [Bool](repeating: false, count: capture.chunks.count)
        for (file, places) in capture.placedFiles {
            guard let directory, let stored = capture.storedPositions(of: columns, at: places)
            else { continue }
            for place in places { isCovered[Int(place)] = true }
            guard bounds == nil || places.contains(where: { mayOverlap(Int($0), bounds) }) else {
                continue
            }
            let index: HashIndex = try IndexFiles(in: directory).requiredIndex(of: file, on: stored)
            parts.append(Part(index: index, places: places, file: file))
        }
        // Rows in memory, and those of files that are older than one of the columns.
        for place in isCovered.indices where !isCovered[place] && mayOverlap(place, bounds) {
            let index: HashIndex = try capture.rows(at: place).index(on: columns)
            parts.append(Part(index: index, places: [UInt32(place)], file: nil))
        }
        return parts
    }

    private func mayOverlap(_ place: Int, _ bounds: [ColumnStatistics]?) -> Bool {
        guard let chunk = capture.chunks[place], chunk.liveCount > 0 else { return false }
        guard let statistics = chunk.rows.statistics else { return true }
        return columns.indices.allSatisfy { position in
            statistics[columns[position]]?.mayShareValue(with: bounds?[position]) ?? true
        }
    }

    /// Runs a search, and again with a rebuilt index if the index file is damaged.
    private func using<Value>(_ part: Part, _ search: (HashIndex) throws(HashIndex.Damage) -> Value)
        throws(StoreError) -> Value
    {
        var index: HashIndex = part.index
        for _ in 0..<2 {
            do throws(HashIndex.Damage) { return try search(index) } catch {}
            guard let file = part.file, let directory else { break }
            file.indexes.remove { $0 === index }
            index = try IndexFiles(in: directory).requiredIndex(of: file, on: index.subject.columns)
        }
        throw StoreError(.damaged, "an index file is damaged again right after it was rebuilt")
    }

    @inline(__always)
    private func live(_ indexed: Int, of part: Part) -> (place: Int, row: Int)? {
        let (batch, row) = part.index.locate(indexed)
        let place = Int(part.places[part.places.startIndex + batch])
        return capture.chunks[place]?.isLive(row) == true ? (place, row) : nil
    }
}

extension ColumnStatistics {
    init(uniting all: [ColumnStatistics]) {
        let filled: [ColumnStatistics] = all.filter { $0.nullCount < $0.rowCount }
        let (minima, maxima) = (filled.compactMap(\.minimum), filled.compactMap(\.maximum))
        self.init(
            minimum: minima.count < filled.count
                ? nil : minima.min { $0.lexicographicallyPrecedes($1) },
            maximum: maxima.count < filled.count
                ? nil : maxima.max { $0.lexicographicallyPrecedes($1) },
            nullCount: all.reduce(0) { $0 + $1.nullCount },
            rowCount: all.reduce(0) { $0 + $1.rowCount })
    }

    /// - Parameter other: nil for any values.
    fileprivate func mayShareValue(with other: ColumnStatistics?) -> Bool {
        guard nullCount < rowCount else { return false }
        guard let other else { return true }
        return maximum?.lexicographicallyPrecedes(other.minimum ?? []) != true
            && other.maximum?.lexicographicallyPrecedes(minimum ?? []) != true
    }
}
