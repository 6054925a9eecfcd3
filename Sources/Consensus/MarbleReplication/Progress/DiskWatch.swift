internal import Synchronization

/// Notices disk operations that don't return and writes that fail, without a clock or a lock in the operations.
///
/// Each operation belongs to one of two generations. The observer begins a new generation only once the previous one has ended.
package final class DiskWatch: Sendable {
    /// The numbers of running operations: 32 bits for each generation.
    private let counts: Atomic<UInt64> = Atomic(0)
    private let currentShift: Atomic<UInt64> = Atomic(0)
    private let hasWriteFailed: Atomic<Bool> = Atomic(false)

    package init() {}

    package func run<Value, Failure>(_ operation: () throws(Failure) -> Value) throws(Failure)
        -> Value
    {
        let one: UInt64 = 1 << currentShift.load(ordering: .relaxed)
        counts.wrappingAdd(one, ordering: .relaxed)
        defer { counts.wrappingSubtract(one, ordering: .relaxed) }
        return try operation()
    }

    func noteFailedWrite() { hasWriteFailed.store(true, ordering: .relaxed) }

    /// Whether a write has failed since the last call. For one observer.
    package func takeFailedWrite() -> Bool { hasWriteFailed.exchange(false, ordering: .relaxed) }

    /// Whether an operation has been running since before the last call that returned false. For one observer.
    package func isWaiting() -> Bool {
        let previous: UInt64 = 32 - currentShift.load(ordering: .relaxed)
        guard UInt32(truncatingIfNeeded: counts.load(ordering: .relaxed) >> previous) == 0 else {
            return true
        }
        currentShift.store(previous, ordering: .relaxed)
        return false
    }
}
