internal import MarbleFlight
internal import NIOConcurrencyHelpers
internal import NIOCore
internal import Synchronization

/// Sends messages to one peer in order, and resumes their senders.
///
/// Without a stream, each message is a `raft.message` action, which every release and proxy supports. Once a response
/// offers a stream and that stream is open, messages are pipelined on it. A stream never refuses a message: it ends, and
/// the next action reports the reason. The queue never has an action and streamed messages in flight together.
final class MessageOutbox: FlightStreamDelegate, @unchecked Sendable {
    // It is Sendable because tasks use only its constants, and its variables are confined to the event loop.

    private typealias Waiter = UnsafeContinuation<RaftError?, Never>

    enum Mode {
        /// Each message succeeds or fails by itself, and a full inbox is a failure.
        case independent
        /// The first failure ends the outbox, and messages wait while the peer's inbox is full.
        case pipeline
    }

    private struct Shared {
        var queue: SendQueue<Waiter> = SendQueue()
        var isTransmissionScheduled: Bool = false
        /// How many callers wait in `flush`.
        var flushCount: Int = 0
        /// The reason that the outbox has ended.
        var failure: RaftError?
    }

    /// Identifies a wait for its cancellation. The lock of `shared` protects it.
    private final class Ticket: @unchecked Sendable {
        var number: Int?
    }

    /// No message is sent while this much is unacknowledged.
    static let inFlightCostMax: Int = 8 << 20
    /// A pipeline's sender waits while this much is unsent.
    static let unsentCostMax: Int = 1 << 20
    private static let fullInboxPause: Duration = .milliseconds(10)
    private static let failedStreamPause: TimeAmount = .seconds(1)

    let endpoint: String
    private let mode: Mode
    private let sender: String
    private let client: @Sendable () throws(RaftError) -> FlightClient
    private let metrics: RaftMetrics
    private let eventLoop: any EventLoop
    private let streamLifetime: TimeAmount
    /// A `Mutex` would spin while its holder is preempted.
    private let shared: NIOLockedValueBox<Shared> = NIOLockedValueBox(Shared())
    /// Whether a stream is open or about to be replaced. Otherwise `send` bypasses the queue, so that actions overlap.
    private let isStreaming: Synchronization.Atomic<Bool> = .init(false)

    private lazy var peerMetrics: RaftPeerMetrics = metrics.peer(endpoint)
    private var isActionInFlight: Bool = false
    private var stream: FlightStream?
    private var streamPhase: StreamPhase = .draining
    private var streamExpiry: Scheduled<Void>?
    private var nextStreamAt: NIODeadline = .distantPast

    private enum StreamPhase {
        /// The size limit is the client's own, because the peer hasn't responded yet.
        case opening(byteCountMax: Int)
        case open(byteCountMax: Int)
        /// The stream takes no further messages, or there is none.
        case draining
    }

    init(
        to endpoint: String, mode: Mode, transport: ArrowFlightTransport,
        streamLifetime: TimeAmount = MessageWire.streamLifetime
    ) {
        self.endpoint = endpoint
        self.mode = mode
        sender = transport.localEndpoint
        client = { [weak transport, stopped = transport.stopped] () throws(RaftError) in
            guard let transport else { throw stopped }
            return try transport.client(endpoint)
        }
        self.streamLifetime = streamLifetime
        metrics = transport.metrics
        eventLoop = transport.eventLoopGroup.next()
    }

    // MARK: Calls from tasks

    var isEmpty: Bool { shared.withLockedValue { $0.queue.isEmpty } }
    var hasMessagesInFlight: Bool { shared.withLockedValue { $0.queue.inFlightCount > 0 } }

    /// Returns when the peer has accepted the message.
    func send(_ message: ByteBuffer) async throws(RaftError) {
        if isStreaming.load(ordering: .relaxed) {
            return try await append(message, waitingUntil: .accepted)
        }
        if let failure = await call(message, with: try client()).failure {
            throw RaftError(failure, peer: endpoint)
        }
        metrics.peer(endpoint).sent(
            messageCount: 1, entryCount: 0, byteCount: message.readableBytes)
    }

    /// Checks that the peer is reachable, and begins to open a stream if the peer offers one.
    func connect() async throws(RaftError) {
        let client = try client()
        let response = FlightResponseMetadata()
        var options = FlightCallOptions(responseMetadata: response)
        options.metadata.add(MessageWire.senderHeader, bytes: Array(sender.utf8))
        do throws(FlightError) {
            _ = try await client.listActions(options: options)
        } catch {
            throw RaftError(error, peer: endpoint)
        }
        followOffer(in: response, of: client)
    }

    /// Returns at once, unless the queue is full.
    func enqueue(_ message: ByteBuffer) async throws(RaftError) {
        let wasScheduled: Bool? = shared.withLockedValue { shared in
            guard shared.failure == nil, shared.queue.unsentCost < Self.unsentCostMax else {
                return nil
            }
            shared.queue.append(message, waiter: nil, until: .sent)
            return exchange(&shared.isTransmissionScheduled, with: true)
        }
        guard let wasScheduled else { return try await append(message, waitingUntil: .sent) }
        if !wasScheduled { scheduleTransmission() }
    }

    /// Returns when the peer has accepted all queued messages.
    func flush() async throws(RaftError) {
        shared.withLockedValue { $0.flushCount += 1 }
        defer { shared.withLockedValue { $0.flushCount -= 1 } }
        try await append(nil, waitingUntil: .accepted)
    }

    /// Fails all queued and later messages.
    func close(_ failure: RaftError) {
        let waiters = shared.withLockedValue { shared in
            shared.failure = shared.failure ?? failure
            return shared.queue.removeAll()
        }
        for waiter in waiters { waiter.resume(returning: failure) }
        eventLoop.execute { self.retireStream() }
    }

    private func append(
        _ message: ByteBuffer?, waitingUntil event: SendQueue<Waiter>.Event
    ) async throws(RaftError) {
        let ticket = Ticket()
        let failure = await withTaskCancellationHandler {
            await withUnsafeContinuation { (waiter: Waiter) in
                var wasScheduled = true
                let failure: RaftError? = shared.withLockedValue { shared in
                    if let failure = shared.failure { return failure }
                    if Task.isCancelled { return cancellation }
                    ticket.number = shared.queue.append(message, waiter: waiter, until: event)
                    wasScheduled = exchange(&shared.isTransmissionScheduled, with: true)
                    return nil
                }
                if let failure { waiter.resume(returning: failure) }
                if !wasScheduled { scheduleTransmission() }
            }
        } onCancel: {
            let waiter = shared.withLockedValue { shared in
                ticket.number.flatMap { shared.queue.cancel($0) }
            }
            waiter?.resume(returning: cancellation)
        }
        if let failure { throw failure }
    }

    private var cancellation: RaftError {
        RaftError(FlightError(.cancelled, "the task was cancelled"), peer: endpoint)
    }

    private func scheduleTransmission() {
        eventLoop.execute { self.transmit() }
    }

    // MARK: Transmission

    private func transmit() {
        eventLoop.assertInEventLoop()
        var waiters: [Waiter] = []
        var batch: [ByteBuffer] = []
        var requestsFlush = false
        let single: ByteBuffer? = shared.withLockedValue { shared in
            shared.isTransmissionScheduled = false
            guard !isActionInFlight else { return nil }
            if case .open(let limit) = streamPhase {
                while shared.queue.inFlightCost < Self.inFlightCostMax,
                    let message = shared.queue.send(byteCountMax: limit, resuming: &waiters)
                {
                    batch.append(message)
                }
                requestsFlush =
                    mode == .pipeline && shared.queue.inFlightCount > 0
                    && (shared.flushCount > 0 || shared.queue.unsentCost > 0)
            }
            guard shared.queue.inFlightCount == 0 else { return nil }
            return shared.queue.send(byteCountMax: .max, resuming: &waiters)
        }
        for message in batch { stream?.send(appMetadata: message) }
        if requestsFlush { stream?.send(MessageWire.flushRequest) }
        if let single { startAction(single) }
        for waiter in waiters { waiter.resume(returning: nil) }
    }

    /// Returns false if fewer messages are in flight.
    @discardableResult
    private func accept(_ count: Int) -> Bool {
        var waiters: [Waiter] = []
        let byteCount: Int? = shared.withLockedValue { shared in
            guard count <= shared.queue.inFlightCount else { return nil }
            waiters.reserveCapacity(count)
            return shared.queue.complete(count, resuming: &waiters)
        }
        guard let byteCount else { return false }
        peerMetrics.sent(messageCount: count, entryCount: 0, byteCount: byteCount)
        for waiter in waiters { waiter.resume(returning: nil) }
        return true
    }

    /// Fails the messages in flight. If the peer is unavailable, the others would only wait for the same failure in turn.
    private func fail(_ error: FlightError) {
        guard hasMessagesInFlight else { return }
        let failure = RaftError(error, peer: endpoint)
        if mode == .pipeline { return close(failure) }
        let waiters = shared.withLockedValue { shared in
            if error.code == .unavailable { return shared.queue.removeAll() }
            var waiters: [Waiter] = []
            shared.queue.complete(shared.queue.inFlightCount, resuming: &waiters)
            return waiters
        }
        for waiter in waiters { waiter.resume(returning: failure) }
    }

    // MARK: Actions

    private func call(
        _ message: ByteBuffer, with client: FlightClient
    ) async -> (failure: FlightError?, inbox: MessageWire.InboxState?) {
        let response = FlightResponseMetadata()
        var failure: FlightError?
        do throws(FlightError) {
            _ = try await client.doAction(
                MessageWire.action(message, from: sender),
                options: FlightCallOptions(responseMetadata: response))
        } catch {
            failure = error
        }
        return (failure, followOffer(in: response, of: client))
    }

    @discardableResult
    private func followOffer(
        in response: FlightResponseMetadata, of client: FlightClient
    ) -> MessageWire.InboxState? {
        let inbox = response.headers.first(MessageWire.inboxHeader).flatMap(
            MessageWire.InboxState.init)
        eventLoop.execute { [self] in
            guard stream == nil else { return }
            if inbox == .ready, eventLoop.now >= nextStreamAt,
                shared.withLockedValue({ $0.failure == nil })
            {
                openStream(with: client)
            } else {
                isStreaming.store(false, ordering: .relaxed)
            }
        }
        return inbox
    }

    /// Sends the first message of the queue.
    private func startAction(_ message: ByteBuffer) {
        let client: FlightClient
        do { client = try self.client() } catch { return close(error) }
        isActionInFlight = true
        Task {
            let (failure, inbox) = await call(message, with: client)
            // A message above the size limit has the same code, but never reaches the inbox.
            let isRepeated =
                mode == .pipeline && failure?.code == .resourceExhausted && inbox != nil
            if isRepeated { try? await Task.sleep(for: Self.fullInboxPause) }
            eventLoop.execute { [self] in
                isActionInFlight = false
                if isRepeated {
                    shared.withLockedValue { $0.queue.rewind() }
                } else if let failure {
                    fail(failure)
                } else {
                    accept(1)
                }
                transmit()
            }
        }
    }

    // MARK: The stream

    private func openStream(with client: FlightClient) {
        streamPhase = .opening(byteCountMax: client.configuration.sentMessageByteCountMax)
        let options = FlightCallOptions(
            metadata: MessageWire.streamHeaders(sender: sender, isPipeline: mode == .pipeline))
        // The stream can fail before `openStream` returns.
        client.openStream(.doExchange, options: options, on: eventLoop) { [self] opened in
            stream = opened
            streamExpiry = eventLoop.scheduleTask(in: streamLifetime) { self.retireStream() }
            return self
        }
    }

    private func retireStream() {
        switch exchange(&streamPhase, with: .draining) {
        case .opening: stream?.cancel()
        case .open: stream?.endInput()
        case .draining: break
        }
    }

    func flightStream(_ stream: FlightStream, received messages: inout [FlightData]) {
        for response in messages {
            guard let number = MessageWire.number(in: response) else { return stream.cancel() }
            if case .opening(let ownLimit) = streamPhase {
                streamPhase = .open(
                    byteCountMax: min(ownLimit, number) - MessageWire.framingByteCountMax)
                isStreaming.store(true, ordering: .relaxed)
            } else if isActionInFlight || !accept(number) {
                return stream.cancel()
            }
        }
        transmit()
    }

    func flightStreamInputEnded(_ stream: FlightStream) {}

    func flightStream(_ stream: FlightStream, closed error: FlightError?) {
        self.stream = nil
        streamPhase = .draining
        streamExpiry.take()?.cancel()
        if error != nil { nextStreamAt = eventLoop.now + Self.failedStreamPause }
        guard !isActionInFlight else { return }
        // The status OK follows the acknowledgment of every accepted message.
        if let error { fail(error) } else { shared.withLockedValue { $0.queue.rewind() } }
        transmit()
    }
}

extension RaftError {
    /// The failure of a call to a peer.
    init(_ error: FlightError, peer endpoint: String) {
        self.init(.transport, "peer \(endpoint): \(error.message)", cause: error)
    }
}
