import MarbleReplication
import MarbleStore
import Synchronization

/// Keeps the index files of all tables complete. It builds them one at a time, on a thread that the first index starts.
final class IndexBuilder: Sendable {
    private struct State {
        var worker: SerialWorker<Void>?
        var isClosed: Bool = false
        /// Counts the changes of indexes, each of which makes a pass begin again.
        var changeCount: Int = 0
        var reconciledCount: Int = 0
    }

    private let catalog: SharedCatalog
    private let files: IndexFiles
    private let hasThread: Bool
    private let state = Mutex(State())

    init(_ catalog: SharedCatalog, files: DatabaseFiles) {
        self.catalog = catalog
        self.files = IndexFiles(in: files.directory)
        hasThread = files.hasThreads
    }

    deinit { close() }

    /// Ends the thread after the file that it is building.
    func close() {
        let worker: SerialWorker<Void>? = state.withLock { state in
            state.isClosed = true
            return state.worker
        }
        worker?.stop()
    }

    var progress: IndexFiles.Progress { IndexFiles.progress(of: indexedTables.map(Self.indexed)) }

    /// Notes that a table has other indexes.
    func indexesChanged() {
        state.withLock { $0.changeCount += 1 }
        build()
    }

    /// Does what is due once a second.
    ///
    /// - Parameters:
    ///   - listsFiles: whether to compare the directory with the tables, even if no index has changed.
    ///   - builds: likewise, whether to look for missing index files.
    func maintain(listsFiles: Bool, builds: Bool) {
        let hasChanged: Bool = state.withLock { state in
            defer { state.reconciledCount = state.changeCount }
            return state.reconciledCount != state.changeCount
        }
        if listsFiles || hasChanged {
            files.reconcile(
                with: { catalog.tables(\.stored).map(Self.indexed) },
                hasIndexes: !indexedTables.isEmpty)
        }
        if builds || hasChanged { build() }
    }

    private func build() {
        guard !indexedTables.isEmpty else { return }
        guard hasThread else { return buildMissing() }
        state.withLock { state in
            if state.worker == nil, !state.isClosed {
                state.worker = SerialWorker(name: "marble-index") { [weak self] _ in
                    self?.buildMissing()
                    return false
                }
            }
            _ = state.worker?.submit(())
        }
    }

    /// What fails, as on a full disk, is tried again by the next maintenance.
    private func buildMissing() {
        let changeCount: Int = state.withLock { $0.changeCount }
        for table in indexedTables {
            try? files.prepare(Self.indexed(table)) {
                state.withLock { !$0.isClosed && $0.changeCount == changeCount }
                    && catalog.withLock { $0.byID[table.id] != nil }
            }
        }
    }

    private var indexedTables: [Table] {
        catalog.tables(\.indexed)
    }

    private static func indexed(_ table: Table) -> IndexFiles.IndexedTable {
        (table.store.capture(), table.indexes.columns + table.validation.indexedColumns)
    }
}
