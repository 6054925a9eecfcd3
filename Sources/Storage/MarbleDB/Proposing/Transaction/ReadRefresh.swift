import MarbleArrow
import MarbleStore

/// Validates the reads of a commit without the change history, by repeating them in a later snapshot. If they return the same rows,
/// the commit counts as having read that snapshot, and the leader validates only the writes after it.
///
/// Its cost follows the rows that were read, however much else was written. It can't see a write that has left a row as it was.
package struct ReadRefresh: Sendable {
    private let commit: Commit
    private let snapshot: DatabaseState
    private let database: Database

    /// So many whole rows are in memory at a time.
    private static let lookupRowCount: Int = 4096

    /// Nil unless this node's history is too short for one of the commit's tables.
    package init?(_ commit: Commit, in database: Database) {
        let hasGap: Bool = commit.reads.tables.values.contains {
            $0.hasRows && !$0.isWhole
                && !database.changeFeed.reachesBack(to: commit.reads.index, of: $0.id)
        }
        guard hasGap, let snapshot = commit.snapshot else { return nil }
        (self.commit, self.snapshot, self.database) = (commit, snapshot, database)
    }

    /// The commit as of a later snapshot. Throws a conflict if that has other rows.
    package func commit(at later: DatabaseState) async throws -> Commit {
        // This covers definitions, ranks, and tables that were read completely.
        try database.checkApplied(against: commit.reads, skipsGaps: true)
        for (name, reads) in commit.reads.sortedTables where reads.hasRows && !reads.isWhole {
            guard
                try await digests(of: reads, name, in: snapshot)
                    == digests(of: reads, name, in: later)
            else {
                throw commit.reads.conflict(
                    in: name, "rows that this one depends on were changed or have expired")
            }
        }
        var refreshed: Commit = commit
        refreshed.reads.index = later.index
        return refreshed
    }

    private func digests(of reads: ReadSet.TableReads, _ name: String, in state: DatabaseState)
        async throws -> [RowDigest]
    {
        guard let table = state.tables[name]?.table, table.writeID == reads.id else {
            throw commit.reads.conflict(in: name)
        }
        let rows: SnapshotRows = SnapshotRows(state, of: database)
        var request: ScanRequest = ScanRequest(table: name)
        request.isUnordered = true
        var digests: [RowDigest] = [RowDigest()]
        func add(keys: ArrowRecordBatch) async throws {
            for start in stride(from: 0, to: keys.rowCount, by: Self.lookupRowCount) {
                try Task.checkCancellation()
                let some: ArrowRecordBatch = keys.slice(
                    offset: start, length: min(Self.lookupRowCount, keys.rowCount - start))
                digests[0].add(try await rows.rows(withKeys: some, of: name).rows)
            }
        }
        if !reads.keys.isEmpty, table.isKeyed {
            try await add(keys: reads.joinedKeys())
        } else if !reads.keys.isEmpty {
            let removed: RowMultiset = RowMultiset(try reads.joinedKeys())
            try await rows.scan(request) { digests[0].add($0, among: removed) }
        }
        if table.isKeyed, let draft = commit.drafts.first(where: { $0.name == name })?.rows {
            for (touched, columns) in [
                (draft.written, table.keyPositions),
                (draft.deleted, Array(table.keyPositions.indices)),
            ] {
                var scan: StoreScan = try touched.scan(batchByteCountMax: 1 << 20, columns: columns)
                while let keys = try scan.next() { try await add(keys: keys) }
            }
        }
        for condition in reads.conditions {
            let isKnown: Bool = condition.bound(to: table.typedSchema) != nil
            (request.condition, request.parameters) =
                isKnown ? (condition.text, condition.parameters) : (nil, [])
            var digest: RowDigest = RowDigest()
            try await rows.scan(request) { digest.add($0) }
            digests.append(digest)
        }
        return digests
    }
}
