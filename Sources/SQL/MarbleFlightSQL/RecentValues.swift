internal import NIOConcurrencyHelpers

/// A dictionary that evicts its least recently used values beyond a count or a size. The newest value is always kept.
final class RecentValues<Key: Hashable & Sendable, Value: Sendable>: Sendable {
    private struct State {
        var entries: [Key: (value: Value, byteCount: Int, lastUse: UInt64)] = [:]
        var useCount: UInt64 = 0
        var byteCount: Int = 0
        /// The entries at the last sort, the oldest last. Many evictions share one sort.
        var candidates: [(key: Key, lastUse: UInt64)] = []

        mutating func remove(_ key: Key) -> Value? {
            let entry = entries.removeValue(forKey: key)
            byteCount -= entry?.byteCount ?? 0
            return entry?.value
        }

        mutating func evict(countMax: Int, byteCountMax: Int) {
            while entries.count > countMax || byteCount > byteCountMax, entries.count > 1 {
                if candidates.isEmpty {
                    candidates = entries.map { ($0, $1.lastUse) }.sorted { $0.1 > $1.1 }
                }
                let (key, lastUse) = candidates.removeLast()
                if entries[key]?.lastUse == lastUse { _ = remove(key) }
            }
        }
    }

    private let countMax: Int
    private let byteCountMax: Int
    private let state: NIOLockedValueBox<State> = NIOLockedValueBox(State())

    init(countMax: Int, byteCountMax: Int = .max) {
        (self.countMax, self.byteCountMax) = (countMax, byteCountMax)
    }

    /// Unlike `use`, this doesn't delay the value's eviction.
    subscript(key: Key) -> Value? { state.withLockedValue { $0.entries[key]?.value } }

    func use(_ key: Key) -> Value? {
        state.withLockedValue { state in
            state.useCount += 1
            state.entries[key]?.lastUse = state.useCount
            return state.entries[key]?.value
        }
    }

    func set(_ value: Value, for key: Key, byteCount: Int = 0) {
        state.withLockedValue { state in
            _ = state.remove(key)
            state.useCount += 1
            state.entries[key] = (value, byteCount, state.useCount)
            state.byteCount += byteCount
            state.evict(countMax: countMax, byteCountMax: byteCountMax)
        }
    }

    func shrink(toByteCount byteCount: Int) {
        state.withLockedValue { $0.evict(countMax: countMax, byteCountMax: byteCount) }
    }

    @discardableResult
    func remove(_ key: Key) -> Value? { state.withLockedValue { $0.remove(key) } }
}
