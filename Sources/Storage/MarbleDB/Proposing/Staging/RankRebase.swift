import MarbleRaft
import MarbleStore

/// Adjusts the ranks of a staged commit to the expiries since its snapshot, so that the expiry of other rows is no conflict.
package struct RankRebase: Sendable {
    private let commit: Commit
    private let snapshotIndex: RaftIndex
    private let outdated: [(draft: DraftChanges, cutoffs: ExpiryCutoffs)]

    /// Nil unless this node has applied an expiry that the ranks don't account for.
    package init?(_ commit: Commit, in database: Database) {
        guard !commit.staged.isEmpty, let index = commit.snapshot?.index,
            database.features.contains(.checkedExpiry)
        else { return nil }
        self.commit = commit
        snapshotIndex = index
        outdated = commit.drafts.compactMap { draft in
            let cutoffs = database.changeFeed.cutoffs(of: draft.table.writeID)
            // The refresh of a rollup relies on its conflict with any expiry of its buckets.
            guard let reads = commit.reads.tables[draft.name], reads.usesRanks,
                cutoffs.begin <= index, cutoffs.lastIndex > max(index, reads.rankIndex),
                database.catalog.views.owner(of: draft.name) == nil
            else { return nil }
            return (draft, cutoffs)
        }
        if outdated.isEmpty { return nil }
    }

    /// Throws a conflict if a row that the commit removes has expired. It may block.
    package func rebasedCommit() throws(DatabaseError) -> Commit {
        var rebased = commit
        for (draft, cutoffs) in outdated {
            guard
                let position = commit.staged.firstIndex(where: { $0.tableID == draft.table.writeID }
                )
            else { preconditionFailure("all drafts are staged") }
            let ranks = try withTableErrors(draft.name) {
                try draft.rows.removedRanks(after: cutoffs.expiries(after: snapshotIndex))
            }
            guard ranks.mapValues(\.count) == commit.staged[position].removed.mapValues(\.count)
            else { throw commit.reads.expiryConflict(in: draft.name) }
            rebased.staged[position].removed = ranks
            rebased.reads.tables[draft.name]?.rankIndex = cutoffs.lastIndex
        }
        return rebased
    }
}
