import MarbleArrow
import Synchronization

/// The rows of a memtable's chunk. They can move into a temporary file while captures refer to them, and keep their positions.
final class MemtableRows: Sendable {
    private struct State {
        var batch: ArrowRecordBatch
        var keys: ChunkKeys?
        var file: FileBatch?
    }

    private struct Reference: Sendable {
        weak var indexes: ChunkIndexes?
    }

    /// About what the rows and their keys take in memory.
    let byteCount: Int
    private let keyColumns: [Int]
    private let state: Mutex<State>
    /// One for each version of the table's columns in which the rows are read.
    private let references: Mutex<[Reference]> = Mutex([])

    init(_ batch: ArrowRecordBatch, byteCount: Int, keyColumns: [Int], keys: ChunkKeys?) {
        self.byteCount = byteCount + (keys?.byteCount ?? 0)
        self.keyColumns = keyColumns
        state = Mutex(State(batch: batch, keys: keys))
    }

    /// After a move, it is a view of `file`, whose checksums a reader should verify.
    var batch: ArrowRecordBatch { state.withLock { $0.batch } }

    /// Nil while the rows are in memory.
    var file: FileBatch? { state.withLock { $0.file } }

    /// After a move, they are computed on demand, and kept until `releaseIndexes`.
    var keys: ChunkKeys? {
        guard !keyColumns.isEmpty else { return nil }
        return state.withLock { state in
            if state.keys == nil { state.keys = ChunkKeys(of: state.batch, columns: keyColumns) }
            return state.keys
        }
    }

    /// Returns the rows. Throws `damaged` if they have moved, and one of the columns isn't as it was written.
    func checked(columns: @autoclosure () -> [Int]?) throws(StoreError) -> CheckedRows {
        let (batch, file) = state.withLock { ($0.batch, $0.file) }
        guard let file else { return .plain(batch) }
        return try file.check(columns: columns())
    }

    /// Reads the same rows from a plain file from now on.
    func move(to file: FileBatch) throws(StoreError) {
        let mapped = try file.check(columns: nil).select(nil, rows: 0..<file.rowCount)
        precondition(mapped.rowCount == batch.rowCount, "the file has other rows")
        _ = state.withLock { exchange(&$0, with: State(batch: mapped, file: file)) }
        releaseIndexes(includesFilters: false)
    }

    // MARK: Indexes

    private var indexes: [ChunkIndexes] { references.withLock { $0.compactMap(\.indexes) } }

    /// What the keys and the registered indexes take now.
    var indexByteCount: Int {
        let keyByteCount: Int = state.withLock { $0.keys?.byteCount ?? 0 }
        return indexes.reduce(keyByteCount) { $0 + $1.byteCount }
    }

    func register(_ indexes: ChunkIndexes) {
        references.withLock { references in
            references.removeAll { $0.indexes == nil }
            references.append(Reference(indexes: indexes))
        }
    }

    /// Frees the keys and the registered indexes.
    func releaseIndexes(includesFilters: Bool) {
        _ = state.withLock { $0.keys.take() }
        for own in indexes { own.release(includesFilter: includesFilters) }
    }
}
