internal import Synchronization

/// The part of the SQL process's memory that holds the intermediate results of refreshes, and the connections of idle views.
final class RefreshMemory: Sendable {
    private struct Idle {
        let connection: ViewConnection
        let byteCount: Int
    }

    private let idle: Mutex<(views: [String: Idle], byteCount: Int)> = Mutex(([:], 0))
    private let scratchByteCount: Atomic<Int> = Atomic(0)
    /// For each of the two uses.
    private let byteCountMax: Int

    init(byteCountMax: Int) { self.byteCountMax = byteCountMax / 2 }

    /// Returns false if intermediate results have no room for so many more bytes. One refresh leaves a quarter to the others.
    func reserve(_ byteCount: Int, beside ownByteCount: Int) -> Bool {
        guard ownByteCount + byteCount <= byteCountMax / 4 * 3 else { return false }
        guard scratchByteCount.add(byteCount, ordering: .relaxed).newValue > byteCountMax else {
            return true
        }
        release(byteCount)
        return false
    }

    func release(_ byteCount: Int) { scratchByteCount.subtract(byteCount, ordering: .relaxed) }

    func takeConnection(of view: String) -> ViewConnection? {
        idle.withLock { idle in
            let entry = idle.views.removeValue(forKey: view)
            idle.byteCount -= entry?.byteCount ?? 0
            return entry?.connection
        }
    }

    /// Views take turns, so evicting the least recently used one would always hit the next. It evicts at random instead.
    func keep(_ connection: ViewConnection, of view: String) {
        let entry = Idle(connection: connection, byteCount: connection.byteCount)
        guard entry.byteCount <= byteCountMax else { return }
        idle.withLock { idle in
            let replaced = idle.views.updateValue(entry, forKey: view)
            idle.byteCount += entry.byteCount - (replaced?.byteCount ?? 0)
            while idle.byteCount > byteCountMax, let (name, evicted) = idle.views.randomElement() {
                idle.views[name] = nil
                idle.byteCount -= evicted.byteCount
            }
        }
    }
}
