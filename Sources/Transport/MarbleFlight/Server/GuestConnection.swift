import NIOConcurrencyHelpers
package import NIOCore

/// Another protocol for clients on a server's port, which shares the server's TLS, authentication and limits.
package struct GuestProtocol: Sendable {
    let preface: [UInt8]
    let alpnName: String
    let accept: @Sendable (GuestConnection) throws -> Void

    /// - Parameters:
    ///   - preface: What its connections begin with, inside or outside TLS.
    ///   - accept: Adds the protocol's handlers, which receive all bytes from the first one. They must enforce the rules that
    ///     the connection reports, and close it after a `ChannelShouldQuiesceEvent`.
    package init(
        preface: [UInt8], alpnName: String,
        accept: @escaping @Sendable (GuestConnection) throws -> Void
    ) {
        self.preface = preface
        self.alpnName = alpnName
        self.accept = accept
    }
}

/// A connection of a ``GuestProtocol``, and what it needs of its server.
package final class GuestConnection: Sendable {
    package let channel: any Channel
    /// Nil if the server doesn't authenticate clients.
    package let authentication: ServerAuthentication?
    private let server: ServerPipeline
    private let reserved: ReservedConnection?

    init(
        _ channel: any Channel, of server: ServerPipeline, reserved: ReservedConnection?,
        authentication: ServerAuthentication?
    ) {
        self.channel = channel
        self.server = server
        self.reserved = reserved
        self.authentication = authentication
    }

    package var configuration: FlightServerConfiguration { server.configuration }
    package var account: MemoryAccount { server.configuration.account ?? .unlimited }

    /// Throws, and counts the refusal, if the server has too many connections.
    ///
    /// - Parameter operatorCountMax: the client stays anyway if fewer operators than this are connected beyond the limit.
    package func checkLimit(operatorCountMax: Int) throws(FlightError) {
        guard let reserved, reserved.isOverLimit,
            !reserved.keepForOperator(countMax: operatorCountMax)
        else { return }
        server.counters.withLockedValue { $0.connectionsRefused += 1 }
        server.routes.metrics.connectionFailed()
        throw reserved.refusal
    }

    /// Whether a client without TLS is served. Counts the refusal otherwise.
    package func admitsPlaintext() -> Bool {
        guard configuration.tls?.allowsPlaintext == false else { return true }
        server.counters.withLockedValue { $0.plaintextRefused += 1 }
        server.routes.metrics.plaintextRefused()
        return false
    }

    /// Counts a connection that ends before its first request.
    package func handshakeFailed() { server.routes.metrics.handshakeFailed() }

    // MARK: On the event loop

    package var isEncrypted: Bool { TLSContext.encrypts(channel.pipeline.syncOperations) }

    /// The client's certificate in DER, once TLS has verified one.
    package var clientCertificate: [UInt8]? {
        TLSContext.peerCertificate(in: channel.pipeline.syncOperations)
    }

    /// Adds TLS, after which `handler` receives decrypted bytes. The handler must not keep any earlier ones.
    package func startTLS(before handler: any ChannelHandler) throws {
        guard let context = server.tls?.context else {
            throw FlightError(.failedPrecondition, "TLS isn't set up")
        }
        try context.addServer(to: channel.pipeline.syncOperations, before: handler)
    }

    /// Describes an error of the channel, and logs it if a certificate was refused.
    package func examine(_ error: any Error, _ context: ChannelHandlerContext) -> String {
        server.tls?.examine(error, context) ?? "\(error)"
    }

    /// Has the operating system detect a client that has vanished.
    package func startKeepalive() {
        for (option, value) in FlightTCPKeepalive().options {
            // Only TCP sockets have these options.
            try? channel.syncOptions?.setOption(option, value: value)
        }
    }
}
