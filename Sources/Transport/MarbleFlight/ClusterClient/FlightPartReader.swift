/// An asynchronous sequence of the messages from a flight's endpoints. Read it from one task only.
/// Releasing the reader, or cancelling the reading task, cancels the calls.
public struct FlightPartReader: AsyncSequence, Sendable {
    public typealias Element = FlightPart

    let lease: PartLease

    /// Creates an iterator that resumes where the previous iterator stopped.
    public func makeAsyncIterator() -> AsyncIterator { AsyncIterator(lease: lease) }

    /// An iterator over the messages.
    public struct AsyncIterator: AsyncIteratorProtocol {
        let lease: PartLease

        /// The next message, or `nil` when all endpoints have been read.
        /// - Throws: ``FlightError`` of the first call that failed.
        public mutating func next() async throws(FlightError) -> FlightPart? {
            try await lease.queue.take()
        }

        /// Returns the next message, running on the given actor.
        public mutating func next(
            isolation actor: isolated (any Actor)?
        ) async throws(FlightError) -> FlightPart? {
            try await lease.queue.take()
        }
    }
}

/// Ends the calls when nobody can read their messages any more.
final class PartLease: Sendable {
    let queue: PartQueue
    private let task: Task<Void, Never>

    init(queue: PartQueue, task: Task<Void, Never>) {
        self.queue = queue
        self.task = task
    }

    deinit {
        task.cancel()
        queue.end(.taskCancelled)
    }
}
