import MarbleFlight
import MarbleMetrics
import NIOCore
import Testing

@Suite(.timeLimit(.minutes(5)))
struct LinkCallTests {
    private func total(_ registry: MetricsRegistry, _ name: String) -> Double {
        let samples = registry.families().first { $0.name == name }?.samples ?? []
        return samples.reduce(0) { sum, sample in
            guard case .number(let number) = sample.value else { return sum }
            return sum + number
        }
    }

    @Test func `an authenticated call is compressed and counted in both directions`() async throws {
        let metrics = MetricsRegistry()
        let options = FlightLinkOptions(.always)
        try await withServer(
            TestService(),
            clientConfiguration: {
                $0.link = options
                $0.metricsFactory = metrics
                $0.authorization = { "Bearer p" }
            },
            serverConfiguration: {
                $0.link = FlightLinkOptions(.always)
                $0.metricsFactory = metrics
                $0.authenticator = TestAuthenticator()
            }
        ) { server, client in
            let body = ByteBuffer(repeating: 3, count: 10 << 20)
            let results = try await client.doAction(FlightAction(type: "echo", body: body))
            #expect(results == [FlightResult(body: body)])
            for side in ["client", "server"] {
                let prefix = "flight_\(side)_link_bytes"
                #expect(total(metrics, "\(prefix)_before_compression_total") > 10_000_000)
                #expect(total(metrics, "\(prefix)_after_compression_total") < 200_000)
            }
            #expect(total(metrics, "flight_client_link_round_trip_seconds") > 0)
            let port = try #require(server.boundPort)
            #expect(options.registry.estimate(to: "127.0.0.1:\(port)")?.codec != nil)
        }
    }

    @Test func `a compressed message over the size limit is refused`() async throws {
        try await withServer(
            TestService(), clientConfiguration: { $0.link = FlightLinkOptions(.always) },
            serverConfiguration: {
                $0.link = FlightLinkOptions()
                $0.messageByteCountMax = 1 << 20
            }
        ) { _, client in
            let action = FlightAction(type: "echo", body: ByteBuffer(repeating: 3, count: 8 << 20))
            let error = await flightError { _ = try await client.doAction(action) }
            #expect(error?.code == .resourceExhausted)
            let actions = try await client.listActions()
            #expect(actions.count == 2)
        }
    }
}
