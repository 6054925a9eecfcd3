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
        var part = Part(commit: try await transaction.commit(), state: transaction.state)
        let database = transaction.database
        guard viewCount > 1, let limit = database.drafting.thresholdByteCount else { return part }
        part.reservation = waiting.reserve(
            byteCount: transaction.memoryByteCount, within: database.storage.budget)
        if !part.commit.writes.isEmpty, part.reservation == nil || !admit(part.commit, limit: limit)
        {
            var drafted = transaction
            for write in part.commit.writes { try drafted.beginDraft(of: write.table) }
            part.commit = try await drafted.commit()
        }
        if part.reservation == nil { try spill(&part, in: database) }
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

    private func spill(_ part: inout Part, in database: Database) throws {
        var keptByteCount = 0
        for position in part.commit.drafts.indices {
            var draft = part.commit.drafts[position]
            let byteCount = draft.rows.memoryByteCount
            try withTableErrors(draft.name) {
                try draft.rows.spill(to: database.storage.files?.directory)
            }
            part.commit.drafts[position] = draft
            // The commit's draft can include remote shards, which readers would then see twice.
            if part.state.remote(of: draft.table) == nil {
                part.state.tables.replace(draft.name, with: draft.rows.capture)
            } else {
                keptByteCount += byteCount
            }
        }
        part.commit.undrafted = nil
        part.reservation = waiting.count(byteCount: keptByteCount)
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
