import NIOCore
import NIOHPACK
import NIOHTTP2

extension ServerPipeline {
    /// Adds HTTP/2 and, for each of its streams, a Flight call.
    func configureHTTP2(
        _ channel: any Channel, _ reserved: ReservedConnection?
    ) throws {
        let connection = makeConnection(on: channel, reserved)
        try addHTTP2(
            to: channel, connection,
            idleMax: configuration.connectionIdleMax.map { TimeAmount($0) },
            lifetime: .init(
                // See `ServerIdleTimer`.
                maxIdleTime: nil,
                // Connections that were made together don't end together.
                maxAge: configuration.connectionAgeMax.map {
                    TimeAmount($0 * Double.random(in: 0.9...1.1))
                },
                maxGraceTime: configuration.connectionGraceMax.map { TimeAmount($0) },
                // See `HTTP2Keepalive`.
                keepalive: nil),
            opener: ServerStreams(pipeline: self, connection: connection))
    }

    /// Adds HTTP/2 that refuses every request for lack of TLS, and closes the connection soon.
    func configureRefusedHTTP2(_ channel: any Channel) throws {
        let timeout = TimeAmount(configuration.handshakeTimeout)
        try addHTTP2(
            to: channel, FlightConnectionHandler(), idleMax: nil,
            lifetime: .init(
                maxIdleTime: timeout, maxAge: timeout, maxGraceTime: timeout, keepalive: nil),
            opener: PlaintextRefusal())
    }

    private func addHTTP2(
        to channel: any Channel, _ connection: FlightConnectionHandler, idleMax: TimeAmount?,
        lifetime: NIOHTTP2ServerConnectionManagementHandler.Configuration,
        opener: any HTTP2StreamOpener
    ) throws {
        let management = NIOHTTP2ServerConnectionManagementHandler(
            eventLoop: channel.eventLoop, configuration: lifetime)
        let streams = ServerIdleTimer(
            on: channel, limit: idleMax, next: management.http2StreamDelegate,
            expired: connection.closeGracefully)
        _ = try HTTP2Connection.add(
            to: channel, .server, configuration.http2, handler: connection, opener: opener,
            counter: streams)
        connection.serverConnection = FlightServerConnection(channel, streams: streams)
        let pipeline = channel.pipeline.syncOperations
        try pipeline.addHandlers([management, ConnectionErrorHandler(logger: logger)])
        // The channel is active already, but the handler only starts its timers when it is told so.
        management.channelActive(context: try pipeline.context(handler: management))
    }
}

/// Calls, and requests of plain HTTP.
private struct ServerStreams: HTTP2StreamOpener {
    let pipeline: ServerPipeline
    let connection: FlightConnectionHandler

    func streamOpened(_ stream: HTTP2Stream, _ headers: HPACKHeaders, endStream: Bool) {
        guard HTTPRoutes.isPlain(headers) else {
            let call = pipeline.acceptor.accept(
                headers, endStream: endStream, transport: stream, connection: connection)
            if let call { stream.attach(call) }
            return
        }
        let exchange = HTTP2Exchange(
            stream, routes: pipeline.routes, connection: connection, logger: pipeline.logger)
        stream.isPlainHTTP = true
        stream.attach(exchange)
        exchange.headersReceived(headers, endStream: endStream)
        if connection.isOverLimit { connection.closeGracefully() }
    }
}

extension FlightServerConfiguration {
    var http2: HTTP2Configuration {
        HTTP2Configuration(
            windowByteCount: windowByteCount, frameByteCountMax: frameByteCountMax,
            concurrentStreamsMax: concurrentStreamsMax,
            headerListByteCountMax: headerListByteCountMax, streamResetsMax: streamResetsMax,
            pingsPerMinuteMax: pingsPerMinuteMax,
            keepalive: HTTP2Keepalive(
                interval: keepaliveInterval.map { TimeAmount($0) },
                timeout: TimeAmount(keepaliveTimeout)),
            link: link.map {
                LinkConfiguration(options: $0, endpoint: nil, metricsFactory: metricsFactory)
            })
    }
}
