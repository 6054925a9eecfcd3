internal import NIOConcurrencyHelpers
internal import NIOCore

/// A lock without blocking: callers that ask for a turn get it one after the other, in the order in which
/// they asked.
final class TurnQueue: Sendable {
    private struct State {
        var isTaken = false
        var waiting = CircularBuffer<@Sendable () -> Void>()
    }

    private let state = NIOLockedValueBox(State())

    /// Calls `body` once nobody else has a turn: at once, or from the thread on which the turn before ends.
    /// The turn lasts until `end()`.
    func take(_ body: @escaping @Sendable () -> Void) {
        let isFree = state.withLockedValue { state in
            guard state.isTaken else {
                state.isTaken = true
                return true
            }
            state.waiting.append(body)
            return false
        }
        if isFree { body() }
    }

    /// Waits until the caller has the turn, which lasts until `end()`.
    func take() async {
        await withCheckedContinuation { continuation in take { continuation.resume() } }
    }

    /// Ends a turn, which begins the next one.
    func end() {
        let next = state.withLockedValue { state in
            precondition(state.isTaken, "only the holder of a turn ends it")
            let next = state.waiting.popFirst()
            state.isTaken = next != nil
            return next
        }
        next?()
    }
}
