import Synchronization

/// A reservation for rows on their way to the log. Its sizes are those of the rows; it adds their copies.
package final class UploadReservation: Sendable {
    /// An upload waits longer than other requests, because its sender merely sees backpressure.
    package static let patience: Duration = .seconds(30)

    /// Large batches are copied in parts, so their copies don't grow beyond this size.
    private static let copiesByteCountMax: Int = 64 << 20

    private let reservation: MemoryReservation
    private let overdrawn: Atomic<Bool> = Atomic(false)
    /// Whether the reservation is known to be empty, so that small writes needn't take the account's lock.
    private let isEmpty: Atomic<Bool> = Atomic(true)
    private let arriving: MemoryReservation?

    /// - Parameters:
    ///   - reservation: an empty one.
    ///   - arriving: holds the stream's next message.
    package init(_ reservation: MemoryReservation, arriving: MemoryReservation? = nil) {
        (self.reservation, self.arriving) = (reservation, arriving)
    }

    package var owner: MemoryOwner { reservation.memory.owner }

    func noteGrowth() { isEmpty.store(false, ordering: .relaxed) }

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
        if isEmpty.exchange(cost == 0, ordering: .relaxed), cost == 0 { return true }
        let fits = reservation.tryResize(to: cost)
        if !fits { reservation.force(to: cost) }
        overdrawn.store(!fits, ordering: .relaxed)
        return fits
    }

    /// Reserves memory for rows now.
    package func reserve(_ byteCount: Int) -> Bool {
        guard reservation.tryResize(to: requiredCost(of: byteCount)) else { return false }
        hold(byteCount)
        return true
    }

    /// Like `reserve`, but waits for the memory.
    package func wait(toHold byteCount: Int) async throws {
        try await reservation.wait(toHold: requiredCost(of: byteCount), patience: Self.patience)
        hold(byteCount)
    }

    /// The part of the cost that must be free. A stream must not wait for the memory of its own next messages.
    private func requiredCost(of byteCount: Int) -> Int {
        let byteCountMax = reservation.memory.account.requestByteCountMax
        let own = max(arriving?.byteCount ?? 0, byteCountMax / 4)
        return min(Self.cost(of: byteCount), max(byteCountMax - own, reservation.byteCount))
    }
}
