internal import MarbleFlight
internal import MarbleNetwork
internal import NIOCore

/// Opens connections to one peer through a relay. TLS and authentication run end to end, so the peer needn't support relays.
struct TunnelConnector: FlightConnector {
    let relay: FlightClient
    let headers: FlightMetadata

    func connect(_ request: FlightConnectRequest) -> EventLoopFuture<any Channel> {
        let tunnel = TunnelStream(to: request)
        tunnel.call = relay.openStream(
            .doExchange,
            options: FlightCallOptions(
                metadata: headers, messageByteCountMax: 2 * RelayWire.chunkByteCountMax),
            on: request.eventLoop, delegate: tunnel)
        // The first bytes don't wait for the relay's answer, which saves a round trip.
        let channel = ByteStreamChannel(tunnel, eventLoop: request.eventLoop)
        return request.eventLoop.makeCompletedFuture { () -> any Channel in
            try channel.activate(request.initialize)
            return channel
        }
    }
}

/// The bytes of a connection as the messages of a call to a `RelayedConnection`.
private final class TunnelStream: ByteStream, FlightStreamDelegate, @unchecked Sendable {
    // Sendable because references travel to the loop; everything is touched on the loop only.

    let localAddress: SocketAddress? = nil
    /// Never the relay's address, because TLS accepts a certificate for this one.
    let remoteAddress: SocketAddress?
    var call: FlightStream?
    private var delegate: (any ByteStreamDelegate)?

    init(to request: FlightConnectRequest) {
        remoteAddress =
            (try? SocketAddress(ipAddress: request.host, port: request.port))
            ?? (try? SocketAddress(ipAddress: "0.0.0.0", port: request.port))
    }

    func start(_ delegate: any ByteStreamDelegate) { self.delegate = delegate }

    func write(_ bytes: inout ByteBuffer) {
        while let call, call.isWritable, bytes.readableBytes > 0 {
            let count: Int = min(bytes.readableBytes, RelayWire.chunkByteCountMax)
            call.send(FlightData(dataBody: bytes.readSlice(length: count)))
        }
    }

    func flush() {}

    func setReading(_ isReading: Bool) {
        if isReading { call?.resumeReading() } else { call?.pauseReading() }
    }

    func close() {
        delegate = nil
        guard let call = call.take() else { return }
        // By then, the call has written the accepted bytes if it can.
        call.eventLoop.execute { call.cancel() }
    }

    func flightStream(_ stream: FlightStream, received messages: inout [FlightData]) {
        for message in messages { delegate?.streamReceived(message.dataBody) }
        delegate?.streamReadComplete()
    }

    func flightStreamWritabilityChanged(_ stream: FlightStream) {
        // The relay's connection is in the middle of a write.
        if stream.isWritable { stream.eventLoop.execute { self.delegate?.streamIsWritable() } }
    }

    func flightStreamInputEnded(_ stream: FlightStream) {}

    func flightStream(_ stream: FlightStream, closed error: FlightError?) {
        // The relay's status must not pass for an answer of the peer, or for proof that a call had no effect.
        let failure: FlightError? = error.map {
            FlightError(.unavailable, "the relay failed: \($0.message)")
        }
        stream.eventLoop.execute {
            self.call = nil
            self.delegate.take()?.streamEnded(failure)
        }
    }
}
