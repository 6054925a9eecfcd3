package import MarbleRaft
package import NIOCore

/// A file that a snapshot names.
package struct RaftStateFile: Sendable, Equatable {
    /// Says what the file holds: files of the same name have the same bytes, on every node.
    package var name: String
    package var byteCount: UInt64

    package init(name: String, byteCount: UInt64) {
        self.name = name
        self.byteCount = byteCount
    }
}

/// What a command does to disk space, which decides whether a full disk accepts it.
package enum RaftSpaceEffect: Sendable {
    case consumes
    /// The command is small and stores nothing.
    case neutral
    /// The next snapshot after the command frees space.
    case frees
}

/// A state machine that keeps a part of its state in files, which its snapshots name instead of holding them.
/// A member that installs a snapshot fetches the files that it lacks.
package protocol RaftFileStateMachine: RaftStateMachine {
    /// About how many bytes a snapshot would have now, as it holds what isn't in files; nil if it would hold the whole
    /// state. From any thread.
    var snapshotByteCount: Int? { get }

    /// About how many bytes must be written before a snapshot of the current state is durable. Cheap, from any thread.
    var unstoredByteCount: Int { get }

    /// Whether files are being written in the background without errors. From any thread.
    var isWritingFiles: Bool { get }

    /// How many payload bytes may be applied after the newest durable snapshot. Cheap, from any thread.
    var replayByteCountMax: UInt64 { get }

    /// Whether a snapshot may have to wait for work of unlimited duration, which suspends that limit. From any thread.
    var isSnapshotDelayed: Bool { get }

    static func spaceEffect(of command: ByteBuffer) -> RaftSpaceEffect

    /// The files that a snapshot names and that aren't here.
    func missingFiles(for snapshot: any RaftSnapshotSource) throws -> [RaftStateFile]

    /// How many bytes of a missing file are here, of an earlier try.
    func receivedByteCount(of file: RaftStateFile) throws -> UInt64

    /// Takes the next bytes of a missing file.
    func receive(_ bytes: ByteBuffer, of file: RaftStateFile, at offset: UInt64) throws

    /// Checks a file of which all bytes are here, and makes it durable; it takes the place of a damaged one, also for
    /// those who read that. What isn't as it must be is thrown away, so that the next try starts afresh.
    func finishReceiving(_ file: RaftStateFile) throws

    /// A part of a file, for a member that lacks it; empty at its end. From any thread.
    func readFile(_ name: String, at offset: UInt64, byteCountMax: Int) throws -> ByteBuffer

    /// From now on `fetch` is called when a file is found to be damaged; it gets the file anew, or gives up.
    func whenDamaged(_ fetch: @escaping @Sendable (RaftStateFile) async -> Void)

    /// From now on only the snapshots at these indices are kept: files that none of them names, and that the state
    /// doesn't need, may go. From any thread.
    func snapshotsKept(_ indices: [RaftIndex])

    /// Does what is due though nothing is applied. Called each second, by the thread that applies.
    ///
    /// - Returns: whether files are here only because a snapshot names them: with a newer one they go.
    func maintain() -> Bool

    /// Gives up the writing of files: whoever waits for one gets an error. The state can still be read. From any thread.
    func close()

    /// Why the state isn't known any more, so that this node must end; nil while it is.
    var failure: (any Error)? { get }
}

extension RaftFileStateMachine {
    package var unstoredByteCount: Int { snapshotByteCount ?? 0 }

    package var isWritingFiles: Bool { false }

    package var replayByteCountMax: UInt64 { .max }

    package var isSnapshotDelayed: Bool { false }

    package static func spaceEffect(of command: ByteBuffer) -> RaftSpaceEffect { .consumes }
}
