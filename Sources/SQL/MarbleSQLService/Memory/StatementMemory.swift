package import MarbleFlight
internal import MarbleSQLSyntax
internal import NIOConcurrencyHelpers

/// The memory of the statement that a client is running (`docs/internals/memory.md`). One task at a time uses it.
///
/// All parts share one reservation, so that the account knows whether a retry can help, and whether a wait could deadlock.
/// A part only grows until the statement ends.
package final class StatementMemory: Sendable {
    /// The byte counts of a statement's parts.
    package struct Parts: Sendable {
        /// The received message, which the estimates of its text and parameters include.
        package var message: Int = 0
        package var parameters: Int = 0
        /// What a protocol derives from literals and parameters in order to rewrite them.
        package var rewrite: Int = 0
        /// How much of all this the reservations of a prepared statement and its portal already cover.
        package var covered: Int = 0
        var textPeak: Int = 0
        var retainedText: Int = 0
        var views: Int = 0
        var rows: Int = 0
        var returnedRows: Int = 0

        fileprivate var total: Int {
            let running = max(message, retainedText + parameters) + rows + returnedRows
            return max(textPeak + parameters, running) + rewrite + views
        }
    }

    package typealias Part = WritableKeyPath<Parts, Int>

    private struct State {
        var parts: Parts = Parts()
        var reservation: MemoryReservation?
        /// The size of the longest text that was measured.
        var measuredByteCount: Int = 0
    }

    /// Callers needn't report a part up to this size, which keeps small statements away from the account's lock.
    package static let freeByteCount: Int = 32 << 10
    /// A shorter text is estimated by its length alone. Few threads parse at once, so only what remains afterwards matters.
    private static let measuredByteCountMin: Int = 16 << 10
    /// What remains of each byte of a dense text.
    static let shortTextFactor: Int = 24

    private let makeReservation: @Sendable () -> MemoryReservation
    private let state: NIOLockedValueBox<State> = NIOLockedValueBox(State())

    /// - Parameter reservation: is called at the first use, and may already hold the message.
    package init(reservation: @escaping @Sendable () -> MemoryReservation) {
        makeReservation = reservation
    }

    /// Whether a text is too short to need a reservation.
    package static func isFree(_ sql: String) -> Bool {
        sql.utf8.count * shortTextFactor <= freeByteCount
    }

    /// Reserves what parsing and running a text needs, and waits for it if necessary.
    package func hold(text sql: String) async throws {
        let byteCount = sql.utf8.count
        guard byteCount >= Self.measuredByteCountMin else {
            return try await hold(byteCount * Self.shortTextFactor, for: \.retainedText)
        }
        // A protocol's rewrite of the same statement needs no second measurement, unless it is longer.
        guard state.withLockedValue({ $0.measuredByteCount < byteCount }) else { return }
        // Measuring copies the text.
        try await hold(3 * byteCount, for: \.textPeak)
        let footprint = StatementFootprint(sql)
        try await hold(footprint.peakByteCount, for: \.textPeak)
        try await hold(footprint.retainedByteCount, for: \.retainedText)
        state.withLockedValue { $0.measuredByteCount = byteCount }
    }

    /// Grows a part to a size, and waits for the memory if necessary. The statement can be cancelled meanwhile.
    package func hold(_ byteCount: Int, for part: Part, patience: Duration? = nil) async throws {
        guard let (reservation, total) = try plan(byteCount, for: part) else { return }
        // A statement that is writing rows must end before the waiting ones can get its memory.
        if !state.withLockedValue({ $0.parts.rows > 0 }) || !reservation.tryResize(to: total) {
            try await RunningStatements.interruptibly {
                try await reservation.wait(
                    toHold: total, patience: patience ?? MemoryAccount.patience)
            }
        }
        state.withLockedValue { $0.parts[keyPath: part] = byteCount }
    }

    /// Grows a part to a size without waiting.
    package func holdNow(_ byteCount: Int, for part: Part) throws(FlightError) {
        guard let (reservation, total) = try plan(byteCount, for: part) else { return }
        try reservation.resize(to: total)
        state.withLockedValue { $0.parts[keyPath: part] = byteCount }
    }

    /// Ends a statement.
    ///
    /// - Parameter kept: the part that the next statement needs too.
    package func release(keeping kept: Part? = nil) {
        shrink { state in
            var parts = Parts()
            if let kept { parts[keyPath: kept] = state.parts[keyPath: kept] }
            (state.parts, state.measuredByteCount) = (parts, 0)
            if parts.total == 0 { state.reservation = nil }
        }
    }

    var rowByteCount: Int { state.withLockedValue { $0.parts.rows } }

    /// Hands the written rows over to the reservation of their transaction.
    func releaseRows() { shrink { $0.parts.rows = 0 } }

    private func shrink(_ change: (inout State) -> Void) {
        let changed = state.withLockedValue { state -> (MemoryReservation, Parts)? in
            guard let reservation = state.reservation else { return nil }
            change(&state)
            return (reservation, state.parts)
        }
        guard let (reservation, parts) = changed else { return }
        reservation.force(to: max(parts.total - parts.covered, 0))
    }

    /// The reservation's size with a larger part; nil if the part doesn't grow.
    private func plan(_ byteCount: Int, for part: Part) throws(FlightError) -> (
        MemoryReservation, Int
    )? {
        guard byteCount > Self.freeByteCount else { return nil }
        let (reservation, current) = state.withLockedValue { state in
            if let reservation = state.reservation { return (reservation, state.parts) }
            let reservation = makeReservation()
            (state.reservation, state.parts.message) = (reservation, reservation.byteCount)
            return (reservation, state.parts)
        }
        guard byteCount > current[keyPath: part] else { return nil }
        var parts = current
        parts[keyPath: part] = byteCount
        let account = reservation.memory.account
        if parts.covered > 0, parts.total > account.requestByteCountMax {
            throw account.refusal(of: parts.total, for: .statement)
        }
        return (reservation, max(parts.total - parts.covered, 0))
    }
}
