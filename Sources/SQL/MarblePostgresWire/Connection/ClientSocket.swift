internal import Logging
internal import MarbleFlight
internal import MarblePostgresValues
internal import NIOConcurrencyHelpers
internal import NIOCore

/// Passes bytes between a channel and one task, with backpressure in both directions.
final class ClientSocket: ChannelDuplexHandler, @unchecked Sendable {
    // Sendable: `state` is locked, and the other variables are used only on the event loop.

    typealias InboundIn = ByteBuffer
    typealias OutboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    enum Phase { case open, stopping, closed }
    private enum Need { case input, inputOrPause, room }

    private struct State {
        var phase: Phase = .open
        var input: ByteBuffer?
        var lastWrite: NIODeadline = .now()
        var lastLookup: NIODeadline = .distantPast
        /// Set while the session has answered all its input.
        var lookups: PreparedLookups?
        /// Whether the queue has a request, which further input must not overtake.
        var isLookingUp: Bool = false
        var isLookupCancelled: Bool = false
        var isReadDeferred: Bool = false
        /// Set shortly after a write.
        var isPauseDue: Bool = false
        var unsentByteCount: Int = 0
        /// When the unsent bytes came to exceed their limit, or the client last accepted some of them.
        var blockedSince: NIODeadline?
        var waiter: (need: Need, continuation: UnsafeContinuation<Void, Never>)?

        func has(_ need: Need) -> Bool {
            switch need {
            case .input: isLookingUp ? phase == .closed : input != nil || phase != .open
            case .inputOrPause: isPauseDue || has(.input)
            case .room: blockedSince == nil || phase == .closed
            }
        }

        mutating func addUnsent(_ byteCount: Int) {
            unsentByteCount += byteCount
            blockedSince = unsentByteCount > ClientSocket.unsentByteCountMax ? .now() : nil
        }
    }

    private static let inputByteCountMax: Int = 128 << 10
    private static let unsentByteCountMax: Int = 128 << 10
    /// An idle channel keeps its read buffer, and TLS keeps a buffer as large as its largest write.
    private static let readByteCount: Int = 16 << 10
    private static let encryptedReadByteCount: Int = 8 << 10
    private static let encryptedWriteByteCount: Int = 16_000
    private static let pauseTime: TimeAmount = .milliseconds(20)
    private static let waitSampleCount: Int = 10

    let guest: GuestConnection
    let address: SocketAddress?
    private let eventLoop: any EventLoop
    private let queue: LookupQueue
    private let logger: Logger
    private let state: NIOLockedValueBox<State> = NIOLockedValueBox(State())
    private let ownStopReason: NIOLockedValueBox<WireError?> = NIOLockedValueBox(nil)
    private var context: ChannelHandlerContext?
    /// Nil with TLS.
    private var plain: PlainSocket?
    private var queuedWriteCount: Int = 0
    /// Counts the output of a client that is slow to read.
    private var unsentMemory: MemoryReservation?
    private var isPauseScheduled: Bool = false

    /// Adds itself to the channel, on its event loop.
    init(_ guest: GuestConnection, queue: LookupQueue, logger: Logger) throws {
        self.queue = queue
        self.guest = guest
        self.logger = logger
        address = guest.channel.remoteAddress
        eventLoop = guest.channel.eventLoop
        guest.startKeepalive()
        try configureTransport()
        try guest.channel.pipeline.syncOperations.addHandler(self)
    }

    var phase: Phase { state.withLockedValue { $0.phase } }
    var blockedSince: NIODeadline? { state.withLockedValue { $0.blockedSince } }
    /// It is accurate to `pauseTime`.
    var lastWrite: NIODeadline { state.withLockedValue { $0.lastWrite } }

    /// When it last received a request that bypassed the session.
    var lastLookup: NIODeadline { state.withLockedValue { $0.lastLookup } }
    /// What the client is told in the phase `stopping`.
    var stopReason: WireError { ownStopReason.withLockedValue { $0 } ?? FrameStream.stopping }

    /// Has the session end when it next waits for its client. Any thread may call it.
    func stop(because reason: WireError) {
        ownStopReason.withLockedValue { $0 = reason }
        update { if $0.phase == .open { $0.phase = .stopping } }
    }

    /// Keeps the queue's request, if there is one, from running again in the session.
    func cancelLookup() { state.withLockedValue { $0.isLookupCancelled = true } }

    // MARK: For the task

    /// Returns nil if the connection has closed, or the server stops.
    func receive() async throws(CancellationError) -> ByteBuffer? {
        try await wait(for: .input)
        let (input, resumes) = state.withLockedValue {
            ($0.input.take(), exchange(&$0.isReadDeferred, with: false))
        }
        if resumes { eventLoop.execute { self.context?.read() } }
        return input
    }

    func send(_ bytes: ByteBuffer) {
        state.withLockedValue { $0.addUnsent(bytes.readableBytes) }
        if eventLoop.inEventLoop,
            state.withLockedValue({ $0.unsentByteCount }) == bytes.readableBytes
        {
            return write(bytes)
        }
        eventLoop.execute { self.write(bytes) }
    }

    /// Lets the queue answer requests until the first one that isn't among these.
    func offer(_ lookups: PreparedLookups) {
        state.withLockedValue { if $0.input == nil { $0.lookups = lookups } }
    }

    /// Waits briefly for the answer to the last `send`, and returns true if there is none.
    func pauses() async -> Bool {
        try? await wait(for: .inputOrPause)
        return state.withLockedValue { state in
            state.isPauseDue = false
            return state.input == nil
        }
    }

    /// Waits while the client is slow to read.
    func drain() async throws(CancellationError) { try await wait(for: .room) }

    /// Accepts a request for TLS. Returns false if further plaintext has arrived, which would later pass for encrypted.
    func startTLS() async throws -> Bool {
        try await eventLoop.submit { [self] in
            guard let context, state.withLockedValue({ $0.input == nil }) else { return false }
            context.writeAndFlush(wrapOutboundOut(ByteBuffer(string: "S")), promise: nil)
            // A failed write delivers the remaining input, and closes the channel.
            guard context.channel.isActive else { return false }
            try guest.startTLS(before: self)
            try configureTransport()
            return true
        }.get()
    }

    func encryption() async throws -> (isOn: Bool, clientCertificate: [UInt8]?) {
        try await eventLoop.submit { [guest] in (guest.isEncrypted, guest.clientCertificate) }.get()
    }

    /// Closes the connection after a time, unless the result is cancelled.
    func close(in time: Duration) -> Scheduled<Void> {
        eventLoop.scheduleTask(in: TimeAmount(time)) { self.close() }
    }

    /// Closes the connection once the task has waited for the client for about this time in total, unless the result is cancelled.
    func close(afterWaiting time: Duration) -> RepeatedTask {
        let interval: TimeAmount = TimeAmount(time / Self.waitSampleCount)
        let remaining: NIOLockedValueBox<Int> = NIOLockedValueBox(Self.waitSampleCount)
        return eventLoop.scheduleRepeatedTask(initialDelay: interval, delay: interval) {
            (_: RepeatedTask) -> Void in
            guard self.state.withLockedValue({ $0.waiter != nil }) else { return }
            let isDue: Bool = remaining.withLockedValue { (count: inout Int) -> Bool in
                count -= 1
                return count == 0
            }
            if isDue { self.close() }
        }
    }

    func close() { guest.channel.close(promise: nil) }

    /// Sends the last bytes, and closes the connection.
    func close(after bytes: ByteBuffer) {
        let timeout = close(in: guest.configuration.messageTimeout)
        guest.channel.closeFuture.whenComplete { _ in timeout.cancel() }
        eventLoop.execute { [self] in
            if bytes.readableBytes == 0, queuedWriteCount == 0 { return close() }
            context?.writeAndFlush(wrapOutboundOut(bytes)).whenComplete { _ in self.close() }
        }
    }

    private func wait(for need: Need) async throws(CancellationError) {
        while !state.withLockedValue({ $0.has(need) }) {
            if Task.isCancelled { throw CancellationError() }
            await withTaskCancellationHandler {
                await withUnsafeContinuation { continuation in
                    let waits = state.withLockedValue { state in
                        precondition(state.waiter == nil, "Only one task uses a connection.")
                        if state.has(need) || Task.isCancelled { return false }
                        state.waiter = (need, continuation)
                        return true
                    }
                    if !waits { continuation.resume() }
                }
            } onCancel: {
                state.withLockedValue { $0.waiter.take() }?.continuation.resume()
            }
        }
    }

    // MARK: On the event loop

    private func configureTransport() throws {
        plain = PlainSocket(guest.channel)
        let capacity = plain == nil ? Self.encryptedReadByteCount : Self.readByteCount
        let options = guest.channel.syncOptions
        try options?.setOption(
            .recvAllocator, value: FixedSizeRecvByteBufferAllocator(capacity: capacity))
        try options?.setOption(.maxMessagesPerRead, value: 1)
    }

    /// Changes the state, and wakes the task if it can continue.
    private func update(_ change: (inout State) -> Void) {
        let waiter = state.withLockedValue { state in
            change(&state)
            return state.waiter.map { state.has($0.need) } == true ? state.waiter.take() : nil
        }
        waiter?.continuation.resume()
    }

    private func write(_ bytes: ByteBuffer) {
        schedulePause()
        var rest = bytes
        if let plain, queuedWriteCount == 0 {
            let count = rest.readWithUnsafeReadableBytes { plain.write($0) }
            update { $0.addUnsent(-count) }
        }
        let pieceByteCount = plain == nil ? Self.encryptedWriteByteCount : Self.unsentByteCountMax
        while let context, case let count = min(rest.readableBytes, pieceByteCount), count > 0,
            let piece = rest.readSlice(length: count)
        {
            queuedWriteCount += 1
            context.writeAndFlush(wrapOutboundOut(piece)).whenComplete { _ in
                self.queuedWriteCount -= 1
                if self.queuedWriteCount == 0 { self.unsentMemory = nil }
                self.update { $0.addUnsent(-count) }
            }
        }
    }

    /// Many writes share one timer, which is cheap, and ends a wait early at worst.
    private func schedulePause() {
        guard !exchange(&isPauseScheduled, with: true) else { return }
        eventLoop.scheduleTask(in: Self.pauseTime) { [self] in
            isPauseScheduled = false
            if queuedWriteCount > 0 { countUnsent() }
            update { state in
                state.isPauseDue = true
                state.lastWrite = .now()
            }
        }
    }

    /// Includes the buffer that the session keeps for its next output.
    private func countUnsent() {
        if unsentMemory == nil {
            let owner = MemoryOwner(identity: nil, address: address)
            unsentMemory = CallerMemory(guest.account, owner: owner).reservation(for: .result)
        }
        unsentMemory?.force(
            to: state.withLockedValue { $0.unsentByteCount } + Self.unsentByteCountMax)
    }

    func handlerAdded(context: ChannelHandlerContext) { self.context = context }

    func handlerRemoved(context: ChannelHandlerContext) {
        self.context = nil
        update { $0.phase = .closed }
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        let bytes = unwrapInboundIn(data)
        update { state in
            if let lookups = state.lookups, !state.isLookingUp, state.phase == .open,
                state.blockedSince == nil, let request = LookupRequest(bytes, among: lookups),
                queue.add(request, from: self)
            {
                state.lastLookup = .now()
                return (state.isLookingUp, state.isLookupCancelled) = (true, false)
            }
            state.lookups = nil
            state.input.setOrWriteImmutableBuffer(bytes)
        }
    }

    /// Sends the queue's answer, or else gives the request to the session.
    func finish(_ request: LookupRequest, with answer: ByteBuffer?) {
        let answer =
            answer
            ?? (state.withLockedValue { $0.isLookupCancelled } ? LookupRequest.cancellation : nil)
        if let answer { send(answer) }
        update { state in
            state.isLookingUp = false
            guard answer == nil else { return }
            var input = request.bytes
            if let later = state.input { input.writeImmutableBuffer(later) }
            (state.input, state.lookups) = (input, nil)
        }
    }

    /// Reading continues during a statement, which is how a closed connection is noticed.
    func read(context: ChannelHandlerContext) {
        let isDeferred = state.withLockedValue { state in
            state.isReadDeferred = state.input?.readableBytes ?? 0 >= Self.inputByteCountMax
            return state.isReadDeferred
        }
        if !isDeferred { context.read() }
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        guard event is ChannelShouldQuiesceEvent else { return }
        update { if $0.phase == .open { $0.phase = .stopping } }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        let reason = guest.examine(error, context)
        logger.debug(
            "connection closed after an error",
            metadata: ["peer": "\(address?.description ?? "unknown")", "error": "\(reason)"])
        context.close(promise: nil)
    }
}
