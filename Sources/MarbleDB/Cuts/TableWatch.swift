import Dispatch
package import MarbleRaft
import MarbleReplication
import MarbleStore
import Synchronization

/// Keeps before-images of some tables, so that their state at any index since the watch began can be reconstructed.
///
/// Several nodes agree on a consistent cut by beginning a watch each, and choosing the highest of their indexes. The watch ends
/// when it is released.
package final class TableWatch: Sendable {
    /// The watched tables when the watch began. Its index is the earliest that `state(at:)` accepts.
    package let first: DatabaseState
    private let database: Database
    private let id: Int

    fileprivate init(first: DatabaseState, database: Database, id: Int) {
        self.first = first
        self.database = database
        self.id = id
    }

    deinit { database.watches.remove(id) }

    /// The watched tables as of an index that this node has applied. It may exceed `lastApplied`, which only commands and
    /// snapshots advance.
    ///
    /// - Returns: nil if the index precedes the watch, or if the watch has ended because a snapshot was restored or too many
    ///   entries were applied.
    /// - Throws: like `Database.state(of:)`.
    package func state(at index: RaftIndex) async throws(DatabaseError) -> DatabaseState? {
        try await database.betweenEntries { [database, id] in
            Result { () throws(DatabaseError) in
                try database.watches.images(of: id)?.state(
                    at: index, lastApplied: database.lastApplied, catalog: database.catalog.current)
            }
        }.get()
    }
}

extension Database {
    /// Begins a watch at the last applied entry.
    ///
    /// - Parameters:
    ///   - names: as for `state(of:)`.
    ///   - includesOrdinaryTables: false to watch only partitioned tables.
    package func watch(
        _ names: [String]?, includesOrdinaryTables: Bool = true
    ) async throws(DatabaseError) -> TableWatch {
        try await betweenEntries { [self] in
            Result { () throws(DatabaseError) in
                let images = BeforeImages(
                    names: names, includesOrdinaryTables: includesOrdinaryTables, at: lastApplied)
                let first = DatabaseState(
                    index: lastApplied, tables: try images.capture(catalog.current),
                    objects: catalogObjects)
                return TableWatch(first: first, database: self, id: watches.add(images))
            }
        }.get()
    }

    /// Runs `body` while no entry is being applied. If one is, a dispatch thread waits for it, not the caller's.
    fileprivate func betweenEntries<Value: Sendable>(
        _ body: @escaping @Sendable () -> Value
    ) async -> Value {
        if let value = applying.withLockIfAvailable({ _ in body() }) { return value }
        return await withCheckedContinuation { continuation in
            watches.waiting.async {
                continuation.resume(returning: self.applying.withLock { _ in body() })
            }
        }
    }
}

/// The watches of a database.
final class TableWatches: Sendable {
    private let watches = Mutex<(lastID: Int, images: [Int: BeforeImages])>((0, [:]))
    /// Spares `willApply` the lock while there is no watch.
    private let isWatched = Atomic(false)
    fileprivate let waiting = DispatchQueue(label: "marble.watches")

    var isEmpty: Bool { !isWatched.load(ordering: .relaxed) }

    /// Called before each entry is applied, while `Database.applying` is held.
    func willApply(_ entry: RaftEntry, after lastApplied: RaftIndex, catalog: SharedCatalog) {
        guard isWatched.load(ordering: .relaxed) else { return }
        let (catalog, effect) = (catalog.current, BeforeImages.Effect(of: entry))
        watches.withLock { watches in
            for id in Array(watches.images.keys) {
                watches.images[id]?.save(
                    before: entry.index, effect, lastApplied: lastApplied, catalog: catalog)
            }
        }
    }

    fileprivate func add(_ images: BeforeImages) -> Int {
        watches.withLock { watches in
            watches.lastID += 1
            watches.images[watches.lastID] = images
            isWatched.store(true, ordering: .relaxed)
            return watches.lastID
        }
    }

    fileprivate func images(of id: Int) -> BeforeImages? { watches.withLock { $0.images[id] } }

    fileprivate func remove(_ id: Int) {
        // The images are freed outside of the lock.
        _ = watches.withLock { watches in
            defer { isWatched.store(!watches.images.isEmpty, ordering: .relaxed) }
            return watches.images.removeValue(forKey: id)
        }
    }
}
