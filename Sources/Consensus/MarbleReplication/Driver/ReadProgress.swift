package import MarbleRaft

/// How a node's linearizable reads do.
package struct ReadProgress: Sendable, Equatable {
    /// When the newest read that succeeded was asked for.
    package var lastSuccess: RaftInstant?
    /// The last entry that the leader has confirmed for a read, until it is applied.
    package var awaitedIndex: RaftIndex?

    package init(lastSuccess: RaftInstant? = nil, awaitedIndex: RaftIndex? = nil) {
        self.lastSuccess = lastSuccess
        self.awaitedIndex = awaitedIndex
    }
}
