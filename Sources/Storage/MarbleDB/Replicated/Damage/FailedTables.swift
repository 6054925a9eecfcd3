import MarbleRaft
import MarbleStore
import Synchronization

/// Decides which tables a lost file costs, so that the node can continue with the others.
///
/// Only whoever applies entries may fail a table. The queries may be called from any thread.
final class FailedTables: Sendable {
    private struct Pending {
        /// The IDs of the tables that have failed, and still have their own stores.
        var ids: Set<UInt64> = []
        /// The version of the catalog that `takeNew` has last seen.
        var catalogVersion: Int?
        var hasReachedLimit: Bool = false
    }

    let assumedEntries: AssumedEntries
    private let catalog: SharedCatalog
    private let files: DatabaseFiles?
    /// Spares every entry a lock.
    private let hasFailures: Atomic<Bool> = Atomic(false)
    private let pending: Mutex<Pending> = Mutex(Pending())

    init(_ catalog: SharedCatalog, files: DatabaseFiles?) {
        self.catalog = catalog
        self.files = files
        assumedEntries = AssumedEntries(beside: files?.directory)
    }

    var isEmpty: Bool { !hasFailures.load(ordering: .acquiring) }

    /// The lost files that the failures go back to.
    var causes: Set<String> {
        isEmpty ? [] : catalog.withLock { Set($0.failures.values.map(\.file)) }
    }

    /// A failure for which the node has assumed an outcome that changed other tables or positions.
    var assuming: TableFailure? {
        if isEmpty { return nil }
        return catalog.current.failures.values.first { $0.doubts.firstAssumedIndex != nil }
    }

    /// The failure of the table that has or had one of some write IDs.
    func failure(ofAny ids: [UInt64]) -> TableFailure? {
        if isEmpty { return nil }
        return catalog.withLock { catalog in ids.compactMap { catalog.failures[$0] }.first }
    }

    /// Throws the outcome of a logged command if its table has failed.
    func checkOutcome(ofTable id: UInt64) throws(DatabaseError) {
        guard !isEmpty, let failure = failure(ofAny: [id]) else { return }
        let table: Table? = catalog.withLock { catalog in
            catalog.byID[id] ?? catalog.byName.values.first { $0.failure === failure }
        }
        if let table { throw failure.outcome(for: table) }
    }

    // MARK: Failing

    /// Fails the tables of the file in which applying an entry has read damage.
    ///
    /// - Returns: false if the node must restart instead, because a peer or a replay of the log may provide the file.
    func contain(_ error: StoreError) -> Bool {
        guard let file = error.file, files?.isLost(file) == true else { return false }
        let tables: [Table] = catalog.current.sortedByID.filter { $0.usesAny(of: [file]) }
        for table in tables { fail(table, with: TableFailure(file: file)) }
        return !tables.isEmpty || causes.contains(file)
    }

    /// Does nothing if the table has already failed.
    func fail(_ table: Table, with failure: TableFailure) {
        guard table.failure == nil else { return }
        hasFailures.store(true, ordering: .releasing)
        let rowByteCount: Int = catalog.withLock { $0.journals[table.name]?.rowByteCount ?? 0 }
        failure.change { doubts in
            doubts.addToMemtable(table.store.changes.memoryByteCount)
            doubts.noteRow(byteCount: rowByteCount)
        }
        catalog.withLock { $0.fail(table, with: failure) }
        _ = pending.withLock { $0.ids.insert(table.id) }
    }

    /// Makes the ID that a redefinition of a failed table may assign count as failed too.
    func noteRedefinition(ofTable id: UInt64, at index: RaftIndex) {
        if !isEmpty { catalog.withLock { $0.passFailure(of: id, to: index) } }
    }

    /// Notes that an entry has made all memtables together reach their limit.
    func noteLimitReached() {
        if !isEmpty { pending.withLock { $0.hasReachedLimit = true } }
    }

    // MARK: Between entries

    func takeLimitReached() -> Bool {
        pending.withLock { exchange(&$0.hasReachedLimit, with: false) }
    }

    /// Returns the tables that have failed since the last call, and forgets the failures of dropped tables.
    func takeNew() -> [Table] {
        let version: Int = catalog.version
        guard pending.withLock({ !$0.ids.isEmpty || $0.catalogVersion != version }) else {
            return []
        }
        let current: Catalog = catalog.current
        // A failed table's journal would record wrong previous values.
        for (name, journal) in current.journals {
            guard let failure = current.byName[name]?.failure else { continue }
            for segment in journal.segments {
                if let table = current.byID[segment.tableID] { fail(table, with: failure) }
            }
        }
        let areAllGone: Bool = catalog.withLock { catalog in
            catalog.forgetFailuresOfDroppedTables()
            return catalog.failures.isEmpty
        }
        let ids: Set<UInt64> = pending.withLock { pending in
            pending.catalogVersion = version
            return exchange(&pending.ids, with: [])
        }
        if areAllGone { reset() }
        return current.sortedByID.filter { ids.contains($0.id) }
    }

    /// To be called once the catalog has no failed table, as after a restore.
    func reset() {
        pending.withLock { $0 = Pending() }
        hasFailures.store(false, ordering: .releasing)
    }
}

extension Table {
    /// Whether its rows, or its unfinished merges, need one of some files.
    func usesAny(of names: Set<String>) -> Bool {
        store.capture().neededFiles.contains { names.contains($0.name) }
    }
}
