import MarbleRaft
import MarbleReplication
import MarbleStore

/// The captures of some tables from before each entry that changed them.
struct BeforeImages: Sendable {
    /// What an entry can change.
    enum Effect {
        /// The rows of the tables with these write IDs.
        case rows([UInt64])
        /// The catalog, and the rows of any table.
        case anything

        init(of entry: RaftEntry) {
            guard entry.kind == .command else {
                self = .rows([])
                return
            }
            let command = try? CommandDecoder.decode(
                Verdict.split(entry.payload).1, attachments: entry.attachments)
            switch command {
            case .write(let command): self = .rows([command.tableID])
            case .transaction(let command)
            where command.truncations.isEmpty && command.staged.isEmpty:
                self = .rows(command.writes.map(\.tableID))
            case .pin, .unpin: self = .rows([])
            default: self = .anything
            }
        }
    }

    private enum Image {
        case table(DatabaseState.Captured)
        case all(Result<CapturedTables, DatabaseError>, CatalogObjects)
    }

    /// Bounds the memory of a watch that is never used.
    static let imageCountMax = 16384

    private let names: [String]?
    /// A superset of the watched tables, because a name of SQL may differ in case.
    private let lowercasedNames: Set<String>?
    private let includesOrdinaryTables: Bool
    private let firstIndex: RaftIndex
    /// The last entry that `save` has seen; nil once the images are incomplete.
    private var lastIndex: RaftIndex?
    /// In log order, each with the index of the entry that it precedes.
    private var images: [(index: RaftIndex, image: Image)] = []

    /// - Parameter names: as for `TableReader.state(of:)`.
    init(names: [String]?, includesOrdinaryTables: Bool, at index: RaftIndex) {
        self.names = names
        lowercasedNames = names.map { Set($0.map { $0.lowercased() }) }
        self.includesOrdinaryTables = includesOrdinaryTables
        (firstIndex, lastIndex) = (index, index)
    }

    /// Saves what the entry at `index` is about to change.
    mutating func save(
        before index: RaftIndex, _ effect: Effect, lastApplied: RaftIndex, catalog: SharedCatalog
    ) {
        // The applied index skips entries only when a snapshot is restored.
        guard lastIndex == lastApplied, images.count < Self.imageCountMax else {
            (lastIndex, images) = (nil, [])
            return
        }
        lastIndex = index
        switch effect {
        case .rows(let ids):
            for id in Set(ids) {
                guard let table = catalog.withLock({ $0.byID[id] }), includes(table),
                    lowercasedNames?.contains(table.name.lowercased()) ?? true
                else { continue }
                images.append((index, .table((table, table.store.capture()))))
            }
        case .anything:
            let tables = Result { () throws(DatabaseError) in try capture(catalog) }
            images.append((index, .all(tables, catalog.objects)))
        }
    }

    /// The watched tables as they are now.
    func capture(_ catalog: SharedCatalog) throws(DatabaseError) -> CapturedTables {
        let tables: CapturedTables = try catalog.capture(names, allowsCaseVariants: true)
        return includesOrdinaryTables ? tables : tables.onlyPartitioned
    }

    /// The watched tables as of an index; nil if the images don't cover it.
    func state(
        at index: RaftIndex, lastApplied: RaftIndex, catalog: SharedCatalog
    ) throws(DatabaseError) -> DatabaseState? {
        guard lastIndex == lastApplied, index >= firstIndex else {
            return nil
        }
        // A table's first image after the index has its rows at the index.
        var earliest: [UInt64: DatabaseState.Captured] = [:]
        var all: CapturedTables?
        var objects: CatalogObjects = catalog.objects
        for (_, image) in images.drop(while: { $0.index <= index }) where all == nil {
            switch image {
            case .table(let (table, capture)):
                earliest[table.id] = earliest[table.id] ?? (table, capture)
            case .all(let tables, let earlier): (all, objects) = (try tables.get(), earlier)
            }
        }
        var tables: CapturedTables = if let all { all } else { try capture(catalog) }
        for name in names ?? earliest.values.map(\.table.name) {
            guard let id = tables[name]?.table.id, let image = earliest[id] else { continue }
            tables.replace(name, with: image.capture)
        }
        return DatabaseState(index: index, tables: tables, objects: objects)
    }

    private func includes(_ table: Table) -> Bool {
        includesOrdinaryTables || table.partitioned != nil
    }
}
