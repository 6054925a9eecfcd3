internal import MarbleRaft

/// What clients have asked nodes, and weren't told the outcome of.
struct OpenCalls {
    enum Call: Hashable {
        case proposal(token: UInt64)
        case read(client: Int, operation: UInt64)
    }

    private var processes: [Call: (node: RaftNodeID, incarnation: UInt64)] = [:]

    mutating func begin(_ call: Call, on node: SimulatedNode) {
        processes[call] = (node.id, node.incarnation)
    }

    mutating func end(_ call: Call) { processes[call] = nil }

    func hasProposal(on node: SimulatedNode) -> Bool {
        processes.contains { call, process in
            guard case .proposal = call else { return false }
            return process == (node.id, node.incarnation)
        }
    }

    /// How many calls wait for processes that run. Those of others are never answered.
    func count(where isRunning: (RaftNodeID, UInt64) -> Bool) -> Int {
        processes.values.count { isRunning($0.node, $0.incarnation) }
    }
}
