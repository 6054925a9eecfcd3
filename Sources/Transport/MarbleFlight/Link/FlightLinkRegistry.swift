import NIOConcurrencyHelpers
import NIOCore

/// The current estimates of a node's open client connections, by server. Safe to use from any thread.
package final class FlightLinkRegistry: Sendable {
    private typealias Entries = [ObjectIdentifier: (
        estimate: FlightLinkEstimate, time: NIODeadline
    )]

    /// A silent connection measures nothing. Its round trip is ignored if another's is this much newer.
    private static let ageMax = TimeAmount.seconds(5)

    private let connections = NIOLockedValueBox<[String: Entries]>([:])

    /// Creates an empty registry.
    package init() {}

    /// The estimate of the fastest connection to a server, with the lowest recent round-trip time of
    /// all connections to it.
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
        _ estimate: FlightLinkEstimate?, of connection: ObjectIdentifier, to endpoint: String,
        at now: NIODeadline
    ) {
        connections.withLockedValue { connections in
            connections[endpoint, default: [:]][connection] = estimate.map { ($0, now) }
            if connections[endpoint]?.isEmpty == true { connections[endpoint] = nil }
        }
    }

    private static func combined(_ entries: Entries) -> FlightLinkEstimate? {
        guard let newest = entries.values.max(by: { $0.time < $1.time }) else { return nil }
        var fastest = newest.estimate
        var roundTrip = fastest.roundTrip
        for (estimate, time) in entries.values {
            if newest.time - time <= ageMax { roundTrip = min(roundTrip, estimate.roundTrip) }
            if (estimate.bytesPerSecond ?? 0) > (fastest.bytesPerSecond ?? 0) { fastest = estimate }
        }
        fastest.roundTrip = roundTrip
        return fastest
    }
}
