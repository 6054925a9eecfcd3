import MarbleStore

/// The latest capture of all tables. A transaction may read any table, so it needs them all, but captures only those that have
/// changed since the previous one.
struct CaptureCache: Sendable {
    private var tables: CapturedTables?
    private var catalogVersion: Int = 0
    /// The tables whose captures were released.
    private var outdated: Set<String> = []
    /// How many captures it has taken.
    private(set) var captureCount: Int = 0

    /// All tables but the staging tables. Only between entries.
    mutating func current(in shared: SharedCatalog) -> CapturedTables {
        releaseOutdated(in: shared)
        for name in exchange(&outdated, with: []) {
            guard let table = tables?[name]?.table else { continue }
            tables?.replace(name, with: table.store.capture())
            captureCount += 1
        }
        if let tables { return tables }
        _ = shared.changes.take(for: .captures, in: shared)
        let catalog: Catalog = shared.current
        let all: [Table] = catalog.byName.values.filter { !StagingTable.isName($0.name) }
        let captured: CapturedTables = .catalog(
            partitioned: CapturePages(capturing: all.filter { $0.partitioned != nil }),
            ordinary: CapturePages(capturing: all.filter { $0.partitioned == nil }),
            catalog.spellings)
        (tables, catalogVersion) = (captured, catalog.version)
        captureCount += all.count
        return captured
    }

    /// Releases the captures of changed and dropped tables, which would retain obsolete rows and files. Only between entries.
    mutating func releaseOutdated(in shared: SharedCatalog) {
        guard tables != nil, catalogVersion == shared.version else {
            (tables, outdated) = (nil, [])
            return
        }
        for case (_, let table?) in shared.changes.take(for: .captures, in: shared)
        where outdated.insert(table.name).inserted {
            tables?.replace(table.name, with: .empty)
        }
    }
}
