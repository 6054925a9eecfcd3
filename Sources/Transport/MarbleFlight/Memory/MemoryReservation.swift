import NIOConcurrencyHelpers
import NIOCore
import NIOPosix

/// Memory of a ``MemoryAccount`` that is reserved until `release` or the end of this object.
///
/// Swift may destroy a local object after its last use, so hold one with `defer { reservation.release() }`. Any change
/// cancels a wait of the same reservation.
package final class MemoryReservation: @unchecked Sendable {
    package let memory: CallerMemory
    package let purpose: MemoryPurpose
    // The account's lock guards these two properties.
    var held: Int = 0
    var ticket: Int?

    private static let cancellation: FlightError = FlightError(
        .cancelled, "the request was cancelled while it waited for memory")

    init(_ memory: CallerMemory, purpose: MemoryPurpose) {
        (self.memory, self.purpose) = (memory, purpose)
    }

    deinit {
        if held > 0 { memory.account.change { $0.ledger.record(request(0)) } }
    }

    package var byteCount: Int { memory.account.state.withLockedValue { _ in held } }

    /// Changes the size now, or throws and keeps it. Shrinking always succeeds.
    package func resize(to byteCount: Int) throws(FlightError) {
        guard tryResize(to: byteCount) else {
            throw memory.account.refusal(of: byteCount, for: purpose)
        }
    }

    /// Adds to the size now, or throws and keeps it.
    package func grow(by byteCount: Int) throws(FlightError) {
        guard attempt({ $0 + byteCount }) else {
            throw memory.account.refusal(of: self.byteCount + byteCount, for: purpose)
        }
    }

    /// Changes the size if that is possible now. A failure doesn't count as a refusal.
    package func tryResize(to byteCount: Int) -> Bool { attempt { _ in byteCount } }

    package func shrink(by byteCount: Int) { _ = attempt { max(0, $0 - byteCount) } }

    /// Returns all memory. The reservation can grow again.
    package func release() { _ = attempt { _ in 0 } }

    /// Counts memory that is already allocated and can't be given up, even beyond the limits.
    package func force(to byteCount: Int) {
        change { state in
            state.ledger.record(request(byteCount))
            held = byteCount
        }
    }

    /// Changes the size, and suspends only if the memory is in use. Waiters are served in order.
    ///
    /// A request should grow one reservation rather than hold one and wait for another: the account then refuses at once a
    /// wait that could deadlock.
    ///
    /// - Throws: the account's refusals, or `CANCELLED` if the task is cancelled.
    package func wait(
        toHold byteCount: Int, patience: Duration = MemoryAccount.patience,
        isolation: isolated (any Actor)? = #isolation
    ) async throws(FlightError) {
        if resizeInTurn(to: byteCount) { return }
        let failure: FlightError? = await withTaskCancellationHandler {
            await withCheckedContinuation { continuation in
                wait(toHold: byteCount, patience: patience) { continuation.resume(returning: $0) }
                if Task.isCancelled { cancelWait() }
            }
        } onCancel: {
            cancelWait()
        }
        if let failure { throw failure }
    }

    /// Changes the size if that is possible now, without overtaking a waiter.
    package func resizeInTurn(to byteCount: Int) -> Bool {
        change { state in
            guard state.ledger.attemptInTurn(request(byteCount)) == .granted else { return false }
            held = byteCount
            return true
        }
    }

    /// Moves memory to another reservation of the same account, so that no waiter can take it in between.
    func transfer(keeping byteCount: Int, to other: MemoryReservation) {
        other.change { state in
            precondition(ticket == nil, "a waiting reservation keeps its size")
            let moved = max(0, held - byteCount)
            state.ledger.record(request(held - moved))
            state.ledger.record(other.request(other.held + moved))
            held -= moved
            other.held += moved
        }
    }

    /// Moves the memory to another caller of the same account. If that caller has no room, it is released instead.
    func reassigned(to caller: CallerMemory) throws(FlightError) -> MemoryReservation {
        guard caller.owner != memory.owner else { return self }
        let other = caller.reservation(for: purpose)
        let refused: Int? = change { state in
            state.ledger.record(request(0))
            let byteCount = exchange(&held, with: 0)
            guard state.ledger.attempt(other.request(byteCount)) == .granted else {
                return byteCount
            }
            other.held = byteCount
            return nil
        }
        if let refused { throw memory.account.refusal(of: refused, for: purpose) }
        return other
    }

    /// Waits without a task. `completion` runs once, on any thread, and possibly before this method returns.
    package func wait(
        toHold byteCount: Int, patience: Duration,
        completion: @escaping @Sendable (FlightError?) -> Void
    ) {
        let verdict = change { state in
            let verdict = state.ledger.enqueue(request(byteCount))
            if verdict == .granted { held = byteCount }
            if case .queued(let ticket) = verdict {
                self.ticket = ticket
                state.waiters[ticket] = MemoryAccount.Waiter(
                    reservation: self, wanted: byteCount, completion: completion)
            }
            return verdict
        }
        switch verdict {
        case .granted: completion(nil)
        case .busy, .tooLarge: completion(memory.account.refusal(of: byteCount, for: purpose))
        case .queued(let ticket):
            MultiThreadedEventLoopGroup.singleton.any().scheduleTask(in: TimeAmount(patience)) {
                [weak self] in self?.expire(ticket)
            }
        }
    }

    private func cancelWait() { change { _ in } }

    private func expire(_ expired: Int) {
        guard let waiter = memory.account.change({ ticket == expired ? leaveQueue(&$0) : nil })
        else { return }
        waiter.completion(memory.account.refusal(of: waiter.wanted, for: purpose))
    }

    private func request(_ wanted: Int) -> MemoryLedger.Request {
        precondition(wanted >= 0, "a reservation can't be negative")
        return MemoryLedger.Request(
            owner: memory.owner, purpose: purpose, held: held, wanted: wanted)
    }

    private func attempt(_ size: (_ held: Int) -> Int) -> Bool {
        change { state in
            let wanted = size(held)
            guard state.ledger.attempt(request(wanted)) == .granted else { return false }
            held = wanted
            return true
        }
    }

    private func change<Result>(_ body: (inout MemoryAccount.State) -> Result) -> Result {
        let (cancelled, result) = memory.account.change { (leaveQueue(&$0), body(&$0)) }
        cancelled?.completion(Self.cancellation)
        return result
    }

    private func leaveQueue(_ state: inout MemoryAccount.State) -> MemoryAccount.Waiter? {
        guard let ticket = ticket.take() else { return nil }
        state.ledger.cancel(ticket)
        return state.waiters.removeValue(forKey: ticket)
    }
}
