import NIOConcurrencyHelpers

/// The memory of one stream of rows to a client: its batches on their way, and what their producer holds.
///
/// A read normally stays several batches ahead of its client. If memory is scarce, it becomes frugal: its batches are small, and it
/// produces the next one only after the last was sent. One task uses it at a time.
package final class ReadMemory: Sendable {
    /// What the writer of a message must do.
    package enum Admission: Sendable {
        /// It may queue the message, and continue.
        case queue
        /// It must wait until the message is sent.
        case flush
        /// It must call `wait`, and then continue as for `flush`.
        case wait
    }

    private struct State {
        var isFrugal: Bool
        /// Set once the request has taken effect, and so can't be refused.
        var isForced: Bool = false
        /// The largest batch since the read was last idle.
        var batchByteCount: Int = 0
        var heldByteCount: Int = 0
        /// What was written since everything was last known to be sent.
        var unsentByteCount: Int = 0
        var reservedByteCount: Int = 0

        var awaitsEachBatch: Bool { isFrugal || batchByteCount > ReadMemory.wideByteCount }

        /// A batch exists as columns and as a message. Without waiting, the stream has one more, and smaller ones.
        var neededByteCount: Int {
            let queued = batchByteCount + min(unsentByteCount, ReadMemory.queuedByteCountMax)
            return heldByteCount + 2 * batchByteCount + (awaitsEachBatch ? 0 : queued)
        }
    }

    /// The size of a frugal read's batches.
    package static let smallByteCount: Int = 128 << 10
    /// Reservations change in steps of this size, and a result that needs less has none.
    package static let stepByteCount: Int = 32 << 10
    /// A read may exceed its reservation by so much while it waits for more.
    private static let waitingByteCountMax: Int = 1280 << 10
    /// Only very wide rows make a batch larger.
    private static let wideByteCount: Int = 4 << 20
    /// What a stream and its bridge accept before a writer waits.
    private static let queuedByteCountMax: Int = 1280 << 10

    package let reservation: MemoryReservation
    private let isAlwaysFrugal: Bool
    private let state: NIOLockedValueBox<State>

    package init(_ memory: CallerMemory, for purpose: MemoryPurpose, isFrugal: Bool = false) {
        reservation = memory.reservation(for: purpose)
        isAlwaysFrugal = isFrugal
        state = NIOLockedValueBox(State(isFrugal: isFrugal))
    }

    /// The most that is reserved for a commit or for very wide rows that a subscriber is sent. It can't skip what the node has
    /// accepted, so a shared commit and its own batches must always fit into one caller's share.
    package static func changeByteCountMax(in account: MemoryAccount) -> Int {
        account.requestByteCountMax / 2
    }

    /// Reserves batches of a size if memory is plentiful, and otherwise makes the read frugal. Returns the size to use.
    package func plan(batchByteCount: Int) -> Int {
        guard batchByteCount > Self.smallByteCount else { return batchByteCount }
        return state.withLockedValue { state in
            var planned = state
            planned.batchByteCount = max(state.batchByteCount, batchByteCount)
            if !state.isFrugal, reservation.memory.account.allowsReadAhead, resize(&planned) {
                state = planned
                return batchByteCount
            }
            state.isFrugal = true
            return Self.smallByteCount
        }
    }

    /// Reserves batches of a size, and what their producer holds. After false, call `wait` or throw `refusal()`.
    package func tryHold(batchByteCount: Int, besides heldByteCount: Int) -> Bool {
        state.withLockedValue { state in
            state.heldByteCount = heldByteCount
            return cover(batchByteCount, &state)
        }
    }

    /// Waits for what `tryHold` couldn't reserve.
    package func wait() async throws(FlightError) {
        let byteCount = state.withLockedValue { target(of: $0) }
        try await reservation.wait(toHold: byteCount)
        state.withLockedValue { $0.reservedByteCount = byteCount }
    }

    /// The error for what `tryHold` couldn't reserve.
    package func refusal() -> FlightError {
        reservation.memory.account.refusal(
            of: state.withLockedValue { target(of: $0) }, for: reservation.purpose)
    }

    /// Counts the result of a request that has taken effect. Its messages are never refused.
    package func force(heldByteCount: Int) {
        state.withLockedValue { state in
            state.isForced = true
            state.heldByteCount = heldByteCount
            _ = resize(&state)
        }
    }

    /// Covers a message that has been produced.
    package func admit(messageByteCount: Int) throws(FlightError) -> Admission {
        let admission: Admission? = state.withLockedValue { state in
            state.unsentByteCount += messageByteCount
            guard cover(messageByteCount, &state) else {
                return target(of: state) - state.reservedByteCount <= Self.waitingByteCountMax
                    ? .wait : nil
            }
            return state.awaitsEachBatch && state.unsentByteCount >= Self.stepByteCount
                ? .flush : .queue
        }
        guard let admission else { throw refusal() }
        return admission
    }

    /// Notes that all messages have left the node.
    package func noteSent() { state.withLockedValue { $0.unsentByteCount = 0 } }

    /// Whether `rest` would return memory.
    package var isEnlarged: Bool {
        state.withLockedValue { $0.reservedByteCount > Self.stepByteCount }
    }

    /// Keeps only what an idle read needs. All messages must have been sent.
    package func rest() {
        state.withLockedValue { state in
            state = State(isFrugal: isAlwaysFrugal, reservedByteCount: state.reservedByteCount)
            _ = resize(&state)
        }
    }

    private func cover(_ batchByteCount: Int, _ state: inout State) -> Bool {
        state.batchByteCount = max(state.batchByteCount, batchByteCount)
        if resize(&state) { return true }
        state.isFrugal = true
        return resize(&state)
    }

    private func target(of state: State) -> Int {
        var byteCount = state.neededByteCount
        if reservation.purpose == .subscriber, state.batchByteCount > Self.wideByteCount {
            byteCount = min(byteCount, Self.changeByteCountMax(in: reservation.memory.account))
        }
        let stepCount = byteCount / Self.stepByteCount
        return stepCount == 0 && !reservation.purpose.isLasting
            ? 0 : (stepCount + 1) * Self.stepByteCount
    }

    /// A read keeps a surplus of up to half, because it is likely to need it again.
    private func resize(_ state: inout State) -> Bool {
        let byteCount = target(of: state)
        if byteCount == state.reservedByteCount { return true }
        if byteCount < state.reservedByteCount, byteCount > state.reservedByteCount / 2 {
            return true
        }
        if state.isForced {
            reservation.force(to: byteCount)
        } else if !reservation.tryResize(to: byteCount) {
            return false
        }
        state.reservedByteCount = byteCount
        return true
    }
}

extension MemoryAccount {
    /// Whether readers may take more memory than they need. A client that stalls keeps it, so most of the account stays free.
    package var allowsReadAhead: Bool {
        !isScarce
            && state.withLockedValue { state in
                let used = state.ledger.usedByPurpose
                return used[MemoryPurpose.result.position] + used[MemoryPurpose.subscriber.position]
                    < state.ledger.limit / 5
            }
    }
}
