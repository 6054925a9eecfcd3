import CoreMetrics
import NIOConcurrencyHelpers
import NIOCore

/// The link options of one end of a connection, and where its measurements are reported.
struct LinkConfiguration: Sendable {
    let options: FlightLinkOptions
    /// On a client: the server's `HOST:PORT`.
    let endpoint: String?
    let metricsFactory: (any MetricsFactory)?
}

/// Publishes the measurements of one connection to its streams, the registry and the metrics.
final class LinkReporter: Sendable {
    private let latest = NIOLockedValueBox<FlightLinkEstimate?>(nil)
    private let registry: FlightLinkRegistry
    private let endpoint: String?
    private let bytesBefore: Counter
    private let bytesAfter: Counter
    private let gauges: (roundTrip: Gauge, rate: Gauge)?

    init(_ configuration: LinkConfiguration) {
        registry = configuration.options.registry
        endpoint = configuration.endpoint
        let factory = configuration.metricsFactory ?? MetricsSystem.factory
        let prefix = endpoint == nil ? "flight_server_link" : "flight_client_link"
        let dimensions = endpoint.map { [("peer", $0)] } ?? []
        func counter(_ name: String) -> Counter {
            Counter(label: "\(prefix)_\(name)", dimensions: dimensions, factory: factory)
        }
        func gauge(_ name: String) -> Gauge {
            Gauge(label: "\(prefix)_\(name)", dimensions: dimensions, factory: factory)
        }
        bytesBefore = counter("bytes_before_compression")
        bytesAfter = counter("bytes_after_compression")
        gauges = endpoint == nil ? nil : (gauge("round_trip_seconds"), gauge("bytes_per_second"))
    }

    var estimate: FlightLinkEstimate? { latest.withLockedValue { $0 } }

    func sent(byteCountBefore: Int, after byteCountAfter: Int) {
        bytesBefore.increment(by: byteCountBefore)
        bytesAfter.increment(by: byteCountAfter)
    }

    /// - Parameter estimate: `nil` when the connection has closed.
    func publish(_ estimate: FlightLinkEstimate?, at now: NIODeadline) {
        latest.withLockedValue { $0 = estimate }
        guard let endpoint, let gauges else { return }
        registry.record(estimate, of: ObjectIdentifier(self), to: endpoint, at: now)
        guard let combined = registry.estimate(to: endpoint) else { return }
        gauges.roundTrip.record(combined.roundTrip / .seconds(1))
        gauges.rate.record(combined.bytesPerSecond ?? 0)
    }
}
