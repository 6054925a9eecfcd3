import MarbleArrow
import MarbleStore

/// The space that one replica of a table takes, without its journal.
package struct StoredSize: Sendable {
    /// The size of its files, and of the rows that are still in memory.
    package private(set) var rowByteCount: Int
    /// The size of the index files, by the columns that they cover.
    package private(set) var indexByteCounts: [[String]: Int] = [:]
    package let isPartitioned: Bool
    private let localRowCount: Int

    package var indexByteCount: Int { indexByteCounts.values.reduce(0, +) }
    package var byteCount: Int { rowByteCount + indexByteCount }

    /// The size on this node; nil if the table is gone or damaged.
    package init?(of name: String, in database: Database) {
        guard let table = try? database.catalog.find(name), table.failure == nil else { return nil }
        let capture = table.store.capture()
        rowByteCount = capture.storedByteCount
        isPartitioned = table.partitioned != nil
        localRowCount = capture.rowCount
        for columns in table.indexes.columns {
            indexByteCounts[columns.map { table.schema.fields[$0].name }] =
                IndexFiles.progress(of: [(capture, [columns])]).byteCount
        }
    }

    /// Takes the totals of all shards. An index has the same size for each row, so the local files are extrapolated.
    package mutating func setTotals(rowCount: Int, byteCount: Int) {
        rowByteCount = byteCount
        indexByteCounts = indexByteCounts.mapValues {
            Self.scale($0, by: rowCount, over: localRowCount)
        }
    }

    static func scale(_ byteCount: Int, by rowCount: Int, over total: Int) -> Int {
        Int(min(Double(byteCount) * Double(rowCount) / Double(max(total, 1)), 0x1p50))
    }
}

extension TableCapture {
    /// See `StoredSize.rowByteCount`.
    var storedByteCount: Int {
        let files = files
        guard !files.isEmpty else { return byteCount }
        let unflushedCount = max(files.reduce(rowCount) { $0 - $1.liveCount }, 0)
        return files.reduce(unflushedCount * meanRowByteCount) { $0 + $1.byteCount }
    }
}
