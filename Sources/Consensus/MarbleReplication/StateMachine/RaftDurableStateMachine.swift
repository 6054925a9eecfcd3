public import MarbleRaft

/// A state machine that persists its own state, for example in its own database.
///
/// The state machine starts with its persisted state and reports that state's index in
/// `lastApplied`; the server applies only later entries. Log compaction follows `durableIndex`, and
/// `snapshot()` is called only when another member needs the whole state. An entry is applied only
/// after it is durable in this node's log, so the state is never ahead of the log.
///
/// After a crash, the persisted state must correspond to exactly one entry, and `lastApplied` must
/// be that entry's index. Write both in one transaction, including in `restore(from:index:)`.
public protocol RaftDurableStateMachine: RaftStateMachine {
    /// The index of the last entry whose effect survives any crash, including a machine crash. It
    /// is at most `lastApplied`, and 0 if unknown, such as after a start. The server may compact
    /// the log up to this index.
    ///
    /// The server reads this property after each `apply` and once per second, on the same executor
    /// and never concurrently with `apply`.
    var durableIndex: RaftIndex { get }
}
