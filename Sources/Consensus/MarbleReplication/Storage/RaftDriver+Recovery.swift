internal import MarbleRaft

extension RaftDriver.Recovered {
    /// Restores the state machine from the newest snapshot, unless it is as far by itself, and makes the log fit that
    /// snapshot. After a crash between any two steps of making or installing a snapshot, it may not.
    package static func recover(
        store: any RaftLogStore, snapshots: SnapshotStore, stateMachine: any RaftStateMachine,
        groupID: RaftGroupID
    ) throws(RaftError) -> Self {
        var log = try store.recovery(group: groupID)
        let newest = try snapshots.newest()
        let checkpoint = try snapshots.newestCheckpoint()
        let snapshot = checkpoint == nil ? newest : nil
        let covered = (checkpoint?.name ?? snapshot)?.index ?? 0
        if checkpoint != nil, stateMachine.lastApplied < covered {
            throw RaftError(
                damaged: .state,
                """
                the state machine starts with entry \(stateMachine.lastApplied), but had \
                reported being durable up to at least entry \(covered): its own data was \
                lost, is an old copy or is stored elsewhere, or it no longer conforms to \
                RaftDurableStateMachine
                """
            )
        }
        guard covered >= log.baseIndex else {
            throw RaftError(
                damaged: .missingSnapshot,
                "the log begins after entry \(log.baseIndex), but the newest snapshot (in \(snapshots.directory)) covers only \(covered): entries are missing"
            )
        }
        if let snapshot, log.term(at: snapshot.index) != snapshot.term {
            // The snapshot came from a leader, whose log takes this one's place (Raft paper §7).
            if snapshot.index <= log.lastIndex {
                try store.truncateSuffix(group: groupID, from: log.baseIndex + 1)
            }
            try store.compactPrefix(
                group: groupID, through: snapshot.index, term: snapshot.term)
            try store.sync()
            log = try store.recovery(group: groupID)
        }
        if let snapshot, stateMachine.lastApplied < snapshot.index {
            do {
                let source = try snapshots.source(snapshot)
                try stateMachine.restore(from: source, index: snapshot.index)
                // A witness reads none of the chunks, whose checksums cover the members too.
                try source.verify()
            } catch {
                var failure = RaftError(
                    .storage, "the snapshot at index \(snapshot.index) can't be restored: \(error)",
                    cause: error)
                failure.damage = (error as? RaftError)?.damage
                throw failure
            }
        }
        if let stateMachine = stateMachine as? any RaftFileStateMachine {
            // What files the older ones name isn't known. Nobody fetches them any more.
            if let snapshot { try snapshots.removeAll(but: snapshot) }
            stateMachine.snapshotsKept(try snapshots.indices())
        }
        var coveredMembers = checkpoint?.members
        if let snapshot { coveredMembers = try snapshots.source(snapshot).members }
        let (members, tail) = try members(in: store, groupID, log, after: covered, coveredMembers)
        let applied = max(stateMachine.lastApplied, covered)
        guard applied <= log.lastIndex else {
            throw RaftError(
                damaged: .log,
                """
                the state machine has applied entry \(applied), but the log ends at \
                \(log.lastIndex): the log was lost, or the state machine's own data belongs \
                to another data directory and must be kept with that directory
                """
            )
        }
        let lastTerm = log.term(at: log.lastIndex) ?? 0
        var recovered = RaftDriver.Recovered(
            hardState: RaftHardState(
                term: max(log.term, lastTerm),
                votedFor: lastTerm > log.term ? nil : log.votedFor),
            log: RaftLogSummary(
                snapshotIndex: log.baseIndex, snapshotTerm: log.baseTerm,
                termRuns: log.termRuns, lastIndex: log.lastIndex),
            snapshotIndex: covered, appliedIndex: applied)
        recovered.isCheckpointed = checkpoint != nil
        recovered.members = members
        recovered.tail = tail
        return recovered
    }

    /// So many bytes of the entries after the snapshot stay in memory, from where they are applied again.
    private static let tailByteCountMax = 64 << 20

    /// Who belongs to the group by the snapshot or checkpoint, and by the log's entries after it; empty where neither says
    /// so. And the newest of these entries.
    private static func members(
        in store: any RaftLogStore, _ groupID: RaftGroupID, _ log: RaftLogRecovery,
        after covered: RaftIndex, _ coveredMembers: RaftMembers?
    ) throws(RaftError) -> ([MembersEntry], EntryTail) {
        var found = coveredMembers.map { [MembersEntry(index: covered, members: $0)] } ?? []
        var next = covered + 1
        var tail = EntryTail(after: next - 1)
        while next <= log.lastIndex {
            let entries = try store.entries(
                group: groupID, from: next, through: log.lastIndex, byteCountMax: 4 << 20)
            guard let last = entries.last else { break }
            for entry in entries {
                tail.append(entry)
                guard entry.hasMembers else { continue }
                guard let members = RaftMembers(payload: entry.payload) else {
                    throw RaftError(
                        .storage,
                        "entry \(entry.index) of the log doesn't contain a valid membership")
                }
                found.append(MembersEntry(index: entry.index, members: members))
            }
            tail.evict(through: last.index, byteCountMax: tailByteCountMax)
            next = last.index + 1
        }
        return (found, tail)
    }
}
