import Logging
import NIOConcurrencyHelpers
package import NIOCore

/// Hands the connections that begin with a preface to another protocol.
package struct ConnectionDiversion: Sendable {
    let preface: [UInt8]
    let accept: @Sendable (any Channel) throws -> Void

    /// - Parameter accept: Adds the protocol's handlers, which then receive the connection's bytes from the first one. They
    ///   must close a connection that stays idle; the server only counts it, and closes it when it stops.
    package init(preface: [UInt8], accept: @escaping @Sendable (any Channel) throws -> Void) {
        self.preface = preface
        self.accept = accept
    }
}

/// Detects a connection's protocol by its first bytes, and adds the handlers for it.
///
/// If the server has TLS, the first byte of a TLS handshake adds TLS, and the decrypted bytes are examined
/// here again. The 24 bytes of the HTTP/2 preface add the gRPC pipeline, the name of an HTTP method that of
/// HTTP/1.1. If either arrives without TLS and the server requires it, the client is told so, and so is a TLS
/// client of a server without TLS. Anything else closes the connection, which is only counted, and logged at
/// level debug.
final class ProtocolDetector: ChannelInboundHandler, RemovableChannelHandler {
    typealias InboundIn = ByteBuffer
    typealias InboundOut = ByteBuffer
    typealias OutboundOut = ByteBuffer

    enum Found {
        case http1, http2
        /// HTTP/2 without TLS, on a server that requires TLS.
        case refusedHTTP2
    }

    /// The methods of RFC 9110 and PATCH: a connection that begins otherwise isn't one of HTTP/1.1.
    private static let methods = [
        "GET ", "HEAD ", "POST ", "PUT ", "DELETE ", "CONNECT ", "OPTIONS ", "TRACE ", "PATCH ",
    ].map { Array($0.utf8) }
    private static let preface = Array(HTTP2Preface.text.utf8)

    /// Another protocol that the connection may speak before TLS.
    var diversion: ConnectionDiversion?
    /// Another protocol that it may speak with or without TLS.
    var guest: ConnectionDiversion?

    private let logger: Logger
    private let metrics: FlightMetrics
    private let timeout: TimeAmount
    private let tls: ServerTLS?
    private let counters: NIOLockedValueBox<FlightServerCounters>
    private let configure: (Found, any Channel) throws -> Void
    private var received: ByteBuffer?
    private var timeoutTask: Scheduled<Void>?
    private var isEncrypted = false
    private var isRefused = false
    /// Whether the protocol's handlers are there, or are being added.
    private var isFound = false

    init(
        logger: Logger, timeout: TimeAmount, metrics: FlightMetrics, tls: ServerTLS?,
        counters: NIOLockedValueBox<FlightServerCounters>,
        configure: @escaping (Found, any Channel) throws -> Void
    ) {
        self.logger = logger
        self.metrics = metrics
        self.timeout = timeout
        self.tls = tls
        self.counters = counters
        self.configure = configure
    }

    func handlerAdded(context: ChannelHandlerContext) {
        timeoutTask = context.eventLoop.assumeIsolated().scheduleTask(in: timeout) {
            self.refuse(context, "it sent no request in time")
        }
    }

    func handlerRemoved(context: ChannelHandlerContext) {
        timeoutTask?.cancel()
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard !isRefused else { return }
        var bytes = received ?? ByteBuffer()
        bytes.writeImmutableBuffer(unwrapInboundIn(data))
        received = bytes
        // If a write of the settings or of an answer fails, NIO delivers the remaining input from within it.
        guard !isFound else { return }
        if !isEncrypted, bytes.readableBytesView.first == TLSRecord.handshake {
            guard let tls else { return refuseTLS(context) }
            return startTLS(tls, bytes, context)
        }
        for case let diversion? in [isEncrypted ? nil : diversion, guest]
        where Self.agree(bytes, diversion.preface) {
            guard bytes.readableBytes >= diversion.preface.count else { return }
            return handOver(context) { try diversion.accept(context.channel) }
        }
        let candidates = ([Self.preface] + Self.methods).filter { Self.agree(bytes, $0) }
        guard let candidate = candidates.first else {
            return refuse(context, "its first bytes are neither HTTP/2's preface nor HTTP/1.1's")
        }
        guard candidates.count == 1, bytes.readableBytes >= candidate.count else { return }
        var found = candidate == Self.preface ? Found.http2 : .http1
        if let tls, !isEncrypted, !tls.configuration.allowsPlaintext {
            counters.withLockedValue { $0.plaintextRefused += 1 }
            metrics.plaintextRefused()
            logger.debug("connection without TLS refused", metadata: Self.peer(context))
            if found == .http1 { return refusePlaintextHTTP1(context) }
            found = .refusedHTTP2
        }
        handOver(context) { try configure(found, context.channel) }
    }

    private func handOver(_ context: ChannelHandlerContext, addHandlers: () throws -> Void) {
        isFound = true
        do {
            try addHandlers()
        } catch {
            return refuse(context, "\(error)")
        }
        while let bytes = received.take() { context.fireChannelRead(wrapInboundOut(bytes)) }
        context.pipeline.syncOperations.removeHandler(self, promise: nil)
    }

    /// Whether the bytes begin with the expected ones, as far as both go.
    private static func agree(_ bytes: ByteBuffer, _ beginning: [UInt8]) -> Bool {
        bytes.readableBytesView.prefix(beginning.count)
            .elementsEqual(beginning.prefix(bytes.readableBytes))
    }

    /// Adds TLS. From here on, this handler receives decrypted bytes.
    private func startTLS(
        _ tls: ServerTLS, _ bytes: ByteBuffer, _ context: ChannelHandlerContext
    ) {
        guard let tlsContext = tls.context else { return refuse(context, "TLS isn't set up") }
        received = nil
        isEncrypted = true
        let pipeline = context.pipeline.syncOperations
        do {
            try tlsContext.addServer(to: pipeline, before: self)
        } catch {
            return refuse(context, "\(error)")
        }
        pipeline.fireChannelRead(NIOAny(bytes))
    }

    /// Answers a TLS handshake in plaintext. If the connection were only closed, the client could not distinguish a server
    /// without TLS from one that is stopping.
    private func refuseTLS(_ context: ChannelHandlerContext) {
        isRefused = true
        received = nil
        metrics.handshakeFailed()
        logger.debug("connection with TLS refused", metadata: Self.peer(context))
        let answer = ByteBuffer(badRequest: "this server doesn't use TLS: use http\n")
        context.writeAndFlush(wrapOutboundOut(answer), promise: nil)
        context.close(promise: nil)
    }

    /// Tells a client of HTTP/1.1 why it isn't served.
    private func refusePlaintextHTTP1(_ context: ChannelHandlerContext) {
        isRefused = true
        received = nil
        let answer = ByteBuffer(badRequest: "this server requires TLS: use https\n")
        context.writeAndFlush(wrapOutboundOut(answer), promise: nil)
        // Closing both directions could discard the answer; the client or the timeout closes the other one.
        context.close(mode: .output, promise: nil)
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if event is ChannelShouldQuiesceEvent { return context.close(promise: nil) }
        context.fireUserInboundEventTriggered(event)
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        refuse(context, tls?.examine(error, context) ?? "\(error)")
    }

    private func refuse(_ context: ChannelHandlerContext, _ reason: String) {
        timeoutTask?.cancel()
        // The refusal was counted and logged when the client got its answer.
        guard !isRefused else { return context.close(promise: nil) }
        metrics.handshakeFailed()
        logger.debug(
            "connection closed before its first request",
            metadata: Self.peer(context).merging(["reason": "\(reason)"]) { $1 })
        context.close(promise: nil)
    }

    private static func peer(_ context: ChannelHandlerContext) -> Logger.Metadata {
        ["peer": "\(context.remoteAddress.map { "\($0)" } ?? "unknown")"]
    }
}

private enum TLSRecord {
    /// The first byte of a record of type handshake (RFC 8446, 5.1).
    static let handshake: UInt8 = 22
}

extension ByteBuffer {
    /// An HTTP/1.1 response with the status 400.
    fileprivate init(badRequest words: String) {
        self.init(
            string: "HTTP/1.1 400 Bad Request\r\ncontent-type: text/plain\r\nconnection: close\r\n"
                + "content-length: \(words.utf8.count)\r\n\r\n" + words)
    }
}

/// Ends a connection whose protocol was violated.
final class ConnectionErrorHandler: ChannelInboundHandler {
    typealias InboundIn = Never

    private let logger: Logger

    init(logger: Logger) {
        self.logger = logger
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        // Frames of the connection itself, which HTTP/2 has dealt with.
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        logger.debug(
            "connection closed after an error",
            metadata: [
                "peer": "\(context.remoteAddress.map { "\($0)" } ?? "unknown")",
                "error": "\(error)",
            ])
        context.close(promise: nil)
    }
}
