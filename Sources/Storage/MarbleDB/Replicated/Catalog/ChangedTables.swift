import Synchronization

/// Tells each kind of periodic work which tables have changed since its last turn, so that it needn't examine the others.
final class ChangedTables: Sendable {
    enum Reader: Int, CaseIterable { case census, copies, deadRows, captures }

    /// A table's entry in the bookkeeping.
    struct Mark: ~Copyable, Sendable {
        private static let count = Atomic<Int>(0)

        /// Identifies the `Table` object without retaining its files.
        fileprivate let serial: Int = Mark.count.add(1, ordering: .relaxed).newValue
        /// The round in which a change was last noted.
        fileprivate let round = Atomic<Int>(0)
    }

    private struct Position {
        var catalogVersion: Int = 0
        /// By write ID.
        var serials: [UInt64: Int] = [:]
        var changed: Set<UInt64> = []
    }

    private let positions = Mutex<[Position]>(Reader.allCases.map { _ in Position() })
    /// Ends with any reader's turn. Only a table's first change in a round takes the lock.
    private let round = Atomic<Int>(1)

    /// To be called after a change of a table's rows, files or copies. Changes of the catalog need no call.
    /// Without the call, transactions would read the table's earlier rows from the `CaptureCache`.
    @inline(__always)
    func note(_ table: Table) {
        if table.mark.round.load(ordering: .relaxed) != round.load(ordering: .relaxed) {
            add(table)
        }
    }

    @inline(never)
    private func add(_ table: Table) {
        positions.withLock { positions in
            table.mark.round.store(round.load(ordering: .relaxed), ordering: .relaxed)
            for reader in positions.indices where positions[reader].serials[table.writeID] != nil {
                positions[reader].changed.insert(table.writeID)
            }
        }
    }

    /// What has changed since a reader's last call, by ascending write ID. The table is nil if it has left the catalog.
    func take(for reader: Reader, in shared: SharedCatalog) -> [(id: UInt64, table: Table?)] {
        positions.withLock { positions in
            round.add(1, ordering: .relaxed)
            let (catalog, old): (Catalog, Position) = (shared.current, positions[reader.rawValue])
            var (changed, serials): (Set<UInt64>, [UInt64: Int]) = (old.changed, old.serials)
            if catalog.version != old.catalogVersion {
                serials = Dictionary(
                    catalog.all.map { ($0.writeID, $0.mark.serial) }, uniquingKeysWith: max)
                for (id, serial) in serials where old.serials[id] != serial { changed.insert(id) }
                for id in old.serials.keys where serials[id] == nil { changed.insert(id) }
            }
            positions[reader.rawValue] = Position(catalogVersion: catalog.version, serials: serials)
            return changed.sorted().map { ($0, serials[$0] == nil ? nil : catalog.byID[$0]) }
        }
    }
}
