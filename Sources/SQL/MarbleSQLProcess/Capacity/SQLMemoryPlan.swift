internal import MarbleSQLSyntax

/// The limits that a SQL process derives from `sql_memory_bytes` (`docs/internals/sql-processes.md`).
package struct SQLMemoryPlan: Sendable {
    package let role: SQLProcessRole
    /// DuckDB's memory, including `refreshByteCount`.
    package let byteCount: Int

    /// With buffers of this size, DuckDB's own buffer for a result keeps its default.
    static let bufferByteCountMax: Int = 4 << 20

    package init(_ role: SQLProcessRole, setting: Int) {
        self.role = role
        // The smallest nodes have no room for the whole setting twice.
        let isReduced = role == .refreshes && setting < 512 << 20
        byteCount = min(
            isReduced ? max(setting / 4 * 3, min(setting, 192 << 20)) : setting, 1 << 60)
    }

    /// The plans and intermediate results that refreshes keep outside of DuckDB.
    package var refreshByteCount: Int { role == .refreshes ? byteCount / 16 : 0 }

    /// The size of each buffer between a table and a client.
    package var bufferByteCount: Int {
        min(max(byteCount / 512, 256 << 10), Self.bufferByteCountMax)
    }

    /// The limit for what running statements allocate outside of DuckDB's limit. The node limits refreshes itself.
    var overheadByteCountMax: Int { role == .refreshes ? .max / 2 : byteCount / 2 }

    /// The limit for the buffers of results that wait for their clients.
    var resultByteCountMax: Int { max(96 << 20, byteCount - 192 << 20) }

    /// A process that holds more is the likely cause of a shortage.
    package var shareByteCount: Int { byteCount + 64 << 20 }

    /// Whether a statement needs the process for oversized statements.
    package func isOversized(overheadByteCount: Int) -> Bool { overheadByteCount > byteCount / 8 }
}

extension SQLRequest {
    /// An estimate of the memory for its syntax trees and values, which DuckDB doesn't count; zero if that is negligible.
    package var overheadByteCount: Int {
        let textByteCount =
            sql.utf8.count + (change?.steps.reduce(0) { $0 + $1.utf8.count } ?? 0)
            + (change?.result.utf8.count ?? 0)
            + (names?.views.reduce(0) { $0 + $1.query.utf8.count } ?? 0)
        let estimate = 256 * textByteCount + 16 * (parameters?.count ?? 0)
        return estimate > 4 << 20 ? estimate : 0
    }
}
