import MarbleCluster
import MarbleFlight
import NIOCore

extension BackupSource {
    private static let probeCount: Int = 4

    /// The endpoints, nearest to this machine first. The first one keeps its place unless another is clearly nearer.
    func nearestFirst(_ endpoints: [String]) async -> [String] {
        guard endpoints.count > 1, let first = await roundTrip(to: endpoints[0]),
            first > NearestFirst.tolerance
        else { return endpoints }
        let roundTrips: [String: Duration] = await withTaskGroup(of: (String, Duration?).self) {
            tasks in
            for endpoint in endpoints.dropFirst() {
                tasks.addTask { (endpoint, await roundTrip(to: endpoint)) }
            }
            return await tasks.reduce(into: [endpoints[0]: first]) { $0[$1.0] = $1.1 }
        }
        return NearestFirst.sorted(endpoints) { PeerDistance(roundTrip: roundTrips[$0]) }
    }

    /// The shortest time of a few calls on one connection; nil if the node does not answer.
    private func roundTrip(to endpoint: String) async -> Duration? {
        try? await call(endpoint) { client in
            var least: Duration = Self.timeLimit
            for _ in 0..<Self.probeCount where least > NearestFirst.tolerance {
                let start: ContinuousClock.Instant = .now
                _ = try await client.act("health", ByteBuffer(), timeout: Self.timeLimit)
                least = min(least, .now - start)
            }
            return least
        }
    }
}
