internal import MarbleFlight
internal import MarbleJSON
internal import MarbleMetrics
internal import NIOCore

/// What a node serves besides Flight: the web page, health checks and metrics.
struct NodeResources: Sendable {
    let router: LeaderRouter
    let readiness: NodeReadiness
    let observations: NodeObservations

    /// What the node shows to `GET` requests.
    var pages: [FlightHTTPResource] {
        NodePage.resources + [
            FlightHTTPResource(path: "/health/live") {
                FlightHTTPResponse(body: JSONWriter.object { $0.member("live", true) })
            },
            FlightHTTPResource(path: "/health/ready") {
                readinessResponse()
            },
            FlightHTTPResource(path: "/metrics", requiredRole: .reader) {
                let families = await observations.metricFamilies()
                return FlightHTTPResponse(
                    contentType: MetricsRegistry.prometheusContentType,
                    body: ByteBuffer(string: MetricsRegistry.prometheusText(of: families)))
            },
        ]
    }

    /// What the gRPC health service tells: serving while the node is ready.
    var flightHealth: FlightHealth {
        FlightHealth {
            readiness.nodeHealth.isReady ? .serving : .notServing
        }
    }

    /// `{"ready", "witness", "components": {name: {"healthy", "reason"}}}`; status 503 unless it is ready.
    private func readinessResponse() -> FlightHTTPResponse {
        let health = readiness.nodeHealth
        let body = JSONWriter.object { writer in
            writer.member("ready", health.isReady)
            if router.isWitness { writer.member("witness", true) }
            health.write(to: &writer)
        }
        return FlightHTTPResponse(status: health.isReady ? 200 : 503, body: body)
    }
}
