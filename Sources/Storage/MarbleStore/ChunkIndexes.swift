import Synchronization

/// What readers have derived from a chunk in memory to find its rows. Each part is built on demand, so it can be released at any time.
final class ChunkIndexes: Sendable {
    let order: Mutex<KeyOrder?> = Mutex(nil)
    let slots: Mutex<KeySlots?> = Mutex(nil)
    let filter: Mutex<KeyFilter?> = Mutex(nil)
    let hashes: HashIndexes = HashIndexes()
    let identities: Mutex<IdentityIndex?> = Mutex(nil)

    var byteCount: Int {
        var byteCount = hashes.all.reduce(0) { $0 + $1.bytes.count }
        byteCount += slots.withLock { $0?.byteCount ?? 0 }
        byteCount += identities.withLock { $0?.byteCount ?? 0 }
        byteCount += filter.withLock { $0?.byteCount ?? 0 }
        if case .permutation(let rows)? = order.withLock({ $0 }) { byteCount += 4 * rows.count }
        return byteCount
    }

    /// - Parameter includesFilter: the filter is the smallest part, and saves most lookups from building the others.
    func release(includesFilter: Bool) {
        order.withLock { $0 = nil }
        slots.withLock { $0 = nil }
        identities.withLock { $0 = nil }
        hashes.remove { _ in true }
        if includesFilter { filter.withLock { $0 = nil } }
    }
}
