package import NIOCore

/// Opens the byte streams that a client's connections run on, in place of plain TCP sockets. TLS, HTTP/2 and
/// authentication run on top of the stream as usual.
package protocol FlightConnector: Sendable {
    /// Opens a channel. Called on the request's event loop.
    func connect(_ request: FlightConnectRequest) -> EventLoopFuture<any Channel>
}

/// A connection that a client requires.
package struct FlightConnectRequest: Sendable {
    /// The server's host name or IP address.
    package let host: String
    /// The server's port.
    package let port: Int
    /// The time allowed for connecting.
    package let timeout: TimeAmount
    /// The event loop that the channel must use.
    package let eventLoop: any EventLoop
    /// Adds the client's handlers. Call it on the event loop, for one channel only, before that channel becomes active.
    package let initialize: @Sendable (any Channel) throws -> Void
    /// Connects with a TCP socket, as a client without a connector does. It calls ``initialize`` itself.
    package let connectOverTCP: @Sendable () -> EventLoopFuture<any Channel>

    /// Makes a client use a new connection for its next calls, and close this one after its last call. Call it on the channel's
    /// event loop.
    ///
    /// - Returns: `false`, without any effect, if the connection isn't established.
    package static func drain(_ channel: any Channel) -> Bool {
        let pipeline = channel.pipeline.syncOperations
        guard let state = try? pipeline.handler(type: FlightClientChannelHandler.self).state,
            state.wasReady
        else { return false }
        state.drain()
        return true
    }
}
