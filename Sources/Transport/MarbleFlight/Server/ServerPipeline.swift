import Logging
import NIOConcurrencyHelpers
import NIOCore

/// Builds the handlers of a server's connections: first what finds out their protocol, then that
/// protocol's own.
struct ServerPipeline: Sendable {
    let configuration: FlightServerConfiguration
    let acceptor: ServerCallAcceptor
    let routes: HTTPRoutes
    let tls: ServerTLS?
    let counters: NIOLockedValueBox<FlightServerCounters>
    let logger: Logger

    /// Begins with a connection of which nothing is known yet.
    /// - Parameter reserved: set if the connection was accepted beyond the server's limit.
    func begin(_ channel: any Channel, _ reserved: ReservedConnection?) throws {
        let detector = ProtocolDetector(
            logger: logger, timeout: TimeAmount(configuration.handshakeTimeout),
            metrics: routes.metrics, tls: tls, counters: counters
        ) { found, channel in
            switch found {
            case .http1: try configureHTTP1(channel, reserved)
            case .http2: try configureHTTP2(channel, reserved)
            case .refusedHTTP2: try configureRefusedHTTP2(channel)
            }
        }
        try channel.pipeline.syncOperations.addHandler(detector)
    }

    /// Makes the handler between the socket and a protocol, which has the connection's authentication.
    func makeConnection(
        on channel: any Channel, _ reserved: ReservedConnection?
    ) -> FlightConnectionHandler {
        let connection = FlightConnectionHandler()
        connection.reserved = reserved
        if configuration.authenticator != nil {
            connection.authentication = ConnectionAuthentication(on: channel)
        }
        return connection
    }
}

extension ConnectionAuthentication {
    /// - Parameter channel: on its event loop, with TLS complete if it has any.
    fileprivate convenience init(on channel: any Channel) {
        self.init(
            clientCertificate: TLSContext.peerCertificate(in: channel.pipeline.syncOperations),
            remoteAddress: channel.remoteAddress, eventLoop: channel.eventLoop)
    }
}
