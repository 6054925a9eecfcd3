import NIOCore
import NIOHTTP2

/// Keepalive PINGs, as ``HTTP2Keepalive`` decides.
extension HTTP2Connection {
    private static let pingData = HTTP2PingData(withInteger: 0x6D61)

    /// Does what is due, and sets the timer for what comes next.
    func keepAlive() {
        keepaliveTimer?.cancel()
        keepaliveTimer = nil
        guard !hasFailed, let channel = context?.channel else { return }
        let unsentByteCount = try? channel.syncOptions?.getOption(.bufferedWritableBytes)
        let step = keepalive.step(
            at: .now(), lastReceived: turnBegan, unsentByteCount: unsentByteCount ?? 0,
            // gRPC's servers don't accept keepalive PINGs of clients without calls by default.
            isNeeded: role == .server || streamCount > 0)
        switch step {
        case .ping:
            output.write { $0.writePing(Self.pingData, isAcknowledgement: false) }
            flush()
            keepAlive()
        case .wait(let deadline):
            keepaliveTimer = eventLoop.assumeIsolated().scheduleTask(deadline: deadline) {
                self.keepAlive()
            }
        case .giveUp: giveUp()
        case nil: break
        }
    }

    /// One of the handlers after this one has sent a PING.
    func pingWasSent() {
        keepalive.pinged(at: .now())
        keepAlive()
    }

    private func giveUp() {
        let error = FlightError(
            .unavailable,
            "\(handler.peerName) didn't answer a keepalive ping in time; the peer or the network is down"
        )
        handler.failure = handler.failure ?? error
        // At once: with TLS, the channel waits for the peer a while before it closes.
        endAll()
        context?.fireErrorCaught(error)
    }
}
