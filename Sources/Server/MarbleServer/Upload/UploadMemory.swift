internal import MarbleDB
internal import MarbleFlight
internal import NIOConcurrencyHelpers

/// The memory that one upload has reserved for its text and its rows, until `release`.
final class UploadMemory: Sendable {
    private struct State {
        var usedByteCount: Int = 0
        var reservedByteCount: Int = 0
        var refusal: UploadRefusal?
        var isReleased: Bool = false
    }

    /// The account is charged in steps, because the parser reserves memory for every list.
    private static let stepByteCount: Int = 16 << 10
    /// The HTTP exchange keeps the body, and the call's message is a copy of it.
    private static let bodyCopyCount: Int = 2
    /// The rows exist as a batch, a message and a log entry.
    private static let rowCopyCount: Int = 3

    private let reservation: MemoryReservation
    private let byteCountMax: Int
    private let state: NIOLockedValueBox<State>

    /// - Parameter reservation: the request's, which may already hold its body.
    init(_ reservation: MemoryReservation) {
        self.reservation = reservation
        // The copies of the body and of its rows don't all exist at once, so their sum may exceed the largest reservation.
        byteCountMax = reservation.memory.account.requestByteCountMax / 3 * 4
        state = NIOLockedValueBox(State(reservedByteCount: reservation.byteCount))
    }

    /// Precedes the response, so that the sender's next request finds the memory. Parsing tasks can outlive a refusal.
    func release() {
        state.withLockedValue { $0.isReleased = true }
        reservation.release()
    }

    /// Hands the memory of the rows over to a write stream, which also reserves what they expand to in their table.
    func forStream(ofByteCount byteCount: Int) -> UploadReservation {
        let stream = UploadReservation(reservation.memory.reservation(for: .upload))
        stream.hold(byteCount)
        state.withLockedValue { state in
            state.usedByteCount -= Self.rowCopyCount * byteCount
            state.reservedByteCount = min(max(0, state.usedByteCount), reservation.byteCount)
            reservation.force(to: state.reservedByteCount)
        }
        return stream
    }

    /// Reserves what the rows expand to in their table, if no write stream does that.
    func forExpansion() -> StreamMemory { StreamMemory(besides: reservation) }

    /// Why a reservation has failed.
    var refusal: UploadRefusal? { state.withLockedValue { $0.refusal } }

    var usedByteCount: Int { state.withLockedValue { $0.usedByteCount } }

    /// Reserves a body, and room for rows of the same size, so that a busy node refuses a request before it parses it.
    func admit(bodyByteCount: Int) throws {
        let expected: Int = (Self.bodyCopyCount + Self.rowCopyCount) * bodyByteCount
        try use(min(expected, byteCountMax - Self.stepByteCount))
        try use(Self.bodyCopyCount * bodyByteCount)
    }

    /// Replaces what the parser has used beyond `base` with the memory for writing its rows.
    func useForRows(byteCount: Int, after base: Int) throws {
        try use(base + Self.rowCopyCount * byteCount)
    }

    /// Sets the memory in use. What is no longer used stays reserved for the next step.
    func use(_ byteCount: Int) throws {
        if !reserve(byteCount - usedByteCount), let refusal { throw refusal }
    }

    func reserve(_ byteCount: Int) -> Bool {
        state.withLockedValue { state in
            guard state.refusal == nil, !state.isReleased else { return false }
            state.usedByteCount += byteCount
            guard state.usedByteCount > state.reservedByteCount else { return true }
            let wanted: Int = state.usedByteCount + Self.stepByteCount
            let account: MemoryAccount = reservation.memory.account
            let charged: Int = min(wanted, account.requestByteCountMax)
            if wanted > byteCountMax {
                state.refusal = UploadRefusal(
                    status: 413, error: account.refusal(of: wanted, for: .upload))
            } else if reservation.tryResize(to: charged) {
                state.reservedByteCount = wanted
            } else {
                state.refusal = UploadRefusal(
                    status: 503, error: account.refusal(of: charged, for: .upload))
            }
            return state.refusal == nil
        }
    }
}
