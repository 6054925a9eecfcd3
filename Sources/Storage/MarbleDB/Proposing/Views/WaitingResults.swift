import Synchronization

/// Counts the memory of a node's finished refreshes that wait for other views of their rounds, and so have no slot.
package final class WaitingResults: Sendable {
    /// Counts one result for as long as it exists.
    package final class Reservation: Sendable {
        private let results: WaitingResults
        private let byteCount: Int

        fileprivate init(byteCount: Int, in results: WaitingResults) {
            (self.results, self.byteCount) = (results, byteCount)
            results.reservedByteCount.add(byteCount, ordering: .relaxed)
        }

        deinit { results.reservedByteCount.subtract(byteCount, ordering: .relaxed) }
    }

    private let reservedByteCount: Atomic<Int> = Atomic(0)

    /// A smaller result always stays in memory, so that a small refresh never waits for the disk.
    private static let spilledByteCountMin: Int = 64 << 10

    package init() {}

    /// Counts a result even beyond the limit.
    func count(byteCount: Int) -> Reservation { Reservation(byteCount: byteCount, in: self) }

    /// Nil if the result must move to the disk.
    func reserve(byteCount: Int, within budget: MemoryBudget) -> Reservation? {
        let reservation = count(byteCount: byteCount)
        let fits = reservedByteCount.load(ordering: .relaxed) <= budget.waitingResultByteCountMax
        return fits || byteCount < Self.spilledByteCountMin ? reservation : nil
    }
}
