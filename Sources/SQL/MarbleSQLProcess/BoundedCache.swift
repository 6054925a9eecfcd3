internal import MarbleArrow
internal import Synchronization

/// A cache that is emptied when it is full.
package final class BoundedCache<Key: Hashable & Sendable, Value: Sendable>: Sendable {
    private let costMax: Int
    private let state = Mutex<(entries: [Key: (value: Value, cost: Int)], cost: Int)>(([:], 0))

    package init(costMax: Int) { self.costMax = costMax }

    package subscript(key: Key) -> Value? { state.withLock { $0.entries[key]?.value } }

    package func insert(_ value: Value, for key: Key, cost: Int = 1) {
        state.withLock { state in
            if state.cost >= costMax { state = ([:], 0) }
            let replaced = state.entries.updateValue((value, cost), forKey: key)
            state.cost += cost - (replaced?.cost ?? 0)
        }
    }
}

extension BoundedCache where Key == ExactText {
    /// A cache for the trees of short SQL texts. A tree is far larger than its text, which the limit counts.
    static func forTrees() -> BoundedCache { BoundedCache(costMax: 256 << 10) }

    func insert(_ tree: Value, of sql: String) {
        if sql.utf8.count <= 10_000 { insert(tree, for: sql.exact, cost: max(sql.utf8.count, 256)) }
    }
}
