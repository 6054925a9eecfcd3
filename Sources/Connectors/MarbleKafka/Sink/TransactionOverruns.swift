internal import MarbleConnector
internal import Synchronization

/// Counts consecutive transactions that outlasted their timeout. A pause explains one, but more mean that the rows need more time.
final class TransactionOverruns: Sendable {
    private static let countMax: Int = 3

    private let count: Atomic<Int> = Atomic(0)

    func reset() { count.store(0, ordering: .relaxed) }

    /// Returns the error for one more.
    func add(timeoutMilliseconds: Int) -> ConnectorError {
        ConnectorError(
            "a snapshot or commit must fit in one Kafka transaction, but took over \(timeoutMilliseconds) ms; raise transaction.timeout.ms in --properties, and the brokers' transaction.max.timeout.ms",
            isTransient: count.add(1, ordering: .relaxed).newValue < Self.countMax)
    }
}
