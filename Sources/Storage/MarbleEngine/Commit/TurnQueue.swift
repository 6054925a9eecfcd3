internal import NIOConcurrencyHelpers
internal import NIOCore

/// A lock without blocking: callers that ask for a turn get it one after the other, in the order in which
/// they asked.
final class TurnQueue: Sendable {
    private struct Waiter {
        /// Nil unless the wait can be cancelled.
        var cancellation: (ticket: UInt64, resume: @Sendable () -> Void)?
        let begin: @Sendable () -> Void
    }

    private struct State {
        var isTaken = false
        var waiting = CircularBuffer<Waiter>()
        var lastTicket: UInt64 = 0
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
            state.waiting.append(Waiter(cancellation: nil, begin: body))
            return false
        }
        if isFree { body() }
    }

    /// Waits until the caller has the turn, which lasts until `end()`.
    func take() async {
        await withCheckedContinuation { continuation in take { continuation.resume() } }
    }

    /// Like `take()`, but throws without a turn if the task is cancelled first.
    func takeUnlessCancelled() async throws {
        let ticket: UInt64 = state.withLockedValue { state in
            state.lastTicket += 1
            return state.lastTicket
        }
        let hasTurn: Bool = await withTaskCancellationHandler {
            await withCheckedContinuation { (continuation: CheckedContinuation<Bool, Never>) in
                enqueue(continuation, ticket: ticket)
            }
        } onCancel: {
            withdraw(ticket)
        }
        if !hasTurn { throw CancellationError() }
    }

    private func enqueue(_ continuation: CheckedContinuation<Bool, Never>, ticket: UInt64) {
        let cancel: @Sendable () -> Void = { continuation.resume(returning: false) }
        let begin: @Sendable () -> Void = { continuation.resume(returning: true) }
        let hasTurn: Bool? = state.withLockedValue { (state: inout State) -> Bool? in
            // An earlier cancellation has found no waiter to withdraw.
            if Task.isCancelled { return false }
            guard exchange(&state.isTaken, with: true) else { return true }
            state.waiting.append(Waiter(cancellation: (ticket, cancel), begin: begin))
            return nil
        }
        if let hasTurn { continuation.resume(returning: hasTurn) }
    }

    private func withdraw(_ ticket: UInt64) {
        let waiter: Waiter? = state.withLockedValue { (state: inout State) -> Waiter? in
            guard
                let position = state.waiting.firstIndex(where: { $0.cancellation?.ticket == ticket }
                )
            else { return nil }
            return state.waiting.remove(at: position)
        }
        waiter?.cancellation?.resume()
    }

    /// Ends a turn, which begins the next one.
    func end() {
        let next = state.withLockedValue { state in
            precondition(state.isTaken, "only the holder of a turn ends it")
            let next = state.waiting.popFirst()
            state.isTaken = next != nil
            return next
        }
        next?.begin()
    }
}
