import NIOConcurrencyHelpers

/// The current estimates of a node's open client connections, by server. Safe to use from any thread.
package final class FlightLinkRegistry: Sendable {
    private let connections = NIOLockedValueBox<[String: [ObjectIdentifier: FlightLinkEstimate]]>(
        [:])

    /// Creates an empty registry.
    package init() {}

    /// The estimate of the fastest connection to a server, with the lowest round-trip time of all
    /// connections to it.
    /// - Parameter endpoint: `HOST:PORT` as the client is configured, with an IPv6 address in brackets.
    /// - Returns: `nil` without an open connection that has negotiated and measured a link.
    package func estimate(to endpoint: String) -> FlightLinkEstimate? {
        connections.withLockedValue { $0[endpoint].flatMap(Self.combined) }
    }

    /// The result of ``estimate(to:)`` for every server that has one.
    package var estimates: [String: FlightLinkEstimate] {
        connections.withLockedValue { $0.compactMapValues(Self.combined) }
    }

    /// - Parameter estimate: `nil` removes the connection.
    func record(
        _ estimate: FlightLinkEstimate?, of connection: ObjectIdentifier, to endpoint: String
    ) {
        connections.withLockedValue { connections in
            connections[endpoint, default: [:]][connection] = estimate
            if connections[endpoint]?.isEmpty == true { connections[endpoint] = nil }
        }
    }

    private static func combined(
        _ estimates: [ObjectIdentifier: FlightLinkEstimate]
    ) -> FlightLinkEstimate? {
        guard
            var fastest = estimates.values.max(by: {
                $0.bytesPerSecond ?? 0 < $1.bytesPerSecond ?? 0
            })
        else { return nil }
        for other in estimates.values {
            fastest.roundTrip = min(fastest.roundTrip, other.roundTrip)
        }
        return fastest
    }
}
