import MarbleEnvironment
package import NIOCore
import Synchronization

/// Limits the memory of all tables' definitions. The limit follows the leader's budget, so only proposals are checked against it.
package final class DefinitionMemory: Sendable {
    /// The growth of a command that has not been applied yet.
    package struct Admission: Sendable {
        fileprivate let growth: DefinitionGrowth
    }

    private let catalog: SharedCatalog
    private let byteCountMax: Int
    private let pending: Mutex<[DefinitionGrowth]> = Mutex([])

    init(_ catalog: SharedCatalog, byteCountMax: Int) {
        (self.catalog, self.byteCountMax) = (catalog, byteCountMax)
    }

    /// Throws if a command would raise the definitions above their limit. The caller releases the result once the command has ended.
    ///
    /// - Returns: nil if the command adds nothing.
    package func admit(_ payload: ByteBuffer) throws(DatabaseError) -> Admission? {
        guard DefinitionGrowth.isPossible(for: payload),
            let growth = DefinitionGrowth(of: payload, in: catalog.current)
        else { return nil }
        // Staging tables have their own room, so that commits in parts and replacements work at the limit.
        let limit: Int = growth.isTransient ? byteCountMax / 2 : byteCountMax
        let fits: Bool = pending.withLock { pending in
            guard byteCount(beside: growth, pending: pending) + growth.byteCount <= limit else {
                return false
            }
            pending.append(growth)
            return true
        }
        guard fits else { throw Self.refusal(of: growth, limit: limit) }
        return Admission(growth: growth)
    }

    package func release(_ admission: Admission) {
        pending.withLock { pending in
            if let place = pending.firstIndex(of: admission.growth) { pending.remove(at: place) }
        }
    }

    private func byteCount(beside growth: DefinitionGrowth, pending: [DefinitionGrowth]) -> Int {
        // Concurrent streams all propose the same change of their table.
        var others: [String: Int] = [:]
        for other in pending
        where other.isTransient == growth.isTransient && other.table != growth.table {
            others[other.table] = max(others[other.table] ?? 0, other.byteCount)
        }
        let current: Catalog = catalog.current
        return current.byName.values.reduce(others.values.reduce(0, +)) { sum, table in
            current.isTransient(table.name) == growth.isTransient
                ? sum + table.definitionSize.byteCount : sum
        }
    }

    private static func refusal(of growth: DefinitionGrowth, limit: Int) -> DatabaseError {
        let message: String =
            growth.isTransient
            ? "the definitions of the tables that running statements fill would need more than \(byteText(limit)) of memory; run fewer such statements at once, use fewer columns, or raise memory_budget_bytes"
            : "table \"\(growth.table)\": the definitions of all tables would need more than \(byteText(limit)) of memory; drop tables that aren't needed, use fewer columns or shorter names and defaults, or raise memory_budget_bytes on all nodes"
        return DatabaseError(.resourceExhausted, message, reason: .outOfMemory)
    }
}
