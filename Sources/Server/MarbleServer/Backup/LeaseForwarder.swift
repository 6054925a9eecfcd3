internal import MarbleCluster
internal import MarbleEngine
internal import MarbleFlight
internal import MarbleJSON
internal import Synchronization

/// Passes the leases of archivers on to the other data nodes of a distributed cluster.
///
/// An archive needs pieces from the shard logs of other nodes. The archiver may be unable to reach those nodes, or may not know
/// them yet.
final class LeaseForwarder: Sendable {
    /// Much shorter than a lease, but longer than an archiver's renewal interval, because every node that it reaches forwards.
    private static let interval = Duration.seconds(5)

    private let router: LeaderRouter
    /// When the lease of each archive was last forwarded.
    private let times = Mutex<[String: ContinuousClock.Instant]>([:])

    init(router: LeaderRouter) { self.router = router }

    /// Forwards an action that has succeeded on this node, if it is a client's `retain_log`. Failures are ignored until the next time.
    func forward(_ action: FlightAction, _ context: FlightCallContext) async {
        guard action.type == ServerAction.retainLog.rawValue, !context.isForwarded,
            router.directory.pool?.placements != nil,
            let body = try? JSONValue(parsing: action.body, subject: action.type),
            let archive = body["archive"]?.stringValue
        else { return }
        let now = ContinuousClock.now
        let isDue = times.withLock { times in
            times = times.filter { now - $0.value < Self.interval }
            guard times[archive] == nil else { return false }
            times[archive] = now
            return true
        }
        await concurrently(on: isDue ? router.directory.candidates(for: 0) : []) { [router] in
            try await router.peers.forward(action, to: $0, timeout: .seconds(1))
        }
    }
}
