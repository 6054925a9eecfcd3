#if Security
    import NIOCore
    import NIOHTTP1
    import NIOPosix
    import NIOSSL
    import Synchronization

    /// A pool of HTTP/1.1 connections to one server, each with one request at a time.
    final class HTTPConnections: Sendable {
        private let host: String
        private let port: Int
        private let tls: NIOSSLContext?
        private let idle = Mutex<[any Channel]>([])

        private static let silence = TimeAmount.seconds(60)
        private static let connectTimeout = TimeAmount.seconds(10)

        /// - Parameter tls: nil for a server without TLS.
        init(host: String, port: Int, tls: NIOSSLContext?) {
            self.host = host
            self.port = port
            self.tls = tls
        }

        deinit {
            for channel in idle.withLock({ $0 }) { channel.close(promise: nil) }
        }

        /// Sends a request. The future fails if the connection fails.
        func send(_ request: HTTPRequest) -> EventLoopFuture<HTTPResponse> {
            connection().flatMap { channel in
                let answer = channel.eventLoop.makePromise(of: HTTPResponse.self)
                channel.writeAndFlush(HTTPExchange(request: request, answer: answer))
                    .cascadeFailure(
                        to: answer)
                return answer.futureResult.always { result in
                    guard case .success = result, channel.isActive else { return }
                    self.idle.withLock { $0.append(channel) }
                }
            }
        }

        private func connection() -> EventLoopFuture<any Channel> {
            while let channel = idle.withLock({ $0.popLast() }) {
                if channel.isActive { return channel.eventLoop.makeSucceededFuture(channel) }
            }
            let (tls, host) = (tls, host)
            return ClientBootstrap(group: MultiThreadedEventLoopGroup.singleton)
                .connectTimeout(Self.connectTimeout)
                .channelInitializer { channel in
                    channel.eventLoop.makeCompletedFuture {
                        let pipeline = channel.pipeline.syncOperations
                        if let tls {
                            let isAddress = (try? SocketAddress(ipAddress: host, port: 0)) != nil
                            try pipeline.addHandler(
                                NIOSSLClientHandler(
                                    context: tls, serverHostname: isAddress ? nil : host))
                        }
                        try pipeline.addHandler(IdleStateHandler(allTimeout: Self.silence))
                        try pipeline.addHTTPClientHandlers()
                        try pipeline.addHandler(HTTPExchangeHandler())
                    }
                }
                .connect(host: host, port: port)
        }
    }
#endif
