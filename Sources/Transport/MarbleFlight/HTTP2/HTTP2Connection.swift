import DequeModule
import NIOCore
import NIOHPACK
import NIOHTTP2

/// One HTTP/2 connection (RFC 9113): its frames, its windows, and its streams.
///
/// Comes after the ``FlightConnectionHandler`` in the pipeline. Streams are called directly and have no
/// channels of their own: for a call of one small message each way, a channel and its events would be most of
/// the work. The handlers after this one see the frames of the connection itself, and may write GOAWAY and
/// PING.
final class HTTP2Connection: ChannelDuplexHandler {
    typealias InboundIn = ByteBuffer
    typealias InboundOut = HTTP2Frame
    typealias OutboundIn = HTTP2Frame
    typealias OutboundOut = IOData

    enum Role { case client, server }

    let role: Role
    let eventLoop: any EventLoop
    let configuration: HTTP2Configuration
    let handler: FlightConnectionHandler
    /// Serves the streams that the peer opens.
    let opener: (any HTTP2StreamOpener)?
    private let counter: (any NIOHTTP2StreamDelegate)?
    private(set) var context: ChannelHandlerContext?
    private var hasBegun = false
    /// Stored, because the context makes a system call each time that it is asked.
    private(set) var remoteAddress: SocketAddress?
    /// Nothing more is read after an error of the connection.
    private(set) var hasFailed = false

    // Streams.
    private var streams: [HTTP2StreamID: HTTP2Stream] = [:]
    /// The stream that ``find(_:)`` returned last.
    private var lastFound: HTTP2Stream?
    /// Streams of a client that have no identifier yet.
    private var unnumbered: [ObjectIdentifier: HTTP2Stream] = [:]
    /// Those of them that wait for the server to take another stream.
    private var unadmitted: Deque<HTTP2Stream> = []
    private var nextNumber: Int32 = 1
    /// On a server: the last stream that the client has opened.
    var lastPeerStreamID = HTTP2StreamID.rootStream
    var closed: ClosedStreams

    // Receiving: see `HTTP2Connection+Receiving.swift` and `HTTP2Connection+Data.swift`.
    var reader: HTTP2FrameReader
    var decoder: HTTP2FieldDecoder
    var window: InboundWindow
    /// The receive window of a new stream.
    var streamWindowByteCount: Int
    var limits: HTTP2PeerLimits
    var read: [HTTP2Stream] = []
    var isReading = false
    var isDecoding = false
    var turnBegan = NIODeadline.now()
    /// How much data was taken since then.
    var turnByteCount = 0
    /// How many frames were taken since the clock was last read.
    var untimedFrameCount = 0
    /// Whether the handlers after this one have received a frame in this read.
    var hasPassedFrame = false
    /// Whether all that came ahead of the next read has been handed on.
    var hasReadOnce = false
    /// For reading and writing directly: only of a connection without TLS, after its first read.
    var socket: PlainSocket?

    // Sending: see `HTTP2Connection+Sending.swift`.
    var output = HTTP2Output()
    var encoder = HTTP2FieldEncoder()
    var outboundWindow = OutboundWindow(InboundWindow.initialByteCount)
    var peer = HTTP2PeerSettings()
    /// Streams that have something to send, and wait for the connection's window or the socket.
    var waiting: Deque<HTTP2Stream> = []
    var isSendingWaiting = false
    var isWritable = true
    /// How many bytes were written since the channel became unwritable, all of them frames without data.
    var untakenByteCount = 0
    var isFlushWaiting = false
    /// The number of writes to the channel, and how many of them the socket is known to have accepted.
    var channelWriteCount = 0
    var acceptedWriteCount = 0
    /// The last stream of the peer that is served, as GOAWAY has told it.
    private(set) var lastServed = HTTP2StreamID.maxID

    // Keepalive: see `HTTP2Connection+Keepalive.swift`.
    var keepalive: HTTP2Keepalive
    var keepaliveTimer: Scheduled<Void>?

    // The link extension: see `HTTP2Connection+Link.swift`.
    /// `nil` unless both ends have announced the extension.
    var link: LinkSender?
    var linkWindows: LinkWindows

    private init(
        _ role: Role, on channel: any Channel, _ configuration: HTTP2Configuration,
        handler: FlightConnectionHandler, opener: (any HTTP2StreamOpener)?,
        counter: (any NIOHTTP2StreamDelegate)?
    ) {
        self.role = role
        eventLoop = channel.eventLoop
        self.configuration = configuration
        self.handler = handler
        self.opener = opener
        self.counter = counter
        closed = ClosedStreams(countMax: max(configuration.concurrentStreamsMax, 32))
        reader = HTTP2FrameReader(
            HTTP2FrameRules(
                frameByteCountMax: configuration.frameByteCountMax,
                headerBlockByteCountMax: configuration.headerListReadByteCountMax),
            expectsPreface: role == .server)
        decoder = HTTP2FieldDecoder(
            headerListByteCountMax: configuration.headerListReadByteCountMax)
        // Until the peer has acknowledged the settings, it may use the protocol's initial window.
        streamWindowByteCount = max(configuration.windowByteCount, InboundWindow.initialByteCount)
        limits = HTTP2PeerLimits(configuration)
        keepalive = configuration.keepalive
        linkWindows = LinkWindows(configuredByteCount: configuration.windowByteCount)
        window = InboundWindow(
            InboundWindow.initialByteCount, target: configuration.windowByteCount)
    }

    /// Adds the connection's handlers to a channel, in their order.
    ///
    /// - Parameters:
    ///   - opener: Serves the streams that the peer opens; a client has none.
    ///   - counter: Is told when each stream begins and ends.
    static func add(
        to channel: any Channel, _ role: Role, _ configuration: HTTP2Configuration,
        handler: FlightConnectionHandler, opener: (any HTTP2StreamOpener)? = nil,
        counter: (any NIOHTTP2StreamDelegate)? = nil
    ) throws -> HTTP2Connection {
        let connection = HTTP2Connection(
            role, on: channel, configuration, handler: handler, opener: opener, counter: counter)
        try channel.pipeline.syncOperations.addHandlers([handler, connection])
        return connection
    }

    // MARK: Begin and end

    func handlerAdded(context: ChannelHandlerContext) {
        self.context = context
        handler.http2 = self
        isWritable = context.channel.isWritable
        if context.channel.isActive { begin() }
    }

    func channelActive(context: ChannelHandlerContext) {
        begin()
        context.fireChannelActive()
    }

    private func begin() {
        guard !hasBegun else { return }
        hasBegun = true
        remoteAddress = context?.remoteAddress
        turnBegan = .now()
        keepAlive()
        if let channel = context?.channel { UnpacedSocket.apply(to: channel) }
        output.write { bytes in
            if role == .client { bytes.writeString(HTTP2Preface.text) }
            bytes.writeFrame(configuration.settings)
            if let increment = window.takeIncrement() {
                bytes.writeWindowUpdate(.rootStream, by: increment)
            }
        }
        flush()
    }

    func channelInactive(context: ChannelHandlerContext) {
        endAll()
        context.fireChannelInactive()
    }

    func handlerRemoved(context: ChannelHandlerContext) {
        endAll()
        socket = nil
        self.context = nil
        handler.http2 = nil
    }

    /// The connection has closed.
    func endAll() {
        hasFailed = true
        keepaliveTimer?.cancel()
        link?.end()
        let ended = Array(streams.values)
        streams.removeAll()
        lastFound = nil
        waiting.removeAll()
        for stream in ended { stream.ended(nil) }
        endUnnumbered()
        // Fails the promises of output that can't be sent any more.
        takeOutput()
    }

    /// Ends the connection with GOAWAY, because of what the peer did.
    func fail(_ error: HTTP2ConnectionError) {
        guard !hasFailed else { return }
        hasFailed = true
        writeGoAway(lastPeerStreamID, error.code, ByteBuffer(string: error.reason))
        flush()
        context?.fireErrorCaught(error)
    }

    /// Tells the peer which of its streams are served: never more than it was told before (RFC 9113, 6.8).
    func writeGoAway(
        _ lastStreamID: HTTP2StreamID, _ code: HTTP2ErrorCode, _ debugData: ByteBuffer?,
        _ promise: EventLoopPromise<Void>? = nil
    ) {
        lastServed = min(lastServed, lastStreamID)
        output.write(WriteCompletion(promise)) {
            $0.writeGoAway(lastStreamID: lastServed, code, debugData)
        }
    }

    // MARK: Streams

    /// Begins a stream of a client. Nothing is sent before its user writes.
    func open() -> HTTP2Stream {
        let stream = makeStream(nil)
        unnumbered[ObjectIdentifier(stream)] = stream
        return stream
    }

    func makeStream(_ id: HTTP2StreamID?) -> HTTP2Stream {
        HTTP2Stream(
            self, id: id,
            window: InboundWindow(streamWindowByteCount, target: configuration.windowByteCount),
            outboundWindow: OutboundWindow(peer.streamWindowByteCount), isServer: role == .server)
    }

    func insert(_ stream: HTTP2Stream, _ id: HTTP2StreamID) {
        streams[id] = stream
        if let counter, let context { counter.streamCreated(id, channel: context.channel) }
    }

    func find(_ id: HTTP2StreamID) -> HTTP2Stream? {
        if let lastFound, lastFound.id == id { return lastFound }
        lastFound = streams[id]
        return lastFound
    }

    var streamCount: Int { streams.count }
    var allStreams: [HTTP2Stream] { Array(streams.values) }

    /// Whether frames of the stream may be sent. A client's new stream gets its identifier here, if the
    /// server allows another stream.
    func admits(_ stream: HTTP2Stream) -> Bool {
        if stream.id != nil { return true }
        guard streams.count < peer.concurrentStreamsMax else { return false }
        let id = HTTP2StreamID(nextNumber)
        nextNumber += 2
        unnumbered[ObjectIdentifier(stream)] = nil
        stream.id = id
        // The peer's settings may have come since the stream was made.
        stream.outboundWindow = OutboundWindow(peer.streamWindowByteCount)
        insert(stream, id)
        return true
    }

    /// Queues a stream that has something to send, unless it waits for its own window.
    func wait(_ stream: HTTP2Stream) {
        guard !stream.isWaiting else { return }
        if stream.id == nil {
            stream.isWaiting = true
            unadmitted.append(stream)
        } else if stream.outboundWindow.byteCount > 0 {
            stream.isWaiting = true
            waiting.append(stream)
        }
    }

    /// Begins streams that have waited, as many as the server's limit allows now.
    func admitWaiting() {
        var hasSent = false
        while let stream = unadmitted.first, admits(stream) {
            hasSent = true
            unadmitted.removeFirst()
            stream.isWaiting = false
            // Its headers are sent at once: identifiers must be used in ascending order.
            if case .more = stream.sendWaiting() { wait(stream) }
        }
        guard hasSent else { return }
        // Their users flushed while they waited, and nothing else may follow.
        sendWaiting()
        flush()
    }

    /// Whether the stream with this identifier hasn't begun yet.
    func isIdle(_ id: HTTP2StreamID) -> Bool {
        guard id.isClientInitiated else { return true }
        switch role {
        case .server: return id > lastPeerStreamID
        case .client: return id >= HTTP2StreamID(nextNumber)
        }
    }

    /// Ends a stream from this side.
    func reset(_ stream: HTTP2Stream, _ code: HTTP2ErrorCode) {
        guard let id = stream.id else {
            unnumbered[ObjectIdentifier(stream)] = nil
            if stream.isWaiting { unadmitted.removeAll { $0 === stream } }
            return stream.ended(code)
        }
        if !stream.state.isClosed {
            output.write { $0.writeReset(id, code) }
            flush()
        }
        remove(stream, reason: code, isReset: true)
    }

    /// - Parameter isReset: Whether frames of the stream may still arrive.
    func remove(_ stream: HTTP2Stream, reason: HTTP2ErrorCode?, isReset: Bool) {
        guard let id = stream.id, streams.removeValue(forKey: id) != nil else { return }
        lastFound = nil
        if stream.isWaiting { waiting.removeAll { $0 === stream } }
        closed.insert(id, isReset: isReset)
        if let counter, let context { counter.streamClosed(id, channel: context.channel) }
        stream.ended(reason)
        if !unadmitted.isEmpty { admitWaiting() }
    }

    /// Ends the streams of which nothing has gone out.
    func endUnnumbered() {
        let ended = Array(unnumbered.values)
        unnumbered.removeAll()
        unadmitted.removeAll()
        for stream in ended { stream.ended(stream.unsent.isEmpty ? nil : .refusedStream) }
    }
}

/// Serves the streams that a peer opens; called on the connection's event loop.
protocol HTTP2StreamOpener {
    /// Must attach the stream's user before it returns.
    func streamOpened(_ stream: HTTP2Stream, _ headers: HPACKHeaders, endStream: Bool)
}
