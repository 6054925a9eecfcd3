package import MarbleRaft
import Synchronization

/// Refuses a condition whose log index this node hasn't reached. Such a condition would hold whatever had changed.
package final class ConditionHorizon: Sendable {
    private struct State {
        var appliedIndex: @Sendable () -> RaftIndex = { .max }
        var refusedIndex: RaftIndex?
    }

    private let state: Mutex<State> = Mutex(State())

    /// Sets the source of the node's applied index. Until then, every index is accepted.
    package func follow(_ appliedIndex: @escaping @Sendable () -> RaftIndex) {
        state.withLock { $0.appliedIndex = appliedIndex }
    }

    /// The last index that was refused. It may be valid, if the client has read from a node that is further ahead.
    package var refusedIndex: RaftIndex? { state.withLock { $0.refusedIndex } }

    func check(_ index: RaftIndex) throws(DatabaseError) {
        guard index > state.withLock({ $0 }).appliedIndex() else { return }
        state.withLock { $0.refusedIndex = index }
        throw Self.refusal(of: index, key: "unchanged_since")
    }

    /// The error for an index in the future, which a request has under `key`.
    package static func refusal(of index: RaftIndex, key: String) -> DatabaseError {
        DatabaseError(
            .invalidArgument,
            "\"\(key)\" is \(index), but the log hasn't reached that index; specify the index of a read or write in this cluster"
        )
    }
}
