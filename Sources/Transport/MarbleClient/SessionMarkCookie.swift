internal import MarbleFlight
internal import Synchronization

/// Returns the cookie by which a node notes that a client has temporary tables, a default schema or a time zone.
///
/// All nodes receive it, so that one without the session refuses SQL instead of running it on other tables. The other cookies
/// aren't kept, so that the session still ends with its connection.
final class SessionMarkCookie: Sendable {
    private static let prefix: String = "marble_state="

    /// The cookie's name and value, and the `HOST:PORT` of the node that has set it.
    private let stored: Mutex<(pair: String, peerName: String)?> = Mutex(nil)

    var hasSession: Bool { stored.withLock { $0 != nil } }

    var middleware: FlightClientMiddlewareFactory {
        { [self] call in Attempt(cookie: self, peerName: call.peerName) }
    }

    /// Moves the node that has the session to the front, and keeps the order of the others.
    func preferringSession(_ locations: [FlightLocation]) -> [FlightLocation] {
        guard let peerName = stored.withLock({ $0?.peerName }),
            let peer = FlightLocation(uri: "grpc://\(peerName)").address
        else { return locations }
        func isPeer(_ location: FlightLocation) -> Bool {
            location.address.map { $0.host == peer.host && $0.port == peer.port } ?? false
        }
        return locations.filter(isPeer) + locations.filter { !isPeer($0) }
    }

    private struct Attempt: FlightClientMiddleware {
        let cookie: SessionMarkCookie
        let peerName: String

        func sendingHeaders(_ headers: inout FlightMetadata) {
            if let pair = cookie.stored.withLock({ $0?.pair }) { headers.add("cookie", pair) }
        }

        func receivedHeaders(_ headers: FlightMetadata) { cookie.keep(headers, from: peerName) }

        func callEnded(_ error: FlightError?, trailers: FlightMetadata) {
            cookie.keep(trailers, from: peerName)
        }
    }

    private func keep(_ headers: FlightMetadata, from peerName: String) {
        for header in headers.values("set-cookie") where header.hasPrefix(Self.prefix) {
            let received = String(header.prefix { $0 != ";" })
            stored.withLock { $0 = received == Self.prefix ? nil : (received, peerName) }
        }
    }
}
