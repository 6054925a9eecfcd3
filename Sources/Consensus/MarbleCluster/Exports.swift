// Whoever uses a `RaftServer` needs its state machine's interface, and the types of indices and IDs, too.
@_exported public import MarbleRaft
@_exported public import MarbleReplication
