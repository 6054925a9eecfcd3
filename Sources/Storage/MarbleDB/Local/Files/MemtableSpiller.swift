import MarbleStore

/// Limits the memory of the memtables that readers retain (`docs/internals/memory.md`).
package struct MemtableSpiller: Sendable {
    package static let interval: Duration = .milliseconds(250)

    private let database: Database
    private var retained: RetainedMemtables = RetainedMemtables()

    package init(_ database: Database) { self.database = database }

    /// Returns whether `spill` is due. Call it at `interval`.
    package mutating func review() -> Bool {
        guard let directory = database.storage.files?.directory else { return false }
        let budget = database.storage.budget
        let catalog = database.catalog
        return retained.review(
            directory.memtableChunks, lasting: budget.unflushedByteCountMax / 4,
            brief: budget.unflushedByteCountMax
        ) { catalog.withLock { Array($0.byID.values) }.map { $0.store.capture() } }
    }

    /// Delays the next attempt after `spill` has failed.
    package mutating func noteFailure() { retained.noteFailure() }

    /// Moves the retained rows into temporary files. It blocks. After an error, the remaining rows stay in memory.
    package func spill() throws {
        if let directory = database.storage.files?.directory { try retained.spill(to: directory) }
    }
}
