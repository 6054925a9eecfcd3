import Logging
import NIOConcurrencyHelpers
import NIOCore

/// Joins the loop-bound ``FlightStream`` to tasks: messages are passed through queues under a lock, in
/// batches, so that not every message needs a hop between threads.
final class FlightStreamBridge: FlightStreamDelegate, Sendable {
    /// Reading from the socket pauses when this much waits for the task.
    private static let unreadByteCountMax = 1 << 20
    /// A writing task waits when this much waits for the loop.
    private static let unwrittenByteCountMax = 256 << 10
    /// More than this doesn't wait for the next message.
    private static let gatheredByteCountMax = 16 << 10
    /// What a queued message costs besides its bytes: empty ones count too.
    private static let messageOverhead = MemoryLayout<FlightData>.stride

    struct State {
        var unread = CircularBuffer<FlightData>()
        var unreadByteCount = 0
        var isReadingPaused = false
        var reader: CheckedContinuation<Result<FlightData?, FlightError>, Never>?
        var inputEnded = false
        var onInput: (@Sendable () -> Void)?
        var unreadMemory: UnreadMemory?
        /// Set once unread messages were discarded for lack of memory.
        var refusal: FlightError?

        var unwritten: [FlightData] = []
        var unwrittenByteCount = 0
        var isDrainScheduled = false
        var endRequested: FlightError??
        var isEndGiven = false
        var writer: CheckedContinuation<FlightError?, Never>?
        /// How often a writer has had to wait.
        var waitCount: Int = 0
        /// Whether the writer waits until the socket has taken all messages.
        var isFlushing: Bool = false
        /// It covers the written messages, which can outlast their writer.
        var writtenMemory: ReadMemory?

        /// What the server sent ahead of its messages, and with its status.
        var headers: FlightMetadata?
        var trailers: FlightMetadata?
        /// Tasks that wait for the headers or the trailers.
        var waiting: [CheckedContinuation<Void, Never>] = []

        weak var lease: FlightStreamLease?
        /// Whether the program has been told how the call ended, or has ended it itself.
        var isEndKnown = false
        /// Whether the program has dropped all readers and writers of a call that goes on; its answers are
        /// discarded.
        var isUnattended = false
        var isClosed = false
        var closing: FlightError?
        var onClose: (@Sendable (FlightError?) -> Void)?

        /// The error for a write to a call that has ended.
        mutating func endForWriter() -> FlightError {
            isEndKnown = true
            return closing ?? .streamOver
        }

        mutating func takeWaiting() -> [CheckedContinuation<Void, Never>] {
            defer { waiting = [] }
            return waiting
        }
    }

    let stream: FlightStream
    let state: NIOLockedValueBox<State>
    let context: FlightCallContext?
    /// On a client: logs failed writes whose outcome nobody waits for.
    let logger: Logger?

    /// - Parameters:
    ///   - context: On a server: what the service sets headers and trailers on.
    ///   - logger: On a client: is told of writes whose outcome the program doesn't learn.
    init(stream: FlightStream, context: FlightCallContext? = nil, logger: Logger? = nil) {
        self.stream = stream
        self.context = context
        self.logger = logger
        self.state = NIOLockedValueBox(State())
        stream.isShared = true
    }

    /// What keeps a client's call open; `nil` on a server, whose call ends with its method.
    func lease() -> FlightStreamLease? {
        guard stream.role == .client else { return nil }
        return state.withLockedValue { state in
            if let lease = state.lease { return lease }
            let lease = FlightStreamLease(self)
            state.lease = lease
            return lease
        }
    }

    /// Runs `body` when the stream is over, or at once if it is.
    func whenClosed(_ body: @escaping @Sendable (FlightError?) -> Void) {
        let closing: FlightError?? = state.withLockedValue { state in
            guard state.isClosed else {
                state.onClose = body
                return nil
            }
            return .some(state.closing)
        }
        if let closing { body(closing) }
    }

    /// Runs `body` with the first message, or with the end of a stream that has none. Only before the
    /// stream has delivered anything.
    func whenInputArrives(_ body: @escaping @Sendable () -> Void) {
        state.withLockedValue { $0.onInput = body }
    }

    // MARK: Reading

    func next() async throws(FlightError) -> FlightData? {
        let now = state.withLockedValue { takeUnread(&$0) }
        if let now { return try now.get() }
        let result = await withTaskCancellationHandler {
            await withCheckedContinuation { continuation in
                let now = state.withLockedValue { state in
                    let now = takeUnread(&state)
                    guard now == nil else { return now }
                    if Task.isCancelled { return .failure(.taskCancelled) }
                    precondition(state.reader == nil, "two tasks read from one Flight stream")
                    state.reader = continuation
                    return nil
                }
                if let now { continuation.resume(returning: now) }
            }
        } onCancel: {
            let reader = state.withLockedValue { $0.reader.take() }
            reader?.resume(returning: .failure(.taskCancelled))
            cancelStream()
        }
        return try result.get()
    }

    /// Decodes a message of the peer. On a client, its errors become those of a wrong answer
    /// (``FlightError/ofAnswer``).
    func reading<Value>(
        _ read: () throws(FlightError) -> Value
    ) throws(FlightError) -> Value {
        stream.role == .client ? try FlightError.readingAnswer(read) : try read()
    }

    /// Waits until there is a message to read, or the stream has ended without an error.
    func waitForFirst() async throws(FlightError) {
        guard let first = try await next() else { return }
        state.withLockedValue { state in
            state.unread.prepend(first)
            state.unreadByteCount += first.byteCount + Self.messageOverhead
        }
    }

    private func takeUnread(_ state: inout State) -> Result<FlightData?, FlightError>? {
        guard let data = state.unread.popFirst() else {
            if let refusal = state.refusal { return .failure(refusal) }
            if state.isClosed {
                state.isEndKnown = true
                if let closing = state.closing { return .failure(closing) }
                return .success(nil)
            }
            // A client waits for the status too, which may be an error.
            return state.inputEnded && stream.role == .server ? .success(nil) : nil
        }
        state.unreadByteCount -= data.byteCount + Self.messageOverhead
        if state.isReadingPaused, state.unreadByteCount < Self.unreadByteCountMax / 2 {
            state.isReadingPaused = false
            stream.eventLoop.execute { self.stream.resumeReading() }
        }
        return .success(data)
    }

    func flightStream(_ stream: FlightStream, received messages: inout [FlightData]) {
        let (reader, first, mustPause, onInput) = state.withLockedValue { state in
            if state.isUnattended || state.refusal != nil { messages.removeAll() }
            for message in messages {
                state.unread.append(message)
                state.unreadByteCount += message.byteCount + Self.messageOverhead
            }
            let reader = state.reader.take()
            let first: FlightData? = reader == nil ? nil : state.unread.popFirst()
            if let first { state.unreadByteCount -= first.byteCount + Self.messageOverhead }
            let mustPause =
                state.unreadByteCount >= Self.unreadByteCountMax && !state.isReadingPaused
            if mustPause { state.isReadingPaused = true }
            coverUnread(&state, arrived: messages)
            return (reader, first, mustPause, state.onInput.take())
        }
        if mustPause { stream.pauseReading() }
        reader?.resume(returning: .success(first))
        onInput?()
    }

    func meterUnread(_ memory: UnreadMemory) {
        state.withLockedValue { state in
            state.unreadMemory = memory
            coverUnread(&state, arrived: state.unread)
        }
    }

    /// Fails the call unless its unread messages can be reserved. No reader may be waiting.
    private func coverUnread(_ state: inout State, arrived: some Sequence<FlightData>) {
        guard state.unreadMemory != nil, state.refusal == nil else { return }
        let unreadByteCount = state.unreadByteCount
        let isPaused = state.isReadingPaused
        let refusal = state.unreadMemory?.cover(
            unreadByteCount: unreadByteCount,
            messageByteCount: arrived.reduce(0) { max($0, $1.byteCount) }, isPaused: isPaused
        ) { [weak self] error in
            guard let self else { return }
            stream.eventLoop.execute { self.refuseAfterWait(error) }
        }
        if let refusal { refuse(refusal, &state) }
    }

    private func refuseAfterWait(_ error: FlightError) {
        let reader = state.withLockedValue { state in
            refuse(error, &state)
            return state.reader.take()
        }
        reader?.resume(returning: .failure(error))
    }

    private func refuse(_ error: FlightError, _ state: inout State) {
        state.refusal = error
        state.unread.removeAll()
        state.unreadByteCount = 0
        state.isEndKnown = true
        stream.eventLoop.execute { self.stream.cancel() }
    }

    func flightStreamInputEnded(_ stream: FlightStream) {
        let (reader, onInput) = state.withLockedValue { state in
            state.inputEnded = true
            return (stream.role == .server ? state.reader.take() : nil, state.onInput.take())
        }
        reader?.resume(returning: .success(nil))
        onInput?()
    }

    // MARK: Writing

    /// - Parameter isGathered: leaves it to the next message, or to the end, to wake the loop.
    func write(_ data: FlightData, in memory: ReadMemory? = nil, isGathered: Bool = false)
        async throws(FlightError)
    {
        let admission = try memory?.admit(messageByteCount: data.byteCount) ?? .queue
        if admission == .wait { try await memory?.wait() }
        let (error, mustDrain, mustWait) = state.withLockedValue {
            state -> (FlightError?, Bool, Bool) in
            if state.isClosed { return (state.endForWriter(), false, false) }
            guard state.endRequested == nil else { return (.streamOver, false, false) }
            state.unwritten.append(data)
            state.unwrittenByteCount += data.byteCount + Self.messageOverhead
            if isGathered, state.unwrittenByteCount < Self.gatheredByteCountMax {
                return (nil, false, false)
            }
            let mustDrain = !state.isDrainScheduled
            state.isDrainScheduled = true
            return (nil, mustDrain, state.unwrittenByteCount >= Self.unwrittenByteCountMax)
        }
        if let error { throw error }
        if admission != .queue {
            try await flush()
            memory?.noteSent()
            return
        }
        if mustDrain { stream.eventLoop.execute { self.drain() } }
        if mustWait { try await waitUntilWritable() }
    }

    /// Writes the one message of this side, and ends it. A server may have answered and ended the call before it has
    /// the request: whoever reads learns how it ended.
    func writeOnly(_ data: FlightData) async {
        _ = try? await write(data)
        finish()
    }

    /// Waits until the socket has taken all written messages.
    func flush() async throws(FlightError) {
        state.withLockedValue { state in
            state.isFlushing = true
            state.isDrainScheduled = true
        }
        stream.eventLoop.execute {
            self.drain()
            self.finishFlush()
        }
        try await waitUntilWritable()
    }

    /// Ends the wait of `flush` if nothing is left to send. Only on the event loop.
    func finishFlush() {
        guard stream.pendingByteCount == 0 else { return }
        let writer = state.withLockedValue { state -> CheckedContinuation<FlightError?, Never>? in
            guard state.isFlushing, state.unwritten.isEmpty else { return nil }
            state.isFlushing = false
            return state.writer.take()
        }
        writer?.resume(returning: nil)
    }

    func waitUntilWritable() async throws(FlightError) {
        let error: FlightError? = await withTaskCancellationHandler {
            await withCheckedContinuation { continuation in
                let now: FlightError?? = state.withLockedValue { state in
                    // The peer may have answered the message, and ended the call, before this task has come to wait.
                    let isSent = state.unwritten.isEmpty && !state.isFlushing
                    if state.isClosed, state.closing == nil, isSent { return .some(nil) }
                    if state.isClosed { return .some(state.endForWriter()) }
                    if Task.isCancelled { return .some(.taskCancelled) }
                    if state.unwrittenByteCount < Self.unwrittenByteCountMax, !state.isFlushing {
                        return .some(nil)
                    }
                    precondition(state.writer == nil, "two tasks write to one Flight stream")
                    state.writer = continuation
                    state.waitCount += 1
                    return nil
                }
                if let now { continuation.resume(returning: now) }
            }
        } onCancel: {
            let writer = state.withLockedValue { $0.writer.take() }
            writer?.resume(returning: .taskCancelled)
            cancelStream()
        }
        if let error { throw error }
    }

    /// Ends this side's messages, and on a server the call with a status, after what was written.
    func finish(_ error: FlightError? = nil) {
        let mustDrain = state.withLockedValue { state in
            guard state.endRequested == nil, !state.isClosed else { return false }
            state.endRequested = .some(error)
            let mustDrain = !state.isDrainScheduled
            state.isDrainScheduled = true
            return mustDrain
        }
        guard mustDrain else { return }
        if stream.eventLoop.inEventLoop {
            drain()
        } else {
            stream.eventLoop.execute { self.drain() }
        }
    }

    func cancelStream() {
        state.withLockedValue { $0.isEndKnown = true }
        stream.eventLoop.execute { self.stream.cancel() }
    }

    /// Moves what tasks have written into the stream, as long as it is writable.
    private func drain() {
        guard stream.isWritable || stream.isClosed else {
            // `flightStreamWritabilityChanged` calls this again.
            return
        }
        let (batch, end, writer) = state.withLockedValue { state in
            var batch: [FlightData] = []
            swap(&batch, &state.unwritten)
            state.unwrittenByteCount = 0
            state.isDrainScheduled = false
            let end = state.isEndGiven ? nil : state.endRequested
            if end != nil { state.isEndGiven = true }
            return (batch, end, state.isFlushing ? nil : state.writer.take())
        }
        if let context { context.apply(to: stream) }
        stream.send(contentsOf: batch)
        if let end { stream.finish(end) }
        writer?.resume(returning: nil)
    }

    func flightStreamWritabilityChanged(_ stream: FlightStream) {
        guard stream.isWritable else { return }
        if state.withLockedValue({ $0.isDrainScheduled }) { drain() }
    }

    // MARK: End

    func flightStream(_ stream: FlightStream, closed error: FlightError?) {
        let trailers = stream.receivedStatus == nil ? nil : stream.trailingMetadata
        if let error, state.withLockedValue({ $0.isUnattended }) { logUnattended(error) }
        let (reader, writer, waiting, onClose, result) = state.withLockedValue { state in
            state.isClosed = true
            state.closing = error
            state.trailers = trailers
            state.writtenMemory = nil
            if state.reader != nil || state.writer != nil { state.isEndKnown = true }
            let result: Result<FlightData?, FlightError> =
                error.map { .failure($0) } ?? .success(nil)
            return (
                state.reader.take(), state.writer.take(), state.takeWaiting(),
                state.onClose.take(), result
            )
        }
        reader?.resume(returning: result)
        writer?.resume(returning: error ?? .streamOver)
        for continuation in waiting { continuation.resume() }
        onClose?(error)
    }
}

extension FlightError {
    static var taskCancelled: FlightError {
        FlightError(
            .cancelled, "the task that waited for the call was cancelled",
            cause: CancellationError())
    }

    static var streamOver: FlightError {
        FlightError(
            .failedPrecondition, "the stream is already finished; nothing more can be written")
    }
}
