import MarbleArrow
import MarbleEnvironment
import MarbleQuery
import Synchronization

/// Rows of a table in an immutable Arrow IPC file, in memory as far as they are looked at: sorted by their keys,
/// or in the order of the log where there are none.
package final class TableFile: Sendable {
    /// The copy of the file that is read, which a repair may replace.
    private struct Copy {
        let content: TableFileContent
        let keys: FileKeys?
        /// Nil until a key is looked for, and after the index was found damaged.
        var filterChecksums: BlockChecksums?
    }

    package let name: String
    /// Of the index, which has a checksum for every column of every batch.
    package let checksum: UInt32
    package let rowCount: Int
    let chunks: [ChunkRows]
    /// The secondary indexes that are open, by the positions of their columns in this file.
    let indexes = HashIndexes()
    /// Held while one of them is opened or built.
    let indexing = Mutex(())
    /// The shards of its rows after a split that is about to happen.
    let division: Mutex<FileDivision?> = Mutex(nil)
    private let keyTypes: [ArrowType]
    private let shared: FileBatch.File
    private let copy: Mutex<Copy>

    /// Opens a file that `TableFileWriter` has written. Rows are checked when they are read.
    convenience init(
        name: String, mapping: FileMapping, schema: ArrowSchema, keyColumns: [Int],
        damaged: DamagedFiles? = nil,
        markDamaged: @escaping @Sendable () -> Void
    ) throws(StoreError) {
        try self.init(
            name: name, content: TableFileContent(mapping, name: name), schema: schema,
            keyColumns: keyColumns, damaged: damaged,
            markDamaged: markDamaged)
    }

    private init(
        name: String, content: TableFileContent, schema: ArrowSchema, keyColumns: [Int],
        damaged: DamagedFiles? = nil,
        markDamaged: @escaping @Sendable () -> Void
    ) throws(StoreError) {
        guard content.schema.hasSameTypes(as: schema), content.hasIntactIndex
        else { throw TableFileIndex.damaged(name) }
        let index = try TableFileIndex(content.index, file: name)
        let prefixes =
            keyColumns.isEmpty ? nil : try FileKeys.prefixes(index[.keyRange], file: name)
        let shared = FileBatch.File(
            name: name, keyPrefixes: prefixes, schema: schema, damaged: damaged,
            markDamaged: markDamaged)
        let chunks = try Self.chunks(
            content, index[.batches], index[.statistics], keyColumns, file: shared)
        let keyTypes: [ArrowType] = keyColumns.map { schema.fields[$0].type }
        let keys = try prefixes.map { (prefixes) throws(StoreError) in
            try FileKeys(index, prefixes: prefixes, chunks: chunks, types: keyTypes, file: name)
        }
        self.name = name
        checksum = content.checksum
        rowCount = chunks.reduce(0) { $0 + $1.rowCount }
        self.chunks = chunks
        self.keyTypes = keyTypes
        self.shared = shared
        copy = Mutex(Copy(content: content, keys: keys))
    }

    /// The size of this node's copy. Other replicas may have encoded theirs differently.
    package var byteCount: Int { content.bytes.count }

    var content: TableFileContent { copy.withLock { $0.content } }

    private var keys: FileKeys? { copy.withLock { $0.keys } }

    /// Reads from another, verified copy of the file from now on.
    func replace(with content: TableFileContent) throws(StoreError) {
        guard content.checksum == checksum, content.footer.batchCount == chunks.count,
            content.schema.hasSameTypes(as: shared.schema)
        else { throw TableFileIndex.damaged(name) }
        let keys = try keyPrefixes.map { (prefixes) throws(StoreError) in
            try FileKeys(
                TableFileIndex(content.index, file: name), prefixes: prefixes, chunks: chunks,
                types: keyTypes, file: name)
        }
        copy.withLock { $0 = Copy(content: content, keys: keys) }
        for chunk in chunks { chunk.stored?.replace(content) }
    }

    /// Throws `damaged` unless these are all bytes of a copy of the file with a name.
    ///
    /// - Parameter byteCount: the size of some copy, which only the error refers to.
    static func verify(_ mapping: FileMapping, name: String, byteCount: UInt64) throws(StoreError) {
        let file = try opened(mapping, name: name, byteCount: byteCount)
        if let encoding = file.content.encoding {
            for chunk in file.chunks { try chunk.stored?.verify(encodedBy: encoding) }
            guard encoding.hasIntactMessages else {
                throw StoreError(.damaged, "the table file \(name) is damaged")
            }
            return
        }
        for chunk in file.chunks { try chunk.check(columns: nil) }
        // Whoever reads the rows later trusts the checksums, and anybody can compute these.
        do throws(ArrowError) {
            _ = try ArrowFileReader(ArrowBuffer(owner: mapping, bytes: mapping.bytes)).batches()
        } catch {
            throw StoreError(.damaged, "the table file \(name) is damaged", cause: error)
        }
    }

    /// Throws `damaged` unless the file can be opened. Its rows aren't looked at.
    static func verifyIndex(
        _ mapping: FileMapping, name: String, byteCount: UInt64
    ) throws(StoreError) {
        _ = try opened(mapping, name: name, byteCount: byteCount)
    }

    private static func opened(
        _ mapping: FileMapping, name: String, byteCount: UInt64
    ) throws(StoreError) -> TableFile {
        let content: TableFileContent
        do throws(StoreError) { content = try TableFileContent(mapping, name: name) } catch {
            guard UInt64(mapping.bytes.count) != byteCount else { throw error }
            throw StoreError(
                .damaged,
                "the table file \(name) has \(mapping.bytes.count) bytes instead of \(byteCount)")
        }
        // No checksum covers the Arrow schema, but the file has it twice.
        do throws(ArrowError) { _ = try content.footer.confirmedSchema() } catch {
            throw StoreError(.damaged, "the table file \(name) is damaged", cause: error)
        }
        guard name.hasSuffix(TableFileFormat.nameEnd(checksum: content.checksum)) else {
            throw TableFileIndex.damaged(name)
        }
        return try TableFile(
            name: name, content: content, schema: content.schema, keyColumns: [],
            markDamaged: {})
    }

    private static func chunks(
        _ content: TableFileContent, _ section: ArrowBuffer, _ statisticsSection: ArrowBuffer,
        _ keyColumns: [Int], file: FileBatch.File
    ) throws(StoreError) -> [ChunkRows] {
        let (columnCount, batchCount) = (file.schema.fields.count, content.footer.batchCount)
        guard section.count == batchCount * (1 + columnCount) * 4 else {
            throw TableFileIndex.damaged(file.name)
        }
        var chunks: [ChunkRows] = []
        chunks.reserveCapacity(batchCount)
        var position = 0
        for number in 0..<batchCount {
            let start = number * (1 + columnCount)
            let rowCount = Int(section.load(UInt32.self, at: start))
            guard rowCount > 0 else { throw TableFileIndex.damaged(file.name) }
            let checksums = (0..<columnCount).map { section.load(UInt32.self, at: start + 1 + $0) }
            var statistics: [ColumnStatistics?] = []
            for _ in 0..<columnCount {
                let column = ColumnStatistics(
                    reading: statisticsSection, at: &position, rowCount: rowCount)
                guard let column else { throw TableFileIndex.damaged(file.name) }
                statistics.append(column)
            }
            let stored = FileBatch(
                file: file, content: content, number: number, rowCount: rowCount,
                checksums: checksums, statistics: statistics)
            chunks.append(
                ChunkRows(
                    stored: stored, keyColumns: keyColumns,
                    byteCount: content.plainByteCount(ofBatch: number)))
        }
        return chunks
    }

    /// The range of the keys' first eight bytes; nil for a file without keys.
    var keyPrefixes: ClosedRange<UInt64>? { shared.keyPrefixes }

    /// The first eight bytes of every `TableFileFormat.sampleDistance`th key.
    var keySamples: [UInt64] { keys?.samplePrefixes ?? [] }

    /// Which of the open keys the file may have, by their positions: most that it doesn't have aren't among them.
    func mayHave(_ sought: SoughtKeys) throws(StoreError) -> [Int] {
        guard let prefixes = keyPrefixes, sought.hull?.overlaps(prefixes) == true,
            sought.open.contains(where: { prefixes.contains(sought.prefixes[$0]) })
        else { return [] }
        let current = copy.withLock { $0 }
        guard let keys = current.keys else { return [] }
        let checksums = current.filterChecksums ?? keys.filter.blockChecksums()
        if current.filterChecksums == nil {
            guard current.content.hasIntactIndex else { throw indexDamage() }
            copy.withLock { if $0.content === current.content { $0.filterChecksums = checksums } }
        }
        var passed = [Int](unsafeUninitializedCapacity: sought.open.count) { passed, count in
            let (first, width) = (prefixes.lowerBound, prefixes.upperBound - prefixes.lowerBound)
            var inRangeCount = 0
            for position in sought.open {
                // Whether a key passes can't be guessed: it is noted in any case, and overwritten by the next one.
                passed.initializeElement(at: inRangeCount, to: position)
                inRangeCount &+= sought.prefixes[position] &- first <= width ? 1 : 0
            }
            count = inRangeCount
        }
        guard keys.filter.isIntact(at: passed, hashes: sought.hashes, by: checksums) else {
            throw indexDamage()
        }
        keys.filter.removeAbsent(from: &passed, hashes: sought.hashes)
        return passed
    }

    /// Reports a damaged index. Later lookups verify all of it again.
    private func indexDamage() -> StoreError {
        copy.withLock { $0.filterChecksums = nil }
        return shared.damage(in: "the index")
    }

    /// Where the rows with some keys are, whether they still count or not.
    ///
    /// - Parameters:
    ///   - positions: which of the keys to look for, as `mayHave` returns them.
    ///   - lookups: is told what was read, for a write.
    func find(
        _ positions: [Int], of sought: SoughtKeys, noting lookups: KeyLookups? = nil
    ) throws(StoreError) -> [FoundKey] {
        var read: [Int] = []
        defer { lookups?.note(self, batches: read) }
        guard !positions.isEmpty, let keys else { return [] }
        return try keys.find(positions, of: sought, in: chunks, read: &read)
    }

    /// Throws `damaged` unless the index, and the keys of some batches, are as they were written.
    func checkKeys(of batches: Set<Int>) throws(StoreError) {
        guard content.hasIntactIndex else { throw indexDamage() }
        for batch in batches.sorted() { try chunks[batch].check(columns: chunks[batch].keyColumns) }
    }

    /// All of the file, as it is mapped.
    var bytes: ArrowBuffer { content.bytes }
}

/// Keys that are looked for in files.
struct SoughtKeys {
    let keys: ChunkKeys
    /// Of each key that is looked for its place in `keys`.
    let rows: [UInt32]
    /// `ChunkKeys.storedHash` of each.
    let hashes: [UInt64]
    /// The first eight bytes of each.
    let prefixes: [UInt64]
    /// The range of those; nil without keys.
    let hull: ClosedRange<UInt64>?
    /// Which weren't found yet: their positions, ascending.
    private(set) var open: [Int]

    init(_ keys: ChunkKeys, rows: [UInt32]) {
        self.keys = keys
        self.rows = rows
        hashes = rows.map { keys.storedHash(Int($0)) }
        prefixes = rows.map { keys.prefix(Int($0)) }
        open = Array(rows.indices)
        hull = rows.isEmpty ? nil : (prefixes.min() ?? 0)...(prefixes.max() ?? 0)
    }

    /// Stops looking for some keys.
    ///
    /// - Parameter found: positions, ascending.
    mutating func close(_ found: some Sequence<Int>) {
        var found = found.makeIterator()
        var next = found.next()
        open.removeAll { position in
            while let closed = next, closed < position { next = found.next() }
            return next == position
        }
    }
}

/// Where a file has a key.
struct FoundKey {
    /// The key's position among those that were looked for.
    var position: Int
    var chunk: Int
    var row: Int
}

/// What is known of a file's keys without looking at its rows.
private final class FileKeys: Sendable {
    let prefixes: ClosedRange<UInt64>
    let filter: KeyFilter
    /// Of every `sampleDistance`th key of each batch, one batch after the other. They are a copy, so searches need no checksums.
    private let samples: ArrowBuffer
    /// Where each batch's samples begin; one more at the end.
    private let sampleStarts: [Int]
    /// Whether the first eight bytes of a key are a whole number, and all of the key.
    private let areIntegers: Bool
    /// Of the key's first column.
    private let firstType: ArrowType

    static func prefixes(
        _ section: ArrowBuffer, file name: String
    ) throws(StoreError) -> ClosedRange<UInt64> {
        guard section.count == 16 else { throw TableFileIndex.damaged(name) }
        let (first, last) = (section.load(UInt64.self, at: 0), section.load(UInt64.self, at: 1))
        guard first <= last else { throw TableFileIndex.damaged(name) }
        return first...last
    }

    init(
        _ index: TableFileIndex, prefixes: ClosedRange<UInt64>, chunks: [ChunkRows],
        types: [ArrowType], file name: String
    ) throws(StoreError) {
        areIntegers = types == [.int64] || types == [.uint64]
        firstType = types[0]
        self.prefixes = prefixes
        var starts = [0]
        for chunk in chunks {
            starts.append(
                starts[starts.count - 1]
                    + TableFileFormat.sampleCount(rowCount: chunk.rowCount))
        }
        samples = index[.keySamples].detached
        sampleStarts = starts
        filter = KeyFilter(index[.keyFilter])
        guard chunks.count > 0, samples.count == starts[starts.count - 1] * 8 else {
            throw TableFileIndex.damaged(name)
        }
    }

    /// Neighbouring rows of a batch that may have a key.
    private struct Stretch {
        var position: Int
        var chunk: Int
        var rows: Range<Int>
    }

    /// In the order of the positions, each of which has one row at most.
    ///
    /// - Parameter read: gets the batches whose keys were read.
    func find(
        _ positions: [Int], of sought: SoughtKeys, in chunks: [ChunkRows], read: inout [Int]
    ) throws(StoreError) -> [FoundKey] {
        var stretches: [Stretch] = []
        stretches.reserveCapacity(positions.count)
        var found: [FoundKey] = []
        found.reserveCapacity(positions.count)
        var firstKeys: [[UInt8]] = []
        for position in positions {
            let prefix = sought.prefixes[position]
            let next = partition { $0 < prefix }
            if let (chunk, row) = place(of: prefix, next: next, in: chunks) {
                found.append(FoundKey(position: position, chunk: chunk, row: row))
                continue
            }
            let near: Range<Int> = samples(around: prefix, next: next)
            guard !near.isEmpty else { continue }
            var batches: ClosedRange<Int> =
                chunkOfSample(near.lowerBound)...chunkOfSample(near.upperBound - 1)
            if batches.count > 2 {
                let only: Int = try sought.keys.withKey(Int(sought.rows[position])) {
                    (key) throws(StoreError) in
                    try Self.batch(of: key, among: batches, in: chunks, &firstKeys, read: &read)
                }
                batches = only...only
            }
            for chunk in batches {
                let rows: Range<Int> = rows(of: near, inBatch: chunk, chunks[chunk].rowCount)
                stretches.append(Stretch(position: position, chunk: chunk, rows: rows))
            }
        }
        if stretches.isEmpty { return found }
        let isInOrder = found.isEmpty
        var searchCounts = [Int](repeating: 0, count: chunks.count)
        for stretch in stretches { searchCounts[stretch.chunk] += 1 }
        var searched = [SearchedKeys?](repeating: nil, count: chunks.count)
        for (chunk, count) in searchCounts.enumerated() where count > 0 {
            searched[chunk] = try SearchedKeys(chunks[chunk], searchCount: count)
            read.append(chunk)
        }
        let isComposite = chunks[0].keyColumns.count > 1
        let last = lastRows(of: stretches, sought, in: searched)
        let texts: [Range<Int>]? = textRows(of: stretches, sought, in: searched)
        if let texts, !isComposite { try Self.verify(matches: texts, of: stretches, in: searched) }
        for (index, stretch) in stretches.enumerated() {
            guard let keys = searched[stretch.chunk] else { continue }
            let row = try sought.keys.withKey(Int(sought.rows[stretch.position])) {
                (key) throws(StoreError) -> Int? in
                var match: Int?
                if let rows = texts?[index] {
                    if !isComposite {
                        if !rows.isEmpty { return rows.first }
                    } else if !rows.isEmpty, let row = try keys.find(key, in: rows) {
                        return row
                    }
                } else if let last {
                    match = last[index]
                    if let row = match, !areIntegers {
                        // Rows before it may begin alike.
                        if let row = try keys.find(key, in: row..<row + 1) { return row }
                        return try keys.find(key, in: stretch.rows)
                    }
                } else {
                    return try keys.find(key, in: stretch.rows)
                }
                return try keys.confirm(match, of: key, in: stretch.rows)
            }
            if let row {
                found.append(FoundKey(position: stretch.position, chunk: stretch.chunk, row: row))
            }
        }
        return isInOrder ? found : found.sorted { $0.position < $1.position }
    }

    /// Verifies the first row of each stretch's match, if it has one.
    private static func verify(
        matches: [Range<Int>], of stretches: [Stretch], in searched: [SearchedKeys?]
    ) throws(StoreError) {
        var rows = [[Range<Int>]](repeating: [], count: searched.count)
        for (match, stretch) in zip(matches, stretches) where !match.isEmpty {
            rows[stretch.chunk].append(match.prefix(1))
        }
        for (keys, own) in zip(searched, rows) where !own.isEmpty { try keys?.verify(matches: own) }
    }

    /// The only batch that may have a key, if the keys of several begin like it.
    ///
    /// - Parameter firstKeys: by batch, as far as they have been read.
    private static func batch(
        of key: UnsafeRawBufferPointer, among batches: ClosedRange<Int>, in chunks: [ChunkRows],
        _ firstKeys: inout [[UInt8]], read: inout [Int]
    ) throws(StoreError) -> Int {
        if firstKeys.isEmpty { firstKeys = Array(repeating: [], count: chunks.count) }
        var (low, high): (Int, Int) = (batches.lowerBound, batches.upperBound)
        while low < high {
            let middle: Int = (low + high + 1) / 2
            if firstKeys[middle].isEmpty {
                firstKeys[middle] = try SearchedKeys(chunks[middle]).key(of: 0)
                read.append(middle)
            }
            let isEarlier: Bool = firstKeys[middle].withUnsafeBytes {
                ChunkKeys.compare(key, $0) < 0
            }
            if isEarlier { high = middle - 1 } else { low = middle }
        }
        return low
    }

    /// Where a key lies, if the samples around it differ by as much as there are rows between them: then no number is
    /// missing, as of keys that are counted up. That spares reading the keys, from the disk for a large table.
    ///
    /// - Parameter next: the first sample that isn't below the key.
    private func place(
        of key: UInt64, next: Int, in chunks: [ChunkRows]
    ) -> (chunk: Int, row: Int)? {
        guard areIntegers, next < samples.count / 8 else { return nil }
        let above = samples.load(UInt64.self, at: next)
        let sample = above == key ? next : next - 1
        guard sample >= 0 else { return nil }
        let below = samples.load(UInt64.self, at: sample)
        guard above &- below <= TableFileFormat.sampleDistance else { return nil }
        let chunk = chunkOfSample(sample)
        let first = (sample - sampleStarts[chunk]) * TableFileFormat.sampleDistance
        let rowCount = min(TableFileFormat.sampleDistance, chunks[chunk].rowCount - first)
        guard above == key || above &- below == rowCount, key &- below < rowCount else {
            return nil
        }
        return (chunk, first + Int(key &- below))
    }

    /// For each stretch the last row that begins with the key's first eight bytes, or nil; nil for keys of types that
    /// can't be looked for together.
    private func lastRows(
        of stretches: [Stretch], _ sought: SoughtKeys, in searched: [SearchedKeys?]
    ) -> [Int?]? {
        let arrays: [ArrowArray?] = searched.map { $0?.unverifiedColumn }
        guard let storedType = stretches.first.flatMap({ arrays[$0.chunk]?.type }),
            // The types differ if the file was replaced between the checks of two batches.
            zip(searched, arrays).allSatisfy({ $0 == nil || $1?.type == storedType }),
            var search = ArrowKeySearch(firstType, storedAs: storedType)
        else { return nil }
        for stretch in stretches {
            guard let array = arrays[stretch.chunk] else { return nil }
            search.append(array, rows: stretch.rows, prefix: sought.prefixes[stretch.position])
        }
        return withExtendedLifetime(arrays) { search.run() }
    }

    /// For each stretch the result of a `TextKeySearch`; nil unless the first column has strings that can be searched in place.
    private func textRows(
        of stretches: [Stretch], _ sought: SoughtKeys, in searched: [SearchedKeys?]
    ) -> [Range<Int>]? {
        guard case .variable = StoredLayout(firstType) else { return nil }
        let columns: [TextKeySearch.Column?] = searched.map {
            $0?.unverifiedColumn.flatMap(TextKeySearch.Column.init)
        }
        var search: TextKeySearch = TextKeySearch()
        for stretch in stretches {
            guard let column = columns[stretch.chunk] else { return nil }
            sought.keys.withKey(Int(sought.rows[stretch.position])) {
                search.append($0, in: column, rows: stretch.rows)
            }
        }
        return withExtendedLifetime(searched) { search.run() }
    }

    /// The samples whose rows may have a key. Samples ascend through the whole file, so the row is behind the last one below the
    /// key, at most as far as the first one above it.
    private func samples(around prefix: UInt64, next: Int) -> Range<Int> {
        let low = max(next - 1, 0)
        // The one above is mostly the next; else many keys begin alike.
        let isAbove = next == samples.count / 8 || samples.load(UInt64.self, at: next) > prefix
        return low..<max(low, isAbove ? next : partition { $0 <= prefix })
    }

    /// The rows of some samples within a batch that has at least one of them.
    private func rows(of samples: Range<Int>, inBatch chunk: Int, _ rowCount: Int) -> Range<Int> {
        let (start, distance): (Int, Int) = (sampleStarts[chunk], TableFileFormat.sampleDistance)
        let first: Int = max(samples.lowerBound - start, 0) * distance
        return first..<min((samples.upperBound - start) * distance, rowCount)
    }

    var samplePrefixes: [UInt64] {
        (0..<samples.count / 8).map { samples.load(UInt64.self, at: $0) }
    }

    /// How many samples fulfil a condition that holds for the first ones only.
    private func partition(_ holds: (UInt64) -> Bool) -> Int {
        samples.withUnsafeBytes { bytes in
            // Without a branch that the processor would have to guess.
            var low = 0
            var count = bytes.count / 8
            while count > 0 {
                let half = (count + 1) / 2
                let sample = bytes.loadUnaligned(
                    fromByteOffset: (low + half - 1) * 8, as: UInt64.self)
                low += holds(UInt64(littleEndian: sample)) ? half : 0
                count -= half
            }
            return low
        }
    }

    private func chunkOfSample(_ sample: Int) -> Int {
        var low = 0
        var high = sampleStarts.count - 1
        while low < high {
            let middle = (low + high + 1) / 2
            if sampleStarts[middle] <= sample { low = middle } else { high = middle - 1 }
        }
        return min(low, sampleStarts.count - 2)
    }
}
