import NIOCore

/// Comes between the socket and HTTP/2 in the pipeline, and combines what all streams of the connection send
/// in one turn of the event loop into one write, or a few if the turn is long.
final class FlightConnectionHandler: ChannelDuplexHandler {
    typealias InboundIn = ByteBuffer
    typealias InboundOut = ByteBuffer
    typealias OutboundIn = IOData
    typealias OutboundOut = IOData

    private(set) var peerName: String
    /// Why the connection ends, if that is known: what its streams report.
    var failure: FlightError?
    /// On a server that has an authenticator: authenticates the connection's calls.
    var authentication: ConnectionAuthentication?
    /// On a server: set if the connection was accepted beyond the limit.
    var reserved: ReservedConnection?
    /// On a server that speaks HTTP/2: the connection as services see it.
    var serverConnection: FlightServerConnection?
    /// The connection's streams, if it speaks HTTP/2.
    var http2: HTTP2Connection?
    private var context: ChannelHandlerContext?
    private var queued: [FlightStream] = []
    private let isPeerNamed: Bool
    /// The loop of a connection that has no channel.
    private let eventLoop: (any EventLoop)?
    private var isReading = false
    private(set) var isWriting = false
    private var isWriteScheduled = false
    private var isFlushWaiting = false

    /// - Parameters:
    ///   - peerName: The peer as the user knows it; without it, its address.
    ///   - eventLoop: Where the streams are, if no pipeline has the handler (``CarriedConnection``).
    init(peerName: String? = nil, on eventLoop: (any EventLoop)? = nil) {
        self.eventLoop = eventLoop
        self.peerName = peerName ?? "unknown peer"
        self.isPeerNamed = peerName != nil
    }

    func handlerAdded(context: ChannelHandlerContext) {
        self.context = context
        if !isPeerNamed, let remoteAddress = context.remoteAddress { peerName = "\(remoteAddress)" }
    }

    func handlerRemoved(context: ChannelHandlerContext) {
        self.context = nil
        serverConnection = nil
        queued.removeAll()
    }

    /// Whether this connection is beyond the server's limit, and only some calls are allowed on it.
    var isOverLimit: Bool {
        guard let reserved else { return false }
        if reserved.isOverLimit { return true }
        self.reserved = nil
        return false
    }

    /// Lets the calls that are open go on to their end, and then closes the connection.
    func closeGracefully() {
        guard let context else { return }
        let pipeline = context.pipeline
        context.eventLoop.execute {
            pipeline.fireUserInboundEventTriggered(ChannelShouldQuiesceEvent())
        }
    }

    /// Has the stream's messages written at the end of this turn of the loop.
    func enqueue(_ stream: FlightStream) {
        queued.append(stream)
        scheduleWriting()
    }

    private func scheduleWriting() {
        guard !isReading, !isWriting, !isWriteScheduled,
            let eventLoop = context?.eventLoop ?? eventLoop
        else { return }
        isWriteScheduled = true
        eventLoop.assumeIsolated().execute {
            self.isWriteScheduled = false
            self.writeQueued()
        }
    }

    /// Writes what streams have to send, and doesn't wait for the end of the read.
    func writeDuringRead() {
        if !isWriting { writeQueued() }
    }

    private func writeQueued() {
        isWriting = true
        // Writing may make streams writable again, whose delegates then send more. That is written in the
        // next turn, so that no stream monopolizes the loop.
        var streams: [FlightStream] = []
        swap(&streams, &queued)
        for stream in streams { stream.writeQueued() }
        streams.removeAll(keepingCapacity: true)
        if queued.isEmpty { swap(&streams, &queued) }
        http2?.flushIfNeeded()
        isWriting = false
        if isFlushWaiting {
            isFlushWaiting = false
            context?.flush()
        }
        if !queued.isEmpty { scheduleWriting() }
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        isReading = true
        context.fireChannelRead(data)
    }

    func channelReadComplete(context: ChannelHandlerContext) {
        isReading = true
        context.fireChannelReadComplete()
        isReading = false
        // If a flush fails, NIO delivers the remaining input from within it: this may be in the middle of
        // writing.
        if !isWriting { writeQueued() }
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if event is ChannelShouldQuiesceEvent { serverConnection?.shutdownBegan() }
        context.fireUserInboundEventTriggered(event)
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        note(CertificateRefusal.examine(error, context))
        context.fireErrorCaught(error)
    }

    /// Records why the connection ends; only the first error counts.
    func note(_ error: any Error) {
        guard failure == nil else { return }
        let reason = TLSFailure(error)?.description ?? "\(error)"
        failure = FlightError(
            .unavailable, "the connection to \(peerName) failed: \(reason)", cause: error)
    }

    /// Flushes first, so that what was written before, such as GOAWAY with its reason, is still sent.
    func close(context: ChannelHandlerContext, mode: CloseMode, promise: EventLoopPromise<Void>?) {
        if isFlushWaiting {
            isFlushWaiting = false
            context.flush()
        }
        context.close(mode: mode, promise: promise)
    }

    func flush(context: ChannelHandlerContext) {
        if isReading || isWriting {
            isFlushWaiting = true
        } else {
            context.flush()
        }
    }
}
