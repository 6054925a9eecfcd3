package import MarbleEnvironment
package import MarbleRaft
package import MarbleReplication
import MarbleStore
package import NIOCore

/// Applies an archived log to the snapshot of a backup, for point-in-time recovery. All calls block.
///
/// Unlike a node, it does not wait for a failing disk: every storage error is thrown.
package final class LogReplay {
    package enum Failure: Error {
        /// A later release wrote the entry.
        case unknownCommand
        /// The entry continues a multi-part batch whose earlier parts are not in the snapshot.
        case missingParts
    }

    private let database: Database
    /// Only the first part after the snapshot can depend on parts from before it.
    private var hasAppliedPart = false

    /// - Parameter tables: the directory with the table files that the snapshot references.
    package init(
        from snapshot: any RaftSnapshotSource, index: RaftIndex, tables: String,
        _ fileSystem: any FileSystem
    ) throws {
        database = Database(
            configuration: DatabaseConfiguration(), fileSystem: fileSystem, directory: tables)
        do {
            try database.restore(from: snapshot, index: index)
        } catch {
            database.close()
            throw error
        }
    }

    /// Whether a command creates or extends a pin.
    package static func isPin(_ payload: ByteBuffer) -> Bool {
        guard case .pin? = try? CommandDecoder.decode(payload) else { return false }
        return true
    }

    /// Applies the next command. A command that the cluster rejected is rejected again, which is not an error.
    package func apply(_ entry: RaftEntry) throws {
        switch try? CommandDecoder.decode(entry.payload) {
        // Pins are not restored, and would retain memory and files until the replay ends.
        case .pin, .unpin: return
        case .write(let write) where write.part != nil && !hasAppliedPart:
            guard hasEarlierParts(of: write, term: entry.term) else { throw Failure.missingParts }
            hasAppliedPart = true
        default: break
        }
        _ = database.apply([entry])
        guard database.progress.unknownEntry == nil else { throw Failure.unknownCommand }
        if let failure = database.failure { throw failure }
        if let failure = database.storage.filesFailure { throw failure }
    }

    /// The state after the last applied entry.
    package func snapshot() throws -> any RaftSnapshotCapture {
        var capture = try database.state.capture()
        capture.patience = .untilFailure
        return capture
    }

    package func close() { database.close() }

    /// Also true for a part that the cluster rejected regardless of the earlier ones.
    private func hasEarlierParts(of command: WriteCommand, term: RaftTerm) -> Bool {
        guard let part = command.part, part.number > 0,
            (try? database.rows.table(for: command)) != nil
        else { return true }
        var refusedStreams = database.sequencer.state.refusedStreams
        return refusedStreams.refusedIndex(of: command.streamID, term: term) != nil
            || database.rows.staged?.isContinued(by: command, part) == true
    }
}
