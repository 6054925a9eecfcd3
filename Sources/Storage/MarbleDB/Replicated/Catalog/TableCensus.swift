import MarbleStore

/// Totals over all tables, which are updated one changed table at a time. It retains no table and no file.
struct TableCensus: Sendable {
    typealias Size = (rowCount: Int, byteCount: Int)

    /// What one table contributes.
    private struct Entry {
        var shardSizes: [Size] = []
        var fileNames: [String] = []
        var fileRowCount: Int = 0
        var unsealedByteCount: Int = 0
    }

    /// By write ID.
    private var entries: [UInt64: Entry] = [:]
    private var shards: [(size: Size, tableCount: Int)] = []
    private(set) var fileCount: Int = 0
    private(set) var fileRowCount: Int = 0
    /// The size of the rows that are in this node's memtables.
    private(set) var unsealedByteCount: Int = 0
    /// Changes when a table gains or loses a file.
    private(set) var fileVersion: Int = 0
    /// The write IDs of the tables that have files.
    private(set) var stored: Set<UInt64> = []
    /// Of those that also have indexes.
    private(set) var indexed: Set<UInt64> = []
    /// Of those with runs that may be worth rewriting.
    private(set) var wasteful: Set<UInt64> = []

    var shardSizes: [Size] { shards.prefix { $0.tableCount > 0 }.map(\.size) }

    var fileNames: Set<String> { Set(stored.flatMap { entries[$0]?.fileNames ?? [] }) }

    /// - Parameter table: nil if it has left the catalog.
    mutating func update(_ id: UInt64, to table: Table?) {
        let old: Entry = entries.removeValue(forKey: id) ?? Entry()
        var new = Entry()
        _ = (stored.remove(id), indexed.remove(id), wasteful.remove(id))
        if let table {
            let rows: TableCapture = table.store.capture()
            let files: [StoredFileDescription] = rows.files
            let isJournal: Bool = table.isJournalSegment
            new = Entry(
                shardSizes: (rows.shards?.captures ?? []).map {
                    (isJournal ? 0 : $0.rowCount, $0.byteCount)
                },
                fileNames: files.map(\.name), fileRowCount: files.reduce(0) { $0 + $1.rowCount })
            let unsealed = rows.unsealed
            new.unsealedByteCount =
                UnsealedChanges(rowCount: unsealed.rowCount, byteCount: unsealed.byteCount)
                .memoryByteCount
            entries[id] = new
            if !files.isEmpty { stored.insert(id) }
            if !files.isEmpty, !table.indexes.columns.isEmpty { indexed.insert(id) }
            if (try? rows.wastefulRuns(imminent: nil).isEmpty) != true { wasteful.insert(id) }
        }
        add(old, times: -1)
        add(new, times: 1)
        if old.fileNames != new.fileNames { fileVersion += 1 }
    }

    private mutating func add(_ entry: Entry, times factor: Int) {
        fileCount += factor * entry.fileNames.count
        fileRowCount += factor * entry.fileRowCount
        unsealedByteCount += factor * entry.unsealedByteCount
        for (shard, size) in entry.shardSizes.enumerated() {
            if shard == shards.count { shards.append(((0, 0), 0)) }
            shards[shard].size.rowCount += factor * size.rowCount
            shards[shard].size.byteCount += factor * size.byteCount
            shards[shard].tableCount += factor
        }
    }
}
