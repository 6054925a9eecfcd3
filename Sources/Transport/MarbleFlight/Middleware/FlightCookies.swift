import NIOConcurrencyHelpers

/// A cookie jar that stores the cookies servers set and sends them with later calls. Use it with
/// servers that have sessions, or behind a load balancer with cookie-based affinity.
///
/// ```swift
/// configuration.middleware = [FlightCookies().middleware]
/// ```
///
/// Each server receives only its own cookies. Cookies aren't persisted to disk.
///
/// Source: RFC 6265. As in other Flight clients, a cookie applies to all calls to its server,
/// regardless of its `Path`.
public final class FlightCookies: Sendable {
    private let jars = NIOLockedValueBox<[String: CookieJar]>([:])

    /// Creates an empty cookie jar.
    public init() {}

    /// The factory to add to ``FlightClientConfiguration/middleware``. Several clients can share
    /// it.
    public var middleware: FlightClientMiddlewareFactory {
        { [self] call in Attempt(cookies: self, peerName: call.peerName) }
    }

    private struct Attempt: FlightClientMiddleware {
        let cookies: FlightCookies
        let peerName: String

        func sendingHeaders(_ headers: inout FlightMetadata) {
            let text = cookies.jars.withLockedValue { $0[peerName]?.header(now: WallClock.now) }
            if let text { headers.add("cookie", text) }
        }

        func receivedHeaders(_ headers: FlightMetadata) { keep(headers) }

        func callEnded(_ error: FlightError?, trailers: FlightMetadata) { keep(trailers) }

        private func keep(_ headers: FlightMetadata) {
            let values = headers.values("set-cookie")
            guard !values.isEmpty else { return }
            cookies.jars.withLockedValue { jars in
                for value in values {
                    jars[peerName, default: CookieJar()].set(value, now: WallClock.now)
                }
            }
        }
    }
}
