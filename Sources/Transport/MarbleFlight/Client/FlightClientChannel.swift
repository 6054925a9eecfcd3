import NIOCore
import NIOHTTP2

/// One connection of a client and the streams on it. Bound to the channel's event loop.
final class FlightClientChannel: @unchecked Sendable {
    /// Stream identifiers end at 2³¹ - 1, and a client may only use the odd ones.
    private static let streamCountMax = 1 << 29

    let channel: any Channel
    /// The number of the attempt to connect that made it, counted by its ``FlightClientConnection``.
    let attemptNumber: Int
    var http2: HTTP2Connection?
    private let connection: FlightConnectionHandler
    private weak var owner: FlightClientConnection?
    private let keepaliveInterval: Duration?
    private var idleTimer: ConnectionIdleTimer?
    private var streamCount = 0
    private var openCount = 0
    private var isDraining = false
    /// Whether it is closed, or about to be.
    private var isEnding = false
    /// Whether the server refuses all calls on this connection; `connection.failure` says why.
    private var isRefused = false
    /// Whether the server's first SETTINGS frame has arrived.
    private(set) var isEstablished = false
    /// Whether the pool has counted it as an open connection.
    var wasReady = false

    init(
        channel: any Channel, connection: FlightConnectionHandler, owner: FlightClientConnection,
        attemptNumber: Int, keepaliveInterval: Duration?, idleMax: TimeAmount?
    ) {
        self.channel = channel
        self.connection = connection
        self.owner = owner
        self.attemptNumber = attemptNumber
        self.keepaliveInterval = keepaliveInterval
        if let idleMax {
            idleTimer = ConnectionIdleTimer(on: channel.eventLoop, limit: idleMax) { [weak self] in
                self?.drain()
            }
        }
    }

    func open(_ stream: FlightStream) {
        guard let http2, stream.phase == .opening else { return }
        // Counted from here on, not from the stream's first frame: a connection that drains must wait for it.
        openCount += 1
        idleTimer?.pause()
        streamCount += 1
        stream.openingCount += 1
        let transport = http2.open()
        stream.channel = self
        transport.attach(stream)
        stream.attach(transport, connection: connection)
        if streamCount >= Self.streamCountMax { drain() }
    }

    func streamEnded(_ stream: FlightStream) {
        guard isDraining || stream.phase == .opening else { return discount(stream) }
        // The connection may close, so this waits for the loop's next turn: HTTP/2 may be in the middle of a
        // write.
        channel.eventLoop.assumeIsolated().execute { self.discount(stream) }
    }

    private func discount(_ stream: FlightStream) {
        openCount -= 1
        if stream.phase == .opening {
            // Nothing of it was written here: another connection takes it.
            drain()
            if isRefused, let failure = connection.failure {
                stream.openingFailed(failure)
            } else {
                owner?.reopen(stream)
            }
        }
        guard openCount == 0 else { return }
        if isDraining { end() } else { idleTimer?.restart() }
    }

    /// Takes no more calls and ends when the last one is over.
    func drain() {
        guard !isDraining else { return }
        isDraining = true
        owner?.channelDrains(self)
        if openCount == 0 { end() }
    }

    /// Closes the connection, with a GOAWAY first that says that this is intended (RFC 9113, 6.8). Calls that
    /// are open end; data that the socket doesn't accept at once is lost.
    func end() {
        guard !isEnding else { return }
        isEnding = true
        // The last stream of the server that was processed: 0, as a server opens none.
        let goAway = HTTP2Frame(
            streamID: .rootStream,
            payload: .goAway(lastStreamID: .rootStream, errorCode: .noError, opaqueData: nil))
        channel.pipeline.syncOperations.writeAndFlush(NIOAny(goAway), promise: nil)
        channel.close(promise: nil)
    }

    /// The server has sent GOAWAY because the connection isn't secure enough for it (RFC 9113, 9.2).
    /// MarbleFlight's own server answers the calls with an error instead; others, such as nghttpx, send this
    /// because of the version or cipher of TLS.
    func refused(_ reason: ByteBuffer?) {
        var words = reason.map { String(buffer: $0) } ?? ""
        if words.isEmpty { words = "it requires TLS, or a newer TLS version or stronger cipher" }
        connection.failure = FlightError(
            .unavailable, "\(connection.peerName) refuses this connection: \(words)")
        connection.failure?.reach = .nowhere
        isRefused = true
    }

    func closed() {
        isDraining = true
        isEnding = true
        http2 = nil
        idleTimer?.cancel()
        owner?.channelClosed(self, connection.failure)
    }

    /// The HTTP/2 connection has failed.
    func failed(_ error: any Error) {
        // Closing may take a while with TLS: calls that are made meanwhile get another connection.
        if wasReady { drain() }
        guard connection.failure == nil else { return }
        connection.failure = FlightError(
            .unavailable, "the connection to \(connection.peerName) failed: \(error)", cause: error)
    }

    func settingsReceived() {
        guard !isEstablished else { return }
        isEstablished = true
        owner?.channelEstablished(self)
        if openCount == 0, !isEnding { idleTimer?.restart() }
    }

    func pingedTooOften() {
        if let keepaliveInterval { owner?.pingedTooOften(every: keepaliveInterval) }
    }
}

/// Sees the frames of the connection itself.
final class FlightClientChannelHandler: ChannelInboundHandler {
    typealias InboundIn = HTTP2Frame
    typealias OutboundOut = HTTP2Frame

    let state: FlightClientChannel

    init(state: FlightClientChannel) {
        self.state = state
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        switch unwrapInboundIn(data).payload {
        case .settings(.settings): state.settingsReceived()
        case .goAway(_, .inadequateSecurity, let reason):
            state.refused(reason)
            state.drain()
        case .goAway(_, .enhanceYourCalm, let reason):
            if reason.map({ String(buffer: $0) }) == HTTP2ConnectionError.tooManyPings {
                state.pingedTooOften()
            }
            state.drain()
        case .goAway: state.drain()
        default: break
        }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        state.failed(error)
        context.fireErrorCaught(error)
    }

    func channelInactive(context: ChannelHandlerContext) {
        state.closed()
        context.fireChannelInactive()
    }
}
