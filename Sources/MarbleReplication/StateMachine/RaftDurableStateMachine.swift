public import MarbleRaft

/// A state machine that keeps its state on a disk by itself, in a database of its own for instance.
///
/// It starts with the state that its disk has, and `lastApplied` says which one that is: the server applies only the
/// entries after it. The log's prefix goes by `durableIndex`, and `snapshot()` is called only when another member
/// needs the whole state. An entry is applied once this node's own log has it durably, so the state is never ahead of
/// the log.
///
/// Whatever a crash leaves must be the state as of one entry, and `lastApplied` that entry's index: write both in one
/// transaction, in `restore(from:index:)` too.
public protocol RaftDurableStateMachine: RaftStateMachine {
    /// The last entry whose effect no crash can take back, not even one of the machine; at most `lastApplied`, and
    /// 0 where that isn't known, as after a start. The log lets go of the entries up to it.
    ///
    /// Read after each `apply`, and once a second, as `apply` is called: never beside it.
    var durableIndex: RaftIndex { get }
}
