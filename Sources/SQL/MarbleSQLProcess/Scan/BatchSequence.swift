internal import MarbleFlight
internal import Synchronization

/// The batches of several sources, each of which is opened once the one before it has ended.
final class BatchSequence: SQLBatchSource {
    /// Returns the next source; nil at the end. It is called by one thread at a time.
    ///
    /// It throws only a `FlightError`, but Swift 6.3 crashes if the type says so.
    typealias Opener = @Sendable () throws -> (any SQLBatchSource)?

    private let open: Opener
    /// Numbered, so that only one of the threads that see a source end opens the next.
    private let current = Mutex<(number: Int, source: (any SQLBatchSource)?)>((0, nil))
    private let opening = Mutex<Bool>(false)

    init(_ open: @escaping Opener) { self.open = open }

    convenience init(_ openers: [Opener]) {
        let remaining = Mutex<ArraySlice<Opener>>(openers[...])
        self.init { try remaining.withLock { $0.popFirst() }?() }
    }

    func next() throws(FlightError) -> SQLBatch? {
        while true {
            let (number, source) = current.withLock { $0 }
            if let batch = try source?.next() { return batch }
            do {
                if try !advance(from: number), current.withLock({ $0.number }) == number {
                    return nil
                }
            } catch {
                throw error as? FlightError ?? FlightError(.internal, "\(error)")
            }
        }
    }

    /// Opens the source after the given one, unless another thread has; false once the last one has ended.
    private func advance(from number: Int) throws -> Bool {
        try opening.withLock { hasEnded in
            guard !hasEnded, current.withLock({ $0.number }) == number else { return !hasEnded }
            let next: (any SQLBatchSource)? = try open()
            hasEnded = next == nil
            if let next { current.withLock { $0 = (number + 1, next) } }
            return !hasEnded
        }
    }

    func cancel() { current.withLock { $0.source }?.cancel() }

    func fail(_ error: FlightError) { current.withLock { $0.source }?.fail(error) }
}
