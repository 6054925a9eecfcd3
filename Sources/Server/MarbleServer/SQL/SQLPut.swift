internal import MarbleFlight
internal import MarbleFlightSQL
internal import MarbleSQLProcess
internal import MarbleSQLService
internal import NIOCore
internal import Synchronization

/// The messages of a `do_put` stream, as they are taken one by one. Throws if the call ends before its input does.
private struct FlightPutMessages: AsyncSequence, Sendable {
    fileprivate let messages: AsyncThrowingStream<FlightData, any Error>
    fileprivate let put: SQLPut

    struct AsyncIterator: AsyncIteratorProtocol {
        fileprivate var iterator: AsyncThrowingStream<FlightData, any Error>.AsyncIterator
        fileprivate let put: SQLPut

        mutating func next() async throws -> FlightData? {
            let message = try await iterator.next()
            // A stream whose task is cancelled ends without an error.
            try Task.checkCancellation()
            if let message { put.taken(message.queuedByteCount) }
            return message
        }
    }

    func makeAsyncIterator() -> AsyncIterator {
        AsyncIterator(iterator: messages.makeAsyncIterator(), put: put)
    }
}

extension FlightData {
    /// Empty messages take memory too.
    fileprivate var queuedByteCount: Int { byteCount + MemoryLayout<FlightData>.stride }
}

/// A `do_put` of Flight SQL: hands its messages to a task, and reading pauses while that has enough of them. Lives on the
/// stream's event loop.
final class SQLPut: @unchecked Sendable {
    // Sendable: the task carries it, and comes back to the loop.

    private let waitingByteCountMax: Int
    private let memory: UploadReservation?
    /// The size of the messages that the task hasn't taken. It reserves the others itself.
    private let held: Mutex<Int> = Mutex(0)
    private let stream: FlightStream
    private let input: AsyncThrowingStream<FlightData, any Error>.Continuation
    private var task: Task<Void, Never>?
    /// The task also changes it, so that it wakes the loop only when reading may resume.
    private let waitingByteCount = Atomic(0)
    private var isPaused = false
    private var isClosed = false

    init(
        _ command: FlightSQLCommand, stream: FlightStream, context: FlightCallContext,
        flightSQL: FlightSQLService
    ) {
        self.stream = stream
        memory = stream.uploadMemory
        waitingByteCountMax = min(16 << 20, context.memory.account.limitByteCount / 256)
        let (messages, input) = AsyncThrowingStream.makeStream(of: FlightData.self)
        self.input = input
        task = Task { [self] in
            let result: Result<FlightPutResult, FlightError>
            do {
                result = .success(
                    try await flightSQL.take(
                        command, FlightPutMessages(messages: messages, put: self)))
            } catch {
                result = .failure(FlightError(answering: error))
            }
            context.releaseRequestMemory()
            stream.eventLoop.execute { self.finish(result, context) }
        }
    }

    func received(_ messages: inout [FlightData]) {
        charge(messages.reduce(0) { $0 + $1.queuedByteCount })
        for message in messages {
            waitingByteCount.add(message.queuedByteCount, ordering: .sequentiallyConsistent)
            input.yield(message)
        }
        let waiting = waitingByteCount.load(ordering: .sequentiallyConsistent)
        guard waiting > waitingByteCountMax, !isPaused, !isClosed else { return }
        isPaused = true
        stream.pauseReading()
    }

    private func charge(_ byteCount: Int) {
        held.withLock { held in
            held += byteCount
            memory?.hold(held)
        }
    }

    fileprivate func taken(_ byteCount: Int) {
        charge(-byteCount)
        let (before, after) = waitingByteCount.subtract(
            byteCount, ordering: .sequentiallyConsistent)
        let threshold = waitingByteCountMax / 2
        guard before > threshold, after <= threshold else { return }
        stream.eventLoop.execute {
            // If more has arrived meanwhile, the count falls below the threshold again later.
            let waiting = self.waitingByteCount.load(ordering: .sequentiallyConsistent)
            guard self.isPaused, waiting <= threshold else { return }
            self.isPaused = false
            if !self.isClosed { self.stream.resumeReading() }
        }
    }

    func inputEnded() { input.finish() }

    func inputRefused(_ error: FlightError) { input.finish(throwing: error) }

    func closed() {
        isClosed = true
        input.finish(throwing: CancellationError())
        task?.cancel()
    }

    private func finish(
        _ result: Result<FlightPutResult, FlightError>, _ context: FlightCallContext
    ) {
        guard !isClosed else { return }
        isClosed = true
        context.apply(to: stream)
        switch result {
        case .success(let answer):
            stream.send(FlightData(appMetadata: answer.appMetadata))
            stream.finish(nil)
        case .failure(let error): stream.finish(error)
        }
    }
}
