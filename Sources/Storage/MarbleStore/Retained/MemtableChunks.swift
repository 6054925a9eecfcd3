import Synchronization

/// Knows all larger chunks of a database's memtables for as long as anything refers to them, even after they have left their tables.
package final class MemtableChunks: Sendable {
    struct Reference: Sendable {
        weak var rows: MemtableRows?
    }

    private struct State {
        var references: [Reference] = []
        /// The count after the references to freed chunks were last removed.
        var prunedCount: Int = 0

        mutating func prune() {
            references.removeAll { $0.rows == nil }
            prunedCount = references.count
        }
    }

    /// Tables merge smaller chunks, so a capture has few of them, and small commits register nothing.
    static let byteCountMin: Int = 16 << 10

    private let state: Mutex<State> = Mutex(State())

    func add(_ rows: MemtableRows) {
        state.withLock { state in
            state.references.append(Reference(rows: rows))
            if state.references.count > 2 * state.prunedCount + 64 { state.prune() }
        }
    }

    /// The oldest first.
    var all: [MemtableRows] { state.withLock { $0.references.compactMap(\.rows) } }
}
