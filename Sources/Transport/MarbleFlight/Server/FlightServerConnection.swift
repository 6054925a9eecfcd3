import NIOConcurrencyHelpers
import NIOCore
import NIOHTTP2

/// A client's HTTP/2 connection, for services that keep state for it. Unlike an address, it is never reused for another client.
package final class FlightServerConnection: Hashable, Sendable {
    private enum Hold { case none, held, shuttingDown }

    private let channel: any Channel
    /// Is told of a stream that doesn't exist, because a connection with a stream isn't idle.
    private let streams: any NIOHTTP2StreamDelegate
    private let hold = NIOLockedValueBox(Hold.none)
    private let hasGoPing: NIOLockedValueBox<Bool> = NIOLockedValueBox(false)
    private let lacksCredential: NIOLockedValueBox<Bool> = NIOLockedValueBox(false)

    /// grpc-go measures the bandwidth with this PING, as soon as it has received a message.
    private static let goPing: UInt64 = 0x0204_1010_090E_0707

    init(_ channel: any Channel, streams: any NIOHTTP2StreamDelegate) {
        self.channel = channel
        self.streams = streams
    }

    /// Calls `body` once the connection is closed.
    package func whenClosed(_ body: @escaping @Sendable () -> Void) {
        channel.closeFuture.whenComplete { _ in body() }
    }

    /// Keeps the server from closing the connection as idle, or allows that again. A shutdown closes it regardless.
    package func setKeptOpen(_ isKeptOpen: Bool) { change(to: isKeptOpen ? .held : .none) }

    func shutdownBegan() { change(to: .shuttingDown) }

    /// Whether the other end is known to be gRPC's library for Go.
    var isPeerGRPCGo: Bool { hasGoPing.withLockedValue { $0 } }

    /// Whether a call other than a handshake has had neither a token nor a password.
    var hadCallWithoutCredential: Bool { lacksCredential.withLockedValue { $0 } }

    func noteCallWithoutCredential() { lacksCredential.withLockedValue { $0 = true } }

    func pingCame(_ data: HTTP2PingData) {
        if data == HTTP2PingData(withInteger: Self.goPing) {
            hasGoPing.withLockedValue { $0 = true }
        }
    }

    private func change(to new: Hold) {
        channel.eventLoop.execute { [self] in
            let old = hold.withLockedValue { hold in
                defer { if hold != .shuttingDown { hold = new } }
                return hold
            }
            if old == .none, new == .held { streams.streamCreated(.maxID, channel: channel) }
            if old == .held, new != .held { streams.streamClosed(.maxID, channel: channel) }
        }
    }

    package static func == (left: FlightServerConnection, right: FlightServerConnection) -> Bool {
        left === right
    }

    package func hash(into hasher: inout Hasher) { hasher.combine(ObjectIdentifier(self)) }
}
