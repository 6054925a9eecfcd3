public import MarbleRaft
public import NIOCore

/// The application state that a Raft group replicates. Only committed entries change it.
///
/// The server calls `apply`, `snapshot` and `restore` serially from one executor, never from the
/// event loop that runs Raft. `apply` must be deterministic: the same entries must produce the same
/// state on every node, regardless of machine, time or version.
public protocol RaftStateMachine: AnyObject, Sendable {
    /// The index of the last entry applied to this state, or 0 for a state that starts empty in
    /// each process. The server restores a snapshot and replays the log from this index. A state
    /// that outlives its process must be a ``RaftDurableStateMachine``.
    var lastApplied: RaftIndex { get }

    /// Applies committed commands in log order.
    ///
    /// - Parameter entries: Entries of kind `.command` in ascending order, each delivered exactly
    ///   once. Indices may have gaps, because no-op entries are omitted.
    /// - Returns: One outcome for each entry, in order. If the entry was proposed on this node, its
    ///   proposer receives the outcome. Use an empty buffer if there is no result.
    func apply(_ entries: [RaftEntry]) -> [ByteBuffer]

    /// Captures the state as of the last applied entry. No entries are applied during this call, so
    /// it must be fast: share data instead of copying it. The capture is written later, while
    /// further entries are applied.
    func snapshot() throws -> any RaftSnapshotCapture

    /// Replaces the whole state with a snapshot.
    ///
    /// - Parameters:
    ///   - snapshot: The chunks that a capture wrote, on this node or another.
    ///   - index: The last log index that the snapshot covers, which becomes `lastApplied`.
    func restore(from snapshot: any RaftSnapshotSource, index: RaftIndex) throws
}

/// A state captured at a log index, which is written out while the state machine continues to apply
/// entries.
public protocol RaftSnapshotCapture: Sendable {
    /// Writes the state to the sink as a sequence of chunks. Chunks may be of any size, but each is
    /// held in memory in full when it is written and when it is read. A few MiB is a good size.
    func write(to sink: (ByteBuffer) throws -> Void) throws
}

/// A snapshot's chunks, in the order in which they were written, checked against their checksums.
public protocol RaftSnapshotSource {
    /// The next chunk; nil at the end. Chunk boundaries are as they were written.
    func next() throws -> ByteBuffer?
}
