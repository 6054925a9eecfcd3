package import MarbleDB
internal import Synchronization

/// A client of a `WriteStream` in the same process. One task may write while another reads the receipts. Unless the stream has
/// failed, it must be finished or cancelled.
package final class StreamWriter: StreamClient, @unchecked Sendable {
    // Sendable because each variable belongs to the queue, or to the reading task.

    package let queue: any SerialQueue
    package let reservation: (any WriteReservation)?
    private let output: AsyncThrowingStream<WriteReceipt, any Error>.Continuation
    private var receipts: AsyncThrowingStream<WriteReceipt, any Error>.AsyncIterator
    /// How many bytes may be written before the writer waits for the queue.
    private let credit = Atomic<Int>(StreamWriter.creditMax)
    private var stream: WriteStream?
    private var isReading: Bool = true
    private var failure: EngineError?
    private var waiter: CheckedContinuation<Void, any Error>?

    private static let creditMax: Int = 256 << 10

    package init(
        _ request: StreamRequest, to streams: WriteStreams,
        reservation: (any WriteReservation)? = nil
    ) {
        self.reservation = reservation
        let (receipts, output) = AsyncThrowingStream.makeStream(of: WriteReceipt.self)
        (self.receipts, self.output) = (receipts.makeAsyncIterator(), output)
        queue = streams.router.node.runtime.makeQueue()
        queue.execute { self.stream = streams.open(request, for: self) }
    }

    /// Sends a batch or a dictionary. It waits only for backpressure, and throws if the stream is known to have failed.
    package func write(_ message: StreamMessage) async throws {
        queue.execute { self.stream?.receive([message]) }
        guard credit.subtract(message.byteCount, ordering: .relaxed).newValue < 0 else { return }
        try await withTaskCancellationHandler {
            try await withCheckedThrowingContinuation {
                (waiter: CheckedContinuation<Void, any Error>) in
                queue.execute {
                    self.waiter = waiter
                    self.wakeWriter()
                }
            }
        } onCancel: {
            cancel()
        }
    }

    /// The next batch's receipt; nil after the last one. Throws the error of the first batch that has none.
    package func receipt() async throws -> WriteReceipt? {
        if let receipt = try await receipts.next() { return receipt }
        try Task.checkCancellation()
        return nil
    }

    package func finish() { queue.execute { self.stream?.endInput() } }

    package func cancel() {
        queue.execute { self.finish(EngineError(answering: CancellationError()), tableID: nil) }
    }

    private func wakeWriter() {
        guard isReading || stream == nil else { return }
        credit.store(stream == nil ? 0 : Self.creditMax, ordering: .relaxed)
        waiter.take()?.resume(with: failure.map { .failure($0) } ?? .success(()))
    }

    // MARK: StreamClient

    package var unreadByteCount: Int { 0 }

    package func send(_ receipt: WriteReceipt) { output.yield(receipt) }

    package func setReading(_ isReading: Bool) {
        self.isReading = isReading
        wakeWriter()
    }

    package func finish(_ error: EngineError?, tableID: UInt64?) {
        stream.take()?.close()
        failure = failure ?? error
        output.finish(throwing: error)
        wakeWriter()
    }
}
