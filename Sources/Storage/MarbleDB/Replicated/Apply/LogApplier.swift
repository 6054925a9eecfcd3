import MarbleReplication
import MarbleStore
import NIOCore

/// Applies committed entries in order, and stops at the first one that this version doesn't understand.
final class LogApplier: Sendable {
    private let commands: CommandApplier
    private let joiner: UpsertJoiner
    private let watches: TableWatches
    private let storage: TableStorage
    private let progress: ApplyProgress
    private let pins: PinRegistry
    private let standIns: StandInTables

    init(_ state: ReplicatedState, pins: PinRegistry, watches: TableWatches) {
        commands = CommandApplier(state, pins: pins)
        standIns = StandInTables(state)
        joiner = UpsertJoiner(
            catalog: state.catalog, storage: state.storage, rows: state.rows,
            sequencer: state.sequencer, changeFeed: state.changeFeed)
        (storage, progress, self.pins, self.watches) = (
            state.storage, state.progress, pins, watches
        )
    }

    var failure: (any Error)? {
        if let unknown = progress.unknownEntry { return unknown }
        return storage.failure ?? storage.files?.directory.lookups.failure
    }

    func apply(_ entries: [RaftEntry]) -> [ByteBuffer] {
        // Readers can capture tables meanwhile.
        storage.files?.slowDown(beforeApplying: entries.reduce(0) { $0 + $1.appliedByteCount })
        return progress.betweenEntries { applyAlone(entries) }
    }

    private func applyAlone(_ entries: [RaftEntry]) -> [ByteBuffer] {
        storage.placeFiles()
        standIns.install()
        var outcomes = OutcomeBuffer(expectedCount: entries.count)
        var unknown: RaftError? = progress.unknownEntry
        while unknown == nil, outcomes.count < entries.count {
            let entry: RaftEntry = entries[outcomes.count]
            precondition(
                entry.index > progress.lastApplied,
                "entry \(entry.index) was applied before; the last one was \(progress.lastApplied)")
            // A watch needs the state before each entry.
            let joined: [JoinedChanges.Entry] =
                watches.isEmpty ? joiner.apply(entries[outcomes.count...]) : []
            let damage: DatabaseError? =
                joined.isEmpty || storage.failedTables.isEmpty
                ? nil : joiner.revoke(entries[outcomes.count..<outcomes.count + joined.count])
            for change in joined {
                if let damage {
                    outcomes.append(
                        AppliedOutcome(index: change.index, term: entry.term, error: damage))
                } else {
                    outcomes.append(
                        AppliedOutcome(
                            index: change.index, term: entry.term, rowCount: change.rows.count))
                }
            }
            if joined.isEmpty {
                watches.willApply(entry, after: progress.lastApplied, catalog: joiner.catalog)
                if entry.kind == .command {
                    let outcome: AppliedOutcome = commands.apply(entry)
                    // Whatever can't be decoded is rejected, so successful writes need no validation.
                    if outcome.failure != nil, let error = stopIfUnknown(entry) {
                        unknown = error
                        break
                    }
                    outcomes.append(outcome)
                } else {
                    outcomes.appendEmpty()
                }
            }
            standIns.install()
            progress.advance(to: joined.last?.index ?? entry.index)
        }
        if let unknown {
            let error = DatabaseError(.dataLoss, unknown.message)
            for entry in entries[outcomes.count...] {
                outcomes.append(AppliedOutcome(index: entry.index, term: entry.term, error: error))
            }
        }
        if failure == nil { joiner.changeFeed.publish(through: progress.lastApplied) }
        pins.releaseExpired()
        storage.files?.jobs.noteUnsealed(byteCount: storage.memtableByteCount)
        return outcomes.slices()
    }

    /// Returns why the database has stopped; nil if the entry's rejection is one that all replicas share.
    private func stopIfUnknown(_ entry: RaftEntry) -> RaftError? {
        guard let flaw = CommandValidator.flaw(of: entry.payload, attachments: entry.attachments)
        else { return nil }
        let error = RaftError(
            .storage,
            "log entry \(entry.index) has a command that this version doesn't know, and skipping it could make this node's tables differ from the others'; upgrade this node to the version that wrote the entry, and keep its data directory (\(flaw))"
        )
        progress.stop(at: error)
        return error
    }
}

extension RaftEntry {
    /// `byteCount` without a call into another module, for which the entry would be copied.
    @inline(__always) var appliedByteCount: Int {
        attachments.reduce(payload.readableBytes) { $0 + $1.readableBytes }
    }
}
