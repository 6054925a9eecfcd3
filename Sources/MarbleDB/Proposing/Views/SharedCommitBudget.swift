import MarbleArrow
import MarbleStore
import Synchronization

/// Keeps the refreshes that share a commit within one log entry, and bounds their memory while they wait for each other.
package final class SharedCommitBudget: Sendable {
    private let viewCount: Int
    private let loggedByteCount: Atomic<Int> = Atomic(0)
    private let draftedByteCount: Atomic<Int> = Atomic(0)

    package init(viewCount: Int) { self.viewCount = viewCount }

    /// A transaction's commit, with drafts for the writes that exceed the budget. It may block.
    func commit(of transaction: DatabaseTransaction) async throws -> Commit {
        var commit = try await transaction.commit()
        let database = transaction.database
        guard viewCount > 1, let limit = database.drafting.thresholdByteCount else { return commit }
        let logged = commit.writes.reduce(0) { $0 + $1.rows.byteCount }
        // An entry has room for three times the limit, so small refreshes needn't be staged because of a large one.
        if logged > limit / 2 / viewCount,
            loggedByteCount.add(logged, ordering: .relaxed).newValue > limit
        {
            loggedByteCount.subtract(logged, ordering: .relaxed)
            var drafted = transaction
            for write in commit.writes { try drafted.beginDraft(of: write.table) }
            commit = try await drafted.commit()
        }
        for position in commit.drafts.indices {
            let (name, byteCount) = (
                commit.drafts[position].name, commit.drafts[position].rows.memoryByteCount
            )
            guard
                draftedByteCount.add(byteCount, ordering: .relaxed).newValue
                    > database.storage.budget.draftByteCountMax
            else { continue }
            try withTableErrors(name) {
                try commit.drafts[position].rows.spill(to: database.storage.files?.directory)
            }
        }
        return commit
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
            positions += other.positions
        }
        snapshot = snapshot?.adding(commits.dropFirst().compactMap(\.snapshot))
        undrafted = nil
    }
}
