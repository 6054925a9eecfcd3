package import MarbleRaft
import MarbleReplication
import Synchronization

/// Keeps before-images of some tables, so that their state at any index since the watch began can be reconstructed.
///
/// Several nodes agree on a consistent cut by beginning a watch each, and choosing the highest of their indexes. The watch ends
/// when it is released.
package final class TableWatch: Sendable {
    /// The watched tables when the watch began. Its index is the earliest that `state(at:)` accepts.
    package let first: DatabaseState
    private let watches: TableWatches
    private let id: Int
    private let offload: TableWatches.Offload

    fileprivate init(
        _ first: DatabaseState, in watches: TableWatches, id: Int,
        offload: @escaping TableWatches.Offload
    ) {
        (self.first, self.watches, self.id, self.offload) = (first, watches, id, offload)
    }

    deinit { watches.remove(id) }

    /// The watched tables as of an index that this node has applied. It may exceed `lastApplied`, which only commands and
    /// snapshots advance.
    ///
    /// - Returns: nil if the index precedes the watch, or if the watch has ended because a snapshot was restored or too many
    ///   entries were applied.
    /// - Throws: like `TableReader.state(of:)`.
    package func state(at index: RaftIndex) async throws -> DatabaseState? {
        try await watches.betweenEntries(offload) { [watches, id] in
            try watches.images(of: id)?.state(at: index, lastApplied: $0, catalog: $1)
        }
    }
}

/// The watches of a database.
package final class TableWatches: Sendable {
    /// Runs a job on a thread that may block.
    package typealias Offload = @Sendable (@escaping @Sendable () -> Void) -> Void

    private let catalog: SharedCatalog
    private let progress: ApplyProgress
    private let watches = Mutex<(lastID: Int, images: [Int: BeforeImages])>((0, [:]))
    /// Spares `willApply` the lock while there is no watch.
    private let isWatched = Atomic(false)
    /// What runs once the current entries have been applied.
    private let waiting = Mutex<[@Sendable () -> Void]>([])

    init(_ catalog: SharedCatalog, progress: ApplyProgress) {
        (self.catalog, self.progress) = (catalog, progress)
    }

    var isEmpty: Bool { !isWatched.load(ordering: .relaxed) }

    /// Begins a watch at the last applied entry.
    ///
    /// - Parameters:
    ///   - names: as for `TableReader.state(of:)`. They may differ only in case.
    ///   - includesOrdinaryTables: false to watch only partitioned tables.
    package func begin(
        _ names: [String]?, includesOrdinaryTables: Bool = true, offload: @escaping Offload
    ) async throws -> TableWatch {
        try await betweenEntries(offload) { [self] index, catalog in
            let images = BeforeImages(
                names: names, includesOrdinaryTables: includesOrdinaryTables, at: index)
            let first = DatabaseState(
                index: index, tables: try images.capture(catalog), objects: catalog.objects)
            return TableWatch(first, in: self, id: add(images), offload: offload)
        }
    }

    /// Runs `body` while no entry is being applied. If one is, a single offloaded job waits for it on behalf of all callers.
    fileprivate func betweenEntries<Value: Sendable>(
        _ offload: Offload, _ body: @escaping @Sendable (RaftIndex, SharedCatalog) throws -> Value
    ) async throws -> Value {
        let run = { @Sendable [self] in Result { try body(progress.lastApplied, catalog) } }
        if let result = progress.ifIdle(run) { return try result.get() }
        return try await withCheckedThrowingContinuation { continuation in
            let isFirst: Bool = waiting.withLock { waiting in
                waiting.append { continuation.resume(with: run()) }
                return waiting.count == 1
            }
            guard isFirst else { return }
            offload { [self] in
                progress.betweenEntries {
                    for job in waiting.withLock({ exchange(&$0, with: []) }) { job() }
                }
            }
        }
    }

    /// Called before each entry is applied, while `ApplyProgress`'s lock is held.
    func willApply(_ entry: RaftEntry, after lastApplied: RaftIndex, catalog: SharedCatalog) {
        guard isWatched.load(ordering: .relaxed) else { return }
        let effect = BeforeImages.Effect(of: entry)
        watches.withLock { watches in
            for id in Array(watches.images.keys) {
                watches.images[id]?.save(
                    before: entry.index, effect, lastApplied: lastApplied, catalog: catalog)
            }
        }
    }

    private func add(_ images: BeforeImages) -> Int {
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
