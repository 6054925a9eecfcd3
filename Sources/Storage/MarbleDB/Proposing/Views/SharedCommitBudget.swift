import MarbleArrow
import MarbleStore
import Synchronization

/// Keeps the refreshes that share a commit within one log entry, and bounds their memory while they wait for each other.
package final class SharedCommitBudget: Sendable {
    /// A finished refresh.
    package struct Part: Sendable {
        package var commit: Commit
        /// The refresh's tables with its writes.
        var state: DatabaseState
        /// It must last as long as `commit` or `state`.
        package var reservation: WaitingResults.Reservation?
    }

    private let viewCount: Int
    private let waiting: WaitingResults
    private let loggedByteCount: Atomic<Int> = Atomic(0)

    package init(viewCount: Int, waiting: WaitingResults) {
        (self.viewCount, self.waiting) = (viewCount, waiting)
    }

    /// A transaction's commit, with drafts for the writes that exceed the budget. It may block.
    func part(of transaction: DatabaseTransaction) async throws -> Part {
        var transaction = transaction
        let database = transaction.database
        guard viewCount > 1, let limit = database.drafting.thresholdByteCount else {
            return Part(commit: try await transaction.commit(), state: transaction.state)
        }
        let reservation = waiting.reserve(
            byteCount: transaction.memoryByteCount, within: database.storage.budget)
        if reservation == nil { try await transaction.spill() }
        var part = Part(
            commit: try await transaction.commit(), state: transaction.state,
            reservation: reservation)
        if !part.commit.writes.isEmpty, !admit(part.commit, limit: limit) {
            for write in part.commit.writes { try transaction.beginDraft(of: write.table) }
            part.commit = try await transaction.commit()
        }
        return part
    }

    /// Whether the round's log entry has room for the writes of a commit.
    private func admit(_ commit: Commit, limit: Int) -> Bool {
        let logged = commit.writes.reduce(0) { $0 + $1.rows.byteCount }
        // An entry has room for three times the limit, so small refreshes needn't be staged because of a large one.
        guard logged > limit / 2 / viewCount,
            loggedByteCount.add(logged, ordering: .relaxed).newValue > limit
        else { return true }
        loggedByteCount.subtract(logged, ordering: .relaxed)
        return false
    }
}

extension Commit {
    /// Joins the commits of at least one refresh, which have one snapshot and write different tables.
    package init(sharedBy commits: [Commit]) {
        self = commits[0]
        guard commits.count > 1 else { return }
        for other in commits.dropFirst() {
            precondition(other.reads.index == reads.index, "the refreshes have different snapshots")
            reads.formUnion(other.reads)
            emptiedTables += other.emptiedTables
            writes += other.writes
            drafts += other.drafts
            parked += other.parked
            positions += other.positions
        }
        snapshot = snapshot?.adding(commits.dropFirst().compactMap(\.snapshot))
        undrafted = nil
    }
}
