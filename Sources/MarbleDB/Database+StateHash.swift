import MarbleArrow
import MarbleStore
import NIOCore
import Synchronization

extension Database {
    /// Returns a hash of the database's tables, rows, sessions and unfinished streams that is
    /// independent of their layout in memory.
    ///
    /// Two nodes that have applied the same entries have the same hash, even if one was restored
    /// from a snapshot. This method reads every row; call it only while no entries are being
    /// applied.
    public func stateHash() -> UInt64 {
        var hash = StableHash()
        for table in catalog.withLock({ $0.sortedByID }) {
            hash.combine(table.id)
            hash.combine(table.name)
            hash.combine(UInt64(table.primaryKey.count))
            for column in table.primaryKey { hash.combine(column) }
            table.schemaMessage.withUnsafeReadableBytes { bytes in
                hash.combine(UInt64(bytes.count))
                hash.combine(bytes)
            }
            if table.options.areDeclared {
                hash.combine(byte: table.options.declaresConstraints ? 2 : 1)
            }
            for former in table.formerColumns { hash.combine(former.writeID) }
            for id in table.evolution?.writeIDs ?? [] { hash.combine(id) }
            if let partitioning = table.partitioning {
                hash.combine(UInt64(partitioning.keyMask))
                hash.combine(UInt64(partitioning.shardCount))
            }
            let capture = table.store.capture()
            hash.combine(capture.version)
            hash.combine(capture.contentHash(isKeyed: table.isKeyed))
        }
        for record in ChangeJournal.records(of: catalog.current.journals) + catalogObjects.records {
            record.withUnsafeReadableBytes { hash.combine($0) }
        }
        for (name, session) in sequencer.state.sessions.sortedByName {
            hash.combine(name)
            hash.combine(session.usedIndex)
            hash.combine(session.forgottenBelow)
            for remembered in session.outcomes {
                hash.combine(remembered.sequence)
                hash.combine(remembered.outcome.index)
                hash.combine(remembered.outcome.term)
                hash.combine(UInt64(remembered.outcome.rowCount))
                hash.combine(remembered.outcome.failure?.message ?? "")
            }
        }
        for (streamID, index) in sequencer.state.refusedStreams.sorted {
            hash.combine(streamID)
            hash.combine(index)
        }
        if let staged = rows.staged {
            hash.combine(staged.streamID)
            hash.combine(staged.term)
            for part in staged.parts { hash.combine(UInt64(part.rowCount)) }
        }
        return hash.value
    }
}
