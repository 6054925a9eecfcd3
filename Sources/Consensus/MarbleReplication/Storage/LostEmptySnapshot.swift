internal import MarbleRaft

/// A corrupt or missing snapshot of a shard or a witness, which has no content but the group's members. All calls block.
package struct LostEmptySnapshot: Sendable {
    package let name: SnapshotStore.Name
    package let damage: RaftError
    private let snapshots: SnapshotStore

    /// Nil if the newest snapshot is intact, and the log continues from it.
    package init?(in snapshots: SnapshotStore, log: RaftLogRecovery) throws(RaftError) {
        self.snapshots = snapshots
        if let newest = try snapshots.newest(), newest.index >= log.baseIndex {
            guard let found = snapshots.damage(in: newest) else { return nil }
            (name, damage) = (newest, found)
        } else {
            guard log.baseIndex > 0 else { return nil }
            name = SnapshotStore.Name(index: log.baseIndex, term: log.baseTerm)
            damage = RaftError(
                damaged: .missingSnapshot,
                "\(snapshots.path(SnapshotStore.fileName(name))) is missing")
        }
    }

    /// Writes the snapshot again. The log stays as it is, so the node keeps its vote.
    ///
    /// - Parameter members: as of the snapshot's index, or committed later. A node that lacks the entry of later members
    ///   can't win their votes, because a majority of them has it.
    package func rewrite(members: RaftMembers?) throws(RaftError) {
        do { try snapshots.write(name, EmptySnapshot(), members: members) } catch {
            throw RaftError(
                .storage, "the snapshot in \(snapshots.directory) can't be rewritten: \(error)",
                cause: error)
        }
        try snapshots.removeAll(but: name)
    }
}
