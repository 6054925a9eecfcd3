import MarbleArrow
import MarbleQuery
import Synchronization

/// Some rows of a table: an immutable batch, and which of its rows still count.
struct RowChunk: Sendable {
    /// How far rows have come on their way from a client's batch to a chunk of full size.
    enum Level: Sendable {
        /// As it came, and small: waits to be merged.
        case incoming
        /// Merged once, or of middle size: waits to be merged again.
        case small
        /// Stays as it is, until most of its rows are dead.
        case full
        /// Belongs to a run, which is kept in files.
        case sealed
    }

    private(set) var rows: ChunkRows
    var level: Level
    /// Whether a lookup has left so few rows that only their blocks are verified.
    var isLookedUp: Bool = false
    /// nil while all rows live.
    private(set) var liveness: RowLiveness?
    private(set) var liveCount: Int

    init(_ rows: ChunkRows, level: Level) {
        self.rows = rows
        self.level = level
        liveCount = rows.rowCount
    }

    var rowCount: Int {
        rows.rowCount
    }

    /// The same rows, read through another map.
    func mapped(by map: ColumnMap?) -> RowChunk {
        guard let map else { return self }
        var mapped: RowChunk = self
        mapped.rows = ChunkRows(rows, mappedBy: map)
        return mapped
    }

    /// The size of a bitmap of its live rows.
    var bitmapByteCount: Int { (rowCount + 63) / 64 * 8 }

    /// Takes a row out of the table; it must live.
    mutating func kill(_ row: Int) {
        if liveness == nil { liveness = RowLiveness(rowCount: rowCount) }
        liveness?.kill(row)
        liveCount -= 1
    }

    func isLive(_ row: Int) -> Bool {
        liveness?[row] ?? true
    }

    /// Leaves only some live rows.
    mutating func keep(_ rows: [Int]) {
        var kept = [UInt64](repeating: 0, count: (rowCount + 63) / 64)
        for row in rows { kept[row >> 6] |= 1 << UInt64(row & 63) }
        keep(kept)
    }

    /// Leaves only the live rows whose bits are set.
    mutating func keep(_ rows: [UInt64]) {
        var left = liveness ?? RowLiveness(rowCount: rowCount)
        left.intersect(rows)
        liveness = left
        liveCount = left.liveCount(rowCount: rowCount)
    }

    /// The rows that lived before and don't any more.
    func deaths(since before: RowChunk) -> [Int] {
        // `keep` also clears the bits behind the last row.
        liveness?.deaths(since: before.liveness).filter { $0 < rowCount } ?? []
    }

    /// Calls `body` with each range of neighbouring live rows.
    func forEachLiveRun(_ body: (Range<Int>) -> Void) {
        guard liveCount > 0 else { return }
        if let liveness {
            liveness.forEachRun(rowCount: rowCount, body)
        } else {
            body(0..<rowCount)
        }
    }

    /// Returns the rows, of which the live ones may be read in the given columns.
    func checked(columns: [Int]?) throws(StoreError) -> CheckedRows {
        guard isLookedUp else { return try rows.checked(columns: columns) }
        var live: [Range<Int>] = []
        forEachLiveRun { live.append($0) }
        return try rows.checked(columns: columns, rows: live)
    }

    /// Which rows live, as the bytes that `RowLiveness` is made of; empty if all do.
    var livenessBytes: [UInt8] { liveness?.bytes ?? [] }

    /// The rows of a file as a snapshot has them.
    init?(_ rows: ChunkRows, livenessBytes: some Collection<UInt8>) {
        self.init(rows, level: .sealed)
        guard !livenessBytes.isEmpty else { return }
        guard let liveness = RowLiveness(bytes: livenessBytes, rowCount: rowCount) else {
            return nil
        }
        self.liveness = liveness
        liveCount = liveness.liveCount(rowCount: rowCount)
    }
}

/// The immutable part of a chunk, shared by the table and its captures.
final class ChunkRows: Sendable {
    private enum Source {
        case memory(ArrowRecordBatch)
        /// These count as rows in memory, even after they have moved into a temporary file.
        case memtable(MemtableRows)
        case file(FileBatch)
    }

    private let source: Source
    let rowCount: Int
    /// The positions of the key's columns, in the key's order.
    let keyColumns: [Int]
    /// Nil unless the source is `memory`.
    private let ownKeys: ChunkKeys?
    let byteCount: Int
    /// Nil if the rows are stored with the table's current columns. Positions in this class's interface are the table's.
    let columnMap: ColumnMap?
    /// Of rows in memory, by column, once a scan has needed them.
    private let memoryStatistics = Mutex<[ColumnStatistics?]>([])
    /// By column, once a statement has needed them. The first chunk of a file has those of the whole file.
    let outlines: Mutex<[Int: ColumnOutline?]> = Mutex([:])
    /// Nil until a reader needs it, because most chunks are merged before that.
    private let storedIndexes: AtomicLazyReference<ChunkIndexes> = AtomicLazyReference()
    /// The most that one row has in the columns without a fixed width; negative until `StoredRowSizes` has measured it.
    let widestByteCount: Atomic<Int> = Atomic(-1)

    /// Rows in memory.
    ///
    /// - Parameters:
    ///   - keys: nil in a table without a key.
    ///   - directory: that of the table, if the rows enter its memtable.
    init(
        batch: ArrowRecordBatch, keyColumns: [Int] = [], keys: ChunkKeys?,
        in directory: @autoclosure () -> TableDirectory? = nil
    ) {
        rowCount = batch.rowCount
        self.keyColumns = keyColumns
        byteCount = batch.byteCount
        columnMap = nil
        if byteCount >= MemtableChunks.byteCountMin, let directory = directory() {
            let rows = MemtableRows(batch, byteCount: byteCount, keyColumns: keyColumns, keys: keys)
            directory.memtableChunks.add(rows)
            source = .memtable(rows)
            ownKeys = nil
        } else {
            source = .memory(batch)
            ownKeys = keys
        }
    }

    /// Rows of a file, which lie in the order of their keys.
    init(stored: FileBatch, keyColumns: [Int], byteCount: Int) {
        source = .file(stored)
        rowCount = stored.rowCount
        self.keyColumns = keyColumns
        ownKeys = nil
        self.byteCount = byteCount
        columnMap = nil
    }

    /// The same rows after the table's columns have changed.
    init(_ rows: ChunkRows, mappedBy map: ColumnMap) {
        source = rows.source
        rowCount = rows.rowCount
        keyColumns = map.history.keyColumns
        ownKeys = rows.ownKeys
        byteCount = rows.byteCount
        columnMap = map
    }

    var indexes: ChunkIndexes {
        if let known = storedIndexes.load() { return known }
        let created: ChunkIndexes = ChunkIndexes()
        memtableRows?.register(created)
        return storedIndexes.storeIfNil(created)
    }

    /// Kept for rows in memory only.
    var keys: ChunkKeys? { ownKeys ?? memtableRows?.keys }

    var memtableRows: MemtableRows? {
        if case .memtable(let rows) = source { rows } else { nil }
    }

    /// Whether the rows have been written to a table's file or to a temporary one.
    var isInFile: Bool { (stored ?? memtableRows?.file) != nil }

    /// nil for rows in memory.
    var stored: FileBatch? {
        if case .file(let stored) = source { stored } else { nil }
    }

    /// The rows of a chunk in memory. Those of a file are read through `checked(columns:)`.
    var batch: ArrowRecordBatch {
        let batch: ArrowRecordBatch
        switch source {
        case .memory(let own): batch = own
        case .memtable(let rows): batch = rows.batch
        case .file: preconditionFailure("rows of a file are read without a check")
        }
        guard let columnMap else { return batch }
        do throws(ArrowError) { return try columnMap.columns.viewed(batch) } catch {
            preconditionFailure("\(rowCount) rows can't be mapped to the table's columns: \(error)")
        }
    }

    /// The average size of a row, including added columns.
    var rowByteCount: Int { byteCount / rowCount + (columnMap?.columns.addedByteCount ?? 0) }

    /// What is known of the columns' values; nil for rows in memory.
    var statistics: [ColumnStatistics?]? {
        stored.map {
            columnMap?.columns.statistics($0.statistics, rowCount: rowCount) ?? $0.statistics
        }
    }

    /// The same, and for rows in memory what is known of at least some columns, which the first call computes.
    func statistics(of columns: [Int]) -> [ColumnStatistics?] {
        if let statistics { return statistics }
        var known: [ColumnStatistics?] = memoryStatistics.withLock { $0 }
        // A column that was added later would have to be produced for all rows.
        let missing: [Int] = columns.filter {
            ($0 >= known.count || known[$0] == nil) && storedPositions(of: [$0]) != nil
        }
        guard let last = missing.max(),
            let values = try? checked(columns: missing).select(missing, rows: 0..<rowCount)
        else { return known }
        known += Array(repeating: nil, count: max(0, last + 1 - known.count))
        for (column, array) in zip(missing, values.columns) {
            known[column] = ColumnStatistics(of: array)
        }
        memoryStatistics.withLock { $0 = known }
        return known
    }

    /// Where a file has some of the table's columns; nil if it lacks one of them.
    func storedPositions(of columns: [Int]) -> [Int]? {
        guard let version = columnMap?.columns else { return columns }
        let positions: [Int] = columns.compactMap(version.storedPosition(of:))
        return positions.count == columns.count ? positions : nil
    }

    /// Returns the rows, of which the given columns may be read. Throws `damaged` if one of those is in a file and isn't as it was
    /// written.
    ///
    /// - Parameter columns: positions in the schema; nil for all.
    func checked(columns: [Int]?) throws(StoreError) -> CheckedRows {
        switch source {
        case .memory(let batch): try viewed(.plain(batch))
        case .memtable(let rows):
            try viewed(rows.checked(columns: fileColumns(columns)))
        case .file(let stored): try viewed(stored.check(columns: fileColumns(columns)))
        }
    }

    /// The same for a lookup, which may read only the given rows. The cost follows their number, and not the size of the batch.
    func checked(columns: [Int]?, rows ranges: some Collection<Range<Int>>) throws(StoreError)
        -> CheckedRows
    {
        let (rows, verifier) = try unverified(columns: columns)
        guard let verifier, !verifier.hasVerifiedAll else { return rows }
        var wanted: [Range<Int>] = []
        wanted.reserveCapacity(ranges.count)
        for range in ranges where !range.isEmpty { wanted.append(range) }
        try verifier.verify(all: wanted)
        return rows
    }

    /// The same for single rows.
    func checked(columns: [Int]?, at rows: [Int]) throws(StoreError) -> CheckedRows {
        try checked(columns: columns, rows: rows.lazy.map { $0..<$0 + 1 })
    }

    /// Returns rows of which only those that have passed the verifier may be read. Rows in memory need no verifier.
    func unverified(columns: [Int]?) throws(StoreError) -> (CheckedRows, RowVerifier?) {
        guard let stored = stored ?? memtableRows?.file else {
            return (try checked(columns: columns), nil)
        }
        let (rows, verifier) = try stored.unverified(columns: fileColumns(columns))
        return (try viewed(rows), verifier)
    }

    /// All columns, checked, and without views of a file, which could be damaged while they are retained.
    func detached() throws(StoreError) -> CheckedRows {
        guard let stored = stored ?? memtableRows?.file else { return try checked(columns: nil) }
        let columns = fileColumns(nil)
        let rows = try stored.check(columns: columns)
        guard let copy = try? rows.detached(columns) else {
            throw stored.file.damage(in: "batch \(stored.number)")
        }
        return try viewed(copy)
    }

    /// The positions of those columns that the file has; nil for all of the file's.
    private func fileColumns(_ columns: [Int]?) -> [Int]? {
        guard let version = columnMap?.columns else { return columns }
        return (columns ?? Array(version.sources.indices)).compactMap(version.storedPosition(of:))
    }

    private func viewed(_ rows: CheckedRows) throws(StoreError) -> CheckedRows {
        do throws(ArrowError) { return try columnMap?.columns.viewed(rows) ?? rows } catch {
            throw StoreError(.gather, "rows can't be mapped to the table's columns", cause: error)
        }
    }

    /// Throws `damaged` if a column is in a file and isn't as it was written.
    func check(columns: [Int]?) throws(StoreError) { _ = try checked(columns: columns) }

    /// Checks and decodes columns, as `CheckedRows.read` does.
    ///
    /// - Parameter rows: nil for all.
    func read(columns: [Int]?, rows: Range<Int>? = nil) throws(StoreError) -> ArrowRecordBatch {
        try checked(columns: columns).read(columns, rows: rows ?? 0..<rowCount)
    }

    /// The keys, read anew for rows of a file.
    func readKeys() throws(StoreError) -> ChunkKeys {
        if let keys { return keys }
        return ChunkKeys(of: try read(columns: keyColumns), columns: keyColumns)
    }

    /// The keys of some rows.
    func readKeys(of rows: [Int]) throws(StoreError) -> ChunkKeys {
        var builder = ChunkKeysBuilder()
        if let keys {
            for row in rows { builder.append(keys, row: row) }
            return builder.finish()
        }
        let checked: CheckedRows = try checked(columns: keyColumns, at: rows)
        for row in rows {
            try checked.appendKey(of: row, columns: keyColumns, to: &builder.bytes)
            builder.endKey()
        }
        return builder.finish()
    }

    /// The rows in the order of their keys: sorted by whoever asks first, then remembered.
    func keyOrder(of keys: ChunkKeys) -> KeyOrder {
        if stored != nil { return .asStored }
        if let known = indexes.order.withLock({ $0 }) { return known }
        let sorted = KeyOrder(sorting: keys)
        indexes.order.withLock { $0 = sorted }
        return sorted
    }

    /// The rows in memory that have one of the open keys, whether they live or not, with the keys' positions.
    ///
    /// - Parameter prefixes: The range of the chunk's keys, as far as it is known.
    func rows(
        of sought: SoughtKeys, in prefixes: ClosedRange<UInt64> = 0 ... .max
    ) -> [(position: Int, row: Int)] {
        guard sought.open.contains(where: { prefixes.contains(sought.prefixes[$0]) }),
            sought.open.count > 1 || !isKnownAbsent(hash: sought.hashes[sought.open[0]]),
            let filter = keyFilter()
        else { return [] }
        let candidates = sought.open.filter {
            prefixes.contains(sought.prefixes[$0]) && filter.mayContain(sought.hashes[$0])
        }
        guard !candidates.isEmpty, let keys else { return [] }
        if !keys.havePrefixOnly, indexes.order.withLock({ $0 == nil }) {
            let table = indexes.slots.withLock { $0 } ?? KeySlots(keys)
            indexes.slots.withLock { $0 = table }
            return candidates.compactMap { position in
                table.row(withKey: Int(sought.rows[position]), of: sought.keys).map {
                    (position, $0)
                }
            }
        }
        let order = keyOrder(of: keys)
        return candidates.compactMap { position in
            sought.keys.withKey(Int(sought.rows[position])) { bytes in
                var low = 0
                var high = keys.count
                while low < high {
                    let middle = (low + high) / 2
                    let row = order.row(at: middle)
                    let comparison = keys.withKey(row) { ChunkKeys.compare($0, bytes) }
                    if comparison <= 0 { low = middle + 1 } else { high = middle }
                }
                // Of equal keys only one row lives, and it is the last.
                guard low > 0 else { return nil }
                let row = order.row(at: low - 1)
                let isSame = keys.withKey(row) { ChunkKeys.compare($0, bytes) } == 0
                return isSame ? (position, row) : nil
            }
        }
    }

    /// Tests one key under the filter's lock. A lookup visits many small chunks, and copying each filter costs more than the test.
    private func isKnownAbsent(hash: UInt64) -> Bool {
        indexes.filter.withLock { $0?.mayContain(hash) == false }
    }

    /// Nil unless the rows are in memory and have keys.
    private func keyFilter() -> KeyFilter? {
        if let known = indexes.filter.withLock({ $0 }) { return known }
        guard let keys else { return nil }
        var builder = KeyFilterBuilder(keyCount: keys.count)
        for row in 0..<keys.count { builder.insert(keys.storedHash(row)) }
        let made = KeyFilter(ArrowBuffer(builder.bytes))
        indexes.filter.withLock { $0 = made }
        return made
    }
}

/// In which order rows must be visited to see their keys ascend.
enum KeyOrder: Sendable {
    /// As they lie.
    case asStored
    case permutation([UInt32])

    init(sorting keys: ChunkKeys) {
        if keys.areAscending {
            self = .asStored
            return
        }
        var items: [RankedRow] = []
        items.reserveCapacity(keys.count)
        for row in 0..<keys.count {
            items.append(RankedRow(rank: keys.prefix(row), row: UInt32(row)))
        }
        func isBefore(_ left: RankedRow, _ right: RankedRow) -> Bool {
            if left.rank != right.rank { return left.rank < right.rank }
            let order = keys.withKey(Int(left.row)) { leftKey in
                keys.withKey(Int(right.row)) { ChunkKeys.compare(leftKey, $0) }
            }
            return order == 0 ? left.row < right.row : order < 0
        }
        var isSorted = true
        for row in 1..<max(items.count, 1) where !isBefore(items[row - 1], items[row]) {
            isSorted = false
            break
        }
        if isSorted {
            self = .asStored
        } else {
            RadixSort.sort(&items)
            var ties: [(range: Range<Int>, offset: Int)] = Self.ties(in: items[...]).map { ($0, 8) }
            while let (range, offset) = ties.popLast() {
                guard range.count > Self.comparedCountMax,
                    let ranked = Self.sorted(items[range], by: keys, from: offset)
                else {
                    items[range].sort(by: isBefore)
                    continue
                }
                items.replaceSubrange(range, with: ranked)
                ties += Self.ties(in: items[range]).map { ($0, offset + 8) }
            }
            self = .permutation(items.map(\.row))
        }
    }

    /// More keys with the same beginning are sorted by their next eight bytes.
    private static let comparedCountMax: Int = 32

    private static func ties(in items: ArraySlice<RankedRow>) -> [Range<Int>] {
        var (ties, start): ([Range<Int>], Int) = ([], items.startIndex)
        while start < items.endIndex {
            var end: Int = start + 1
            while end < items.endIndex, items[end].rank == items[start].rank { end += 1 }
            if end - start > 1 { ties.append(start..<end) }
            start = end
        }
        return ties
    }

    /// Nil if no key has bytes at the offset.
    private static func sorted(_ items: ArraySlice<RankedRow>, by keys: ChunkKeys, from offset: Int)
        -> [RankedRow]?
    {
        var hasBytes: Bool = false
        var ranked: [RankedRow] = items.map { item in
            keys.withKey(Int(item.row)) { key in
                if key.count > offset { hasBytes = true }
                return RankedRow(
                    rank: ChunkKeys.prefix(
                        of: UnsafeRawBufferPointer(rebasing: key[min(offset, key.count)...])),
                    row: item.row)
            }
        }
        guard hasBytes else { return nil }
        RadixSort.sort(&ranked)
        return ranked
    }

    @inline(__always)
    func row(at position: Int) -> Int {
        switch self {
        case .asStored: position
        case .permutation(let rows): Int(rows[position])
        }
    }

    var isStored: Bool {
        if case .asStored = self { true } else { false }
    }
}
