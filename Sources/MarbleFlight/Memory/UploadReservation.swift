import Synchronization

/// A reservation for rows on their way to the log. Its sizes are those of the rows; it adds their copies.
package final class UploadReservation: Sendable {
    /// An upload waits longer than other requests, because its sender merely sees backpressure.
    package static let patience: Duration = .seconds(30)

    /// Large batches are copied in parts, so their copies don't grow beyond this size.
    private static let copiesByteCountMax: Int = 64 << 20

    private let reservation: MemoryReservation
    private let overdrawn: Atomic<Bool> = Atomic(false)

    package init(_ reservation: MemoryReservation) { self.reservation = reservation }

    /// Rows exist as a message, a log entry and the log's write buffer.
    static func cost(of byteCount: Int) -> Int {
        byteCount + min(2 * byteCount, copiesByteCountMax)
    }

    /// The size of the largest batch that the account can grant.
    package var batchByteCountMax: Int {
        let byteCountMax = reservation.memory.account.requestByteCountMax
        return max(byteCountMax - Self.copiesByteCountMax, byteCountMax / 3)
    }

    /// Whether the last call of `hold` has exceeded the account's limits.
    var isOverdrawn: Bool { overdrawn.load(ordering: .relaxed) }

    /// Counts rows that are in memory already. Returns false if they exceed the account's limits.
    @discardableResult
    package func hold(_ byteCount: Int) -> Bool {
        let cost = byteCount > InboundMemory.freeByteCount ? Self.cost(of: byteCount) : 0
        let fits = reservation.tryResize(to: cost)
        if !fits { reservation.force(to: cost) }
        overdrawn.store(!fits, ordering: .relaxed)
        return fits
    }

    /// Reserves memory for rows now, up to `batchByteCountMax`.
    package func reserve(_ byteCount: Int) -> Bool {
        reservation.tryResize(to: Self.cost(of: min(byteCount, batchByteCountMax)))
    }

    /// Like `reserve`, but waits for the memory.
    package func wait(toHold byteCount: Int) async throws {
        try await reservation.wait(
            toHold: Self.cost(of: min(byteCount, batchByteCountMax)), patience: Self.patience)
    }
}
