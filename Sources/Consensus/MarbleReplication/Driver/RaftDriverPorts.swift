package import MarbleRaft

/// One hand-over to the log; writes are carried out in the order in which they are handed over.
package struct RaftLogWrite: Sendable {
    /// Acknowledged by `RaftDriver.logPersisted(sequence:)`; 0 asks for no acknowledgement.
    package var sequence: UInt64
    /// Entries from here on go, before `entries` are appended.
    package var truncateFrom: RaftIndex?
    package var entries: [RaftEntry]
    package var hardState: RaftHardState?
    /// The log's prefix up to here (and its term) is covered by a durable snapshot. It may lie
    /// beyond the last entry: then the log starts again, empty, after it.
    package var compactThrough: RaftTermRun?
}

/// Entries that the driver wants back from the log; answered by `RaftDriver.logRead`.
package struct RaftLogRead: Sendable {
    package enum Purpose: Sendable, Equatable {
        case apply
        case send(RaftSend)
        /// For an entry of the root that links to this shard.
        case link
    }
    package var purpose: Purpose
    package var first: RaftIndex
    package var last: RaftIndex
    /// At least one entry comes, and no more once this many payload bytes are reached.
    package var byteCountMax: Int
}

/// Everything for one peer that has gathered in a flush: message headers, and the entries of its
/// append requests, in order and contiguous.
package struct RaftBatch: Sendable {
    package var messages: [RaftMessage]
    /// The entries of all append requests of the batch, one after the other.
    package var entries: [RaftEntry]
    /// The connection that should carry the batch. With only one connection, all batches use it in order.
    package var lane: RaftLane

    package init(
        messages: [RaftMessage] = [], entries: [RaftEntry] = [], lane: RaftLane = .control
    ) {
        self.lane = lane
        self.messages = messages
        self.entries = entries
    }
}

/// An entry up to which a state machine is durable by itself, and what a start has to know of the log before it.
package struct RaftCheckpoint: Sendable {
    package var name: SnapshotStore.Name
    /// Who belongs to the group by then; nil for those with which it was founded.
    package var members: RaftMembers?
}

/// What a `RaftDriver` needs done: the shell of production does it with threads, files and sockets,
/// the simulator with a virtual disk and network. All are called from where the driver runs.
package protocol RaftDriverPorts: AnyObject {
    func write(_ write: RaftLogWrite)
    func read(_ read: RaftLogRead)
    /// Returns false when the peer can't take it now (no connection, or too much is queued).
    func send(_ batch: RaftBatch, to peer: RaftNodeID) -> Bool
    /// Answered by `RaftDriver.applied`. One at a time.
    func apply(_ entries: [RaftEntry], through: RaftIndex)
    /// About how many bytes a snapshot would have that is made now; nil if only the last one's can tell.
    var snapshotByteCount: Int? { get }
    /// `RaftFileStateMachine.isWritingFiles`.
    var isWritingFiles: Bool { get }
    /// `RaftFileStateMachine.replayByteCountMax`.
    var replayByteCountMax: UInt64 { get }
    /// `RaftFileStateMachine.isSnapshotDelayed`.
    var isSnapshotDelayed: Bool { get }
    /// `RaftShardedStateMachine.skippedShards`; nil for any other state machine.
    var skippedShards: ShardSet? { get }
    /// Capture the state machine at its applied index (= `index`) and make it durable; answered by
    /// `snapshotMade` or `snapshotFailed`.
    func makeSnapshot(index: RaftIndex, term: RaftTerm)
    /// Make it durable; answered by `checkpointMade` or `snapshotFailed`.
    func makeCheckpoint(_ checkpoint: RaftCheckpoint)
    /// Pull the snapshot from the peer, make it durable, restore it; answered by
    /// `snapshotInstalled` or `snapshotInstallFailed`.
    func installSnapshot(from peer: RaftNodeID, index: RaftIndex, term: RaftTerm)
    /// Releases the `DiskReserve`, or takes it back.
    func setReserveReleased(_ isReleased: Bool)
    func roleChanged(role: RaftRole, term: RaftTerm, leader: RaftNodeID?)
    /// The last entry that says who the members are is another one now, or is committed now.
    func membersChanged(_ members: RaftMembers, isSettled: Bool)
}

extension RaftDriverPorts {
    package var snapshotByteCount: Int? { nil }
    package var isWritingFiles: Bool { false }
    package var replayByteCountMax: UInt64 { .max }
    package var isSnapshotDelayed: Bool { false }
    package var skippedShards: ShardSet? { nil }

    package func makeCheckpoint(_ checkpoint: RaftCheckpoint) {}

    package func setReserveReleased(_ isReleased: Bool) {}

    package func membersChanged(_ members: RaftMembers, isSettled: Bool) {}
}
