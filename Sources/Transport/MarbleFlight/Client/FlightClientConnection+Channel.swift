import NIOCore
import NIOPosix

/// What a connection is made of: a socket with its options, and the handlers behind it.
extension FlightClientConnection {
    /// Connects by TCP, through the connector, or to a Unix domain socket, for the attempt of that number.
    func makeChannel(
        _ attemptNumber: Int, _ tlsContext: TLSContext?
    ) -> EventLoopFuture<any Channel> {
        let bound = NIOLoopBound(self, eventLoop: eventLoop)
        guard let connector = configuration.connector, configuration.unixSocketPath == nil else {
            return makeSocketChannel(attemptNumber, tlsContext)
        }
        return connector.connect(
            FlightConnectRequest(
                host: configuration.host, port: configuration.port,
                timeout: TimeAmount(configuration.connectTimeout), eventLoop: eventLoop,
                initialize: { try bound.value.configure($0, attemptNumber, tlsContext) },
                connectOverTCP: { bound.value.makeSocketChannel(attemptNumber, tlsContext) }))
    }

    private func makeSocketChannel(
        _ attemptNumber: Int, _ tlsContext: TLSContext?
    ) -> EventLoopFuture<any Channel> {
        let bound = NIOLoopBound(self, eventLoop: eventLoop)
        var bootstrap = ClientBootstrap(group: eventLoop)
            .connectTimeout(TimeAmount(configuration.connectTimeout))
            .channelOption(.recvAllocator, value: FlightSocket.receiveAllocator)
            .channelOption(.writeBufferWaterMark, value: FlightSocket.writeWatermark)
            .channelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    try bound.value.configure(channel, attemptNumber, tlsContext)
                }
            }
        if let path = configuration.unixSocketPath {
            return bootstrap.connect(unixDomainSocketPath: path)
        }
        bootstrap = bootstrap.channelOption(.tcpOption(.tcp_nodelay), value: 1)
        for (option, value) in configuration.tcpKeepalive?.options ?? [] {
            bootstrap = bootstrap.channelOption(option, value: value)
        }
        return bootstrap.connect(host: configuration.host, port: configuration.port)
    }

    private func configure(
        _ channel: any Channel, _ attemptNumber: Int, _ tlsContext: TLSContext?
    ) throws {
        let pipeline = channel.pipeline.syncOperations
        if let tls = pool.tls, let tlsContext {
            try tlsContext.addClient(to: pipeline, serverName: tls.serverName(configuration.host))
        }
        let connection = FlightConnectionHandler(peerName: peerName)
        let state = FlightClientChannel(
            channel: channel, connection: connection, owner: self, attemptNumber: attemptNumber,
            keepaliveInterval: pool.keepaliveInterval,
            idleMax: configuration.connectionIdleMax.map { TimeAmount($0) })
        var configuration = configuration
        configuration.keepaliveInterval = pool.keepaliveInterval
        state.http2 = try HTTP2Connection.add(
            to: channel, .client, configuration.http2, handler: connection)
        try pipeline.addHandlers([
            FlightClientChannelHandler(state: state), ConnectionErrorHandler(logger: pool.logger),
        ])
    }
}
