/// A component of a node that reports its health.
#if hasAttribute(nonexhaustive)
    @nonexhaustive(warn)
#endif
public enum HealthComponent: Sendable, Hashable {
    /// The transport: whether the node is listening on its endpoint.
    case transport
    /// The Raft group as a whole. Reported only while the server isn't running.
    case raft
    /// The log on the disk.
    case log
    /// Whether a leader is known, and confirms linearizable reads.
    case leader
    /// The state machine: whether it keeps up with committed entries.
    case state
    /// The connection to a peer, by its endpoint.
    case peer(String)
}

extension HealthComponent: CustomStringConvertible {
    /// The name in JSON and messages: `log`, `peer HOST:PORT`.
    public var description: String {
        switch self {
        case .transport: "transport"
        case .raft: "raft"
        case .log: "log"
        case .leader: "leader"
        case .state: "state"
        case .peer(let endpoint): "peer \(endpoint)"
        }
    }
}

/// The health of a component.
public enum HealthStatus: Sendable, Equatable {
    /// The component is working.
    case healthy
    /// The component isn't working. The reason describes the problem and what to check.
    case unhealthy(reason: String)

    /// Whether the component is working.
    public var isHealthy: Bool { self == .healthy }
}
