internal import MarbleDB

/// Names the node in the errors of one process, because a failed connector has no node, and each node has its own secrets.
struct ErrorOrigin: Sendable {
    private let nodeID: UInt64
    /// The names of the secrets that the other system has yet to accept.
    private var untriedSecrets: [String]

    init(of connector: ConnectorDefinition, on nodeID: UInt64) {
        self.nodeID = nodeID
        untriedSecrets = Set(connector.secrets.values).sorted()
    }

    /// Receives the events of the process in their order.
    mutating func added(to event: ConnectorDefinition.Event) -> ConnectorDefinition.Event {
        switch event {
        case .established: untriedSecrets = []
        case .retrying(let message): return .retrying(message + note(naming: untriedSecrets))
        case .failed(let message): return .failed(message + note(naming: untriedSecrets))
        case .crashed(let message): return .crashed(message + note(naming: []))
        case .recopied, .removed: break
        }
        return event
    }

    private func note(naming secrets: [String]) -> String {
        guard !secrets.isEmpty else { return " (reported by node \(nodeID))" }
        let noun: String = secrets.count == 1 ? "secret" : "secrets"
        return
            " (reported by node \(nodeID), which used its \(noun) \(secrets.joined(separator: ", ")))"
    }
}
