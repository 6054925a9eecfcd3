import MarbleRaft
import MarbleStore

/// The tables and journals that a refresh reads in place. They keep rows in memory for as long as it runs.
package struct RefreshSnapshot: Sendable {
    package private(set) var state: DatabaseState
    /// By the names of the sources.
    package private(set) var appended: [String: AppendedRows] = [:]
    /// The size of the changes in the sources' journals.
    private var changedByteCount: Int = 0
    private let uncommitted: Set<String>
    private let budget: MemoryBudget

    /// A refresh of fewer changes takes no longer than a flush.
    private static let largeByteCountMin: Int = 16 << 20

    /// - Parameters:
    ///   - position: the view's position; nil for a build.
    ///   - uncommitted: the sources that have rows in `state` which their journals lack.
    package init(
        _ state: DatabaseState, of sources: [MaterializedView.Source],
        after position: ViewProgress.Position?,
        uncommitted: Set<String> = [], in database: Database
    ) throws(DatabaseError) {
        (self.state, self.uncommitted, budget) = (state, uncommitted, database.storage.budget)
        guard let position else { return }
        for source in sources where !uncommitted.contains(source.table) {
            let start = position.index(in: source.table)
            appended[source.table] = try AppendedRows(
                of: source, after: start, through: state, in: database)
            changedByteCount += database.catalog.withLock {
                $0.journals[source.table]?.byteCount(after: start) ?? 0
            }
        }
    }

    package var hasManyChanges: Bool { changedByteCount >= Self.largeByteCountMin }

    /// Has the refresh copy all changes, instead of reading some in place.
    package mutating func forgetAppendedRows() { appended = [:] }

    /// Reads the rows that have been flushed from their files, and returns whether the other sealed rows fit the budget.
    package mutating func releaseFlushedRows() -> Bool {
        // Remote shards come with a cut, which retains the local rows too.
        guard state.remote == nil else { return true }
        var byteCount = state.releaseFlushedRows(except: uncommitted)
        for name in Array(appended.keys) {
            appended[name]?.capture.releaseFlushedRows()
            byteCount += appended[name]?.capture.sealedByteCount ?? 0
        }
        return byteCount <= budget.refreshSealedByteCountMax
    }
}
