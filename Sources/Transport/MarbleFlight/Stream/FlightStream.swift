public import NIOCore
import NIOHPACK
import Synchronization
import Tracing

/// One side of a call, bound to an event loop. This is the low-level API beneath the `async` API,
/// intended for hot paths.
///
/// Unless a member is documented otherwise, use it only on ``eventLoop``. Sending only appends to a
/// buffer; everything sent during one event loop tick is flushed in a single write.
///
/// The stream of a ``FlightReader`` or ``FlightWriter`` is safe to use from any thread. Calls made
/// off the event loop take effect on its next tick, and properties may be slightly stale.
public final class FlightStream: @unchecked Sendable {
    // Sendable because references may be passed between threads. The mutable state is only used on the event
    // loop, which debug builds assert; what tasks may read too (`isShared`) is atomic, under `lock`, or set
    // before they can.

    /// The event loop that the stream is bound to. Safe to read from any thread.
    public let eventLoop: any EventLoop
    /// The Flight method of the call. Safe to read from any thread.
    public let method: FlightMethod
    /// The peer's address, if the stream has reached a connection.
    public internal(set) var remoteAddress: SocketAddress? {
        get { guarded { shown.remoteAddress } }
        set { guarded { shown.remoteAddress = newValue } }
    }
    /// The deadline at which the call fails with `DEADLINE_EXCEEDED`.
    public internal(set) var deadline: NIODeadline?
    /// The caller's identity, on a server that has an authenticator.
    public internal(set) var identity: FlightIdentity?
    /// The peer's headers: the request headers on a server, or the response headers on a client
    /// once they have arrived (``FlightStreamDelegate/flightStreamHeadersReceived(_:)``).
    public internal(set) var metadata: FlightMetadata {
        get { guarded { shown.metadata } }
        set { guarded { shown.metadata = newValue } }
    }
    /// On a client, the response trailers. They are complete when
    /// ``FlightStreamDelegate/flightStream(_:closed:)`` is called.
    public internal(set) var trailingMetadata: FlightMetadata {
        get { guarded { shown.trailingMetadata } }
        set { guarded { shown.trailingMetadata = newValue } }
    }
    /// On a server: headers to send ahead of the first message.
    public var responseMetadata: FlightMetadata {
        get { guarded { shown.responseMetadata } }
        set { guarded { shown.responseMetadata = newValue } }
    }
    /// On a server: trailers to send with the status.
    public var responseTrailers: FlightMetadata {
        get { guarded { shown.responseTrailers } }
        set { guarded { shown.responseTrailers = newValue } }
    }

    /// Whether the stream is ready for more messages. It becomes false when buffered outbound data
    /// exceeds the configured high watermark. Sending is still possible then, but memory use grows.
    public internal(set) var isWritable: Bool {
        get { writable.load(ordering: .relaxed) }
        set { writable.store(newValue, ordering: .relaxed) }
    }
    /// The number of queued bytes that haven't been written to the socket yet.
    public var pendingByteCount: Int {
        guard isShared, !eventLoop.inEventLoop else {
            return outgoing.byteCount + unwrittenByteCount
        }
        return shownPendingByteCount.load(ordering: .relaxed)
    }
    /// Whether the stream has ended; nothing more can be sent.
    public var isClosed: Bool { closed.load(ordering: .acquiring) }

    /// What this end has measured about the connection's link; `nil` if the connection has not
    /// negotiated ``FlightLinkOptions``, or before the first measurement.
    package var linkEstimate: FlightLinkEstimate? { linkReporter?.estimate }
    var linkReporter: LinkReporter? {
        get { guarded { shown.linkReporter } }
        set { guarded { shown.linkReporter = newValue } }
    }

    /// Whether tasks may use the stream too, through a reader or writer. Set before they can.
    var isShared = false
    private var shown = Shown()
    private let lock = Mutex(())
    private let writable = Atomic(true)
    private let closed = Atomic(false)
    private let shownPendingByteCount = Atomic(0)

    enum Role: Sendable { case client, server }
    enum Phase { case opening, open, closed }
    enum Ending { case none, requested, written }

    let role: Role
    /// On a server: the method, if it isn't Flight's. ``method`` is a handshake then.
    let builtIn: BuiltInMethod?
    let limits: FlightStreamLimits
    /// The peer, for messages.
    var peerName = "unknown peer"
    var delegate: (any FlightStreamDelegate)?
    var phase = Phase.opening {
        didSet { if phase == .closed { closed.store(true, ordering: .releasing) } }
    }
    var transport: (any StreamTransport)?
    var connection: FlightConnectionHandler?
    /// On a client: the connection of the pool at which the call is counted.
    var poolConnection: FlightClientConnection?
    /// On a client: the channel that carries the stream.
    var channel: FlightClientChannel?
    /// On a server: the acceptor that started the call, and is told of its end.
    var acceptor: ServerCallAcceptor?
    /// On a client: whether the call waits for a server that can't be reached.
    var waitsForReady = false
    /// On a client: how often the stream was put on a connection.
    var openingCount = 0

    // Outgoing.
    let outboundKind: FlightMessageKind
    var outgoing = OutgoingMessages()
    var unwrittenByteCount = 0
    var headersToSend: HPACKHeaders?
    var ending = Ending.none
    var finalStatus: FlightError?
    var isQueuedForWriting = false
    var isChannelWritable = true

    // Incoming.
    let inboundKind: FlightMessageKind
    var assembler: MessageAssembler
    var received: [FlightData] = []
    var isReadingPaused = false
    var isDelivering = false
    var isDeliveryScheduled = false
    var inputEnded = false
    var isInputEndDelivered = false
    var hasReceivedHeaders = false
    /// Why the stream ends, once that is known; the first reason counts.
    var closeReason: FlightError?
    var isClosing = false
    /// On a client: the status from the trailers. Outer `nil`: none came.
    var receivedStatus: FlightError??
    var deadlineTask: Scheduled<Void>?
    var meter: FlightCallMeter
    /// The call's span, where the program traces.
    var span: (any Span)?
    /// The call's middleware, in order: on a client, and on a server.
    var clientMiddleware: [any FlightClientMiddleware] = []
    var serverMiddleware: [any FlightServerMiddleware] = []
    /// The peer sends exactly one message.
    let hasSingleInput: Bool
    var inputMessageCount = 0
    var progressTask: Scheduled<Void>?

    // Memory, on a server with an account: see `FlightStream+Memory.swift`.
    var context: FlightCallContext?
    /// Nil until the call needs it.
    var inbound: InboundMemory?
    /// The reservations for the call's own state, for what its transport holds, and for the body of an HTTP request.
    var overhead: MemoryReservation?
    var unread: MemoryReservation?
    var prepaid: MemoryReservation?
    var isInputDiscarded: Bool = false
    /// The client for whom a peer makes the call. Set it before the first message.
    package var forwardedOwner: MemoryOwner?

    init(
        method: FlightMethod, builtIn: BuiltInMethod? = nil, role: Role, eventLoop: any EventLoop,
        limits: FlightStreamLimits, hasSingleInput: Bool = false
    ) {
        self.method = method
        self.builtIn = builtIn
        self.role = role
        self.eventLoop = eventLoop
        self.limits = limits
        self.hasSingleInput = hasSingleInput
        self.outboundKind = role == .client ? method.requestKind : method.responseKind
        self.inboundKind = role == .client ? method.responseKind : method.requestKind
        self.meter = FlightCallMeter(
            builtIn.map { limits.metrics.of($0) } ?? limits.metrics.of(method))
        self.assembler = MessageAssembler(
            messageByteCountMax: limits.messageByteCountMax, budget: limits.budget)
        if limits.memory != nil { assembler.grant(InboundMemory.freeByteCount) }
    }

    private struct Shown {
        var remoteAddress: SocketAddress?
        var linkReporter: LinkReporter?
        var metadata = FlightMetadata()
        var trailingMetadata = FlightMetadata()
        var responseMetadata = FlightMetadata()
        var responseTrailers = FlightMetadata()
    }

    /// Reads or changes the properties that tasks may use too. Only a shared stream needs the lock for it.
    private func guarded<Value>(_ body: () -> Value) -> Value {
        guard isShared else { return body() }
        return lock.withLock { _ in body() }
    }

    /// Publishes ``pendingByteCount`` for tasks outside the event loop.
    func showPendingByteCount() {
        guard isShared else { return }
        shownPendingByteCount.store(pendingByteCount, ordering: .relaxed)
    }

    /// Whether the caller is outside the event loop, which is only allowed for a shared stream.
    var isOutsideEventLoop: Bool {
        guard isShared else {
            eventLoop.assertInEventLoop()
            return false
        }
        return !eventLoop.inEventLoop
    }
}

/// The limits of one stream, and what it reports to.
struct FlightStreamLimits: Sendable {
    var messageByteCountMax: Int
    var sentMessageByteCountMax = Int(Int32.max)
    var writeHighWatermark: Int
    var writeLowWatermark: Int
    var budget: BufferBudget
    var metrics: FlightMetrics
    var tracing: FlightTracing?
    /// How long a message may take once it has begun, and a single request; `nil`: as long as it takes.
    var messageTimeout: TimeAmount?
    /// Nil unless the stream belongs to a node's server.
    var memory: ServerMemory?
}
