internal import MarbleCluster
internal import MarbleFlight
internal import MarbleJSON
internal import MarbleStore

/// The health of a node and its parts.
struct NodeHealth {
    struct Component {
        var name: String
        var status: HealthStatus
        /// Whether the node can't serve clients without it.
        var isNeeded: Bool
        /// Why it is unhealthy, for programs; nil where only the status's text explains it.
        var cause: ErrorReason?
    }

    /// Sorted by name.
    private(set) var components: [Component]

    /// A node that takes no new calls.
    static let stopping = NodeHealth(notServing: "the node is stopping; use another node")

    private init(notServing reason: String) {
        components = [
            Component(
                name: "\(HealthComponent.raft)", status: .unhealthy(reason: reason), isNeeded: true)
        ]
    }

    /// - Parameters:
    ///   - raft: nil until the node has one.
    ///   - filesFailure: what keeps the tables' rows from being written to files; nil if nothing does.
    ///   - shards: nil if the cluster has none.
    init(_ raft: RaftServer?, filesFailure: StoreError?, shards: HealthStatus?) {
        guard let raft else {
            self = NodeHealth(notServing: "the node is starting; wait until it is ready")
            return
        }
        let secondCluster = raft.secondClusterEndpoints
        var components = raft.health.map { component, status in
            if case .peer(let endpoint) = component {
                return Component(
                    name: "\(component)", status: status, isNeeded: false,
                    cause: secondCluster.contains(endpoint) ? .secondCluster : nil)
            }
            return Component(name: "\(component)", status: status, isNeeded: true)
        }
        var optional: [(String, HealthStatus?)] = raft.transport.paths.map {
            ("path \($0.address)", $0.health)
        }
        if let (open, max, _) = raft.transport.connections {
            optional.append(("connections", Self.connections(open: open, max: max)))
        }
        let files =
            filesFailure.map { failure in
                HealthStatus.unhealthy(
                    reason:
                        "new rows stay in memory because table files can't be written: \(failure.message)"
                )
            } ?? .healthy
        optional += [
            ("rdma", raft.transport.network.rdmaHealth), ("tables", files), ("shards", shards),
            ("vote", Self.vote(raft)),
        ]
        for case (let name, let status?) in optional {
            components.append(Component(name: name, status: status, isNeeded: false))
        }
        self.components = components.sorted { $0.name < $1.name }
    }

    private static func vote(_ raft: RaftServer) -> HealthStatus {
        if let reason = raft.learnerReason {
            return .unhealthy(
                reason:
                    "the node is a learner, which replicates and serves reads but doesn't vote: \(reason)"
            )
        }
        let awaited = raft.endpointsAwaitedLate
        guard !awaited.isEmpty else { return .healthy }
        return .unhealthy(
            reason:
                "the cluster was bootstrapped without this node, which can't vote until it has contacted all members; start \(awaited.joined(separator: ", ")), or remove the members that are permanently unavailable"
        )
    }

    private static func connections(open: Int, max: Int) -> HealthStatus {
        guard open >= max else { return .healthy }
        return .unhealthy(
            reason:
                "\(open) connections are open, and new clients are refused above \(max); close idle connections, or raise the node's open file limit (ulimit -n)"
        )
    }

    var isHealthy: Bool { components.allSatisfy { $0.status.isHealthy } }

    /// Whether the node listens, its log works, linearizable reads work on it, and its state keeps up.
    var isReady: Bool { components.allSatisfy { $0.status.isHealthy || !$0.isNeeded } }

    /// The member `components` of an object.
    func write(to writer: inout JSONWriter) {
        writer.object("components") { writer in
            for component in components {
                writer.object(component.name) { writer in
                    writer.member("healthy", component.status.isHealthy)
                    if case .unhealthy(let reason) = component.status {
                        writer.member("reason", reason)
                        if let cause = component.cause { writer.member("cause", cause.rawValue) }
                    }
                }
            }
        }
    }
}
