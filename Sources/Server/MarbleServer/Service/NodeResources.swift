internal import MarbleFlight
internal import MarbleJSON
internal import MarbleMetrics
internal import NIOCore

/// What a node serves besides Flight: the web page, health checks and metrics.
///
/// The handlers hold it weakly: the Raft transport keeps them, and the router keeps the Raft server.
final class NodeResources: Sendable {
    private static let stopped = FlightHTTPResponse(status: 503, body: ByteBuffer())
    /// A peer that hangs must not make this node's scrape time out.
    private static let scrapePatience: Duration = .milliseconds(100)

    private let readiness: NodeReadiness
    private let observations: NodeObservations

    init(readiness: NodeReadiness, observations: NodeObservations) {
        self.readiness = readiness
        self.observations = observations
    }

    /// What the node shows to `GET` requests.
    var pages: [FlightHTTPResource] {
        NodePage.resources + [
            FlightHTTPResource(path: "/health/live") {
                FlightHTTPResponse(body: JSONWriter.object { $0.member("live", true) })
            },
            FlightHTTPResource(path: "/health/ready") { [weak self] in
                self?.readinessResponse() ?? Self.stopped
            },
            FlightHTTPResource(path: "/balance", requiredRole: .reader) { [weak self] in
                guard let report = try? await self?.observations.surveyedReport(),
                    let body = try? ByteBuffer(json: report.balance)
                else { return Self.stopped }
                return FlightHTTPResponse(body: body)
            },
            FlightHTTPResource(path: "/metrics", requiredRole: .reader) { [weak self] in
                await self?.observations.survey(patience: Self.scrapePatience)
                guard let families = await self?.observations.metricFamilies() else {
                    return Self.stopped
                }
                return FlightHTTPResponse(
                    contentType: MetricsRegistry.prometheusContentType,
                    body: ByteBuffer(string: MetricsRegistry.prometheusText(of: families)))
            },
        ]
    }

    /// What the gRPC health service tells: serving while the node is ready.
    var flightHealth: FlightHealth {
        FlightHealth { [weak self] in
            self?.readiness.isReady == true ? .serving : .notServing
        }
    }

    /// The result of `health`, for a caller without credentials; status 503 unless it is ready.
    private func readinessResponse() -> FlightHTTPResponse {
        var health: HealthReport = readiness.health
        if observations.router.configuration.security.needsCredentials { health = health.redacted }
        guard let body = try? ByteBuffer(json: health) else { return Self.stopped }
        return FlightHTTPResponse(status: health.isReady ? 200 : 503, body: body)
    }
}
