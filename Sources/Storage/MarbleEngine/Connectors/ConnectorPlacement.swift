internal import MarbleDB
internal import MarbleRaft

/// Decides which node runs each connector (`docs/internals/connectors.md`). Nodes with the same inputs agree.
struct ConnectorPlacement: Sendable {
    let connectors: [ConnectorDefinition]
    /// The reports of the nodes that are alive.
    let reports: [RaftNodeID: ConnectorNodeReport]

    /// A node that has stored fewer reports may be restarting repeatedly, so no running connector moves to it.
    private static let steadyReportCount: UInt64 = 6

    /// By the ID of each connector that needs a node: the node that should claim it.
    var claims: [String: RaftNodeID] {
        var (loads, claims): ([RaftNodeID: Int], [String: RaftNodeID]) = (loads, [:])
        for connector in connectors where connector.needsProcess && !isPlaced(connector) {
            guard
                let node = candidates(for: connector).min(by: {
                    (loads[$0] ?? 0, $0) < (loads[$1] ?? 0, $1)
                })
            else { continue }
            claims[connector.id] = node
            loads[node, default: 0] += 1
        }
        return claims
    }

    /// The connector that should leave its node for one with at least two fewer. Only one moves at a time.
    var surplus: ConnectorDefinition? {
        guard claims.isEmpty else { return nil }
        let loads = loads
        let movable: [ConnectorDefinition] = connectors.filter { connector in
            guard connector.phase == .running, !connector.isPaused, !connector.recopies,
                let node = connector.node
            else { return false }
            return candidates(for: connector).contains {
                loads[$0, default: 0] + 2 <= loads[node, default: 0]
                    && reports[$0]?.count ?? 0 >= Self.steadyReportCount
            }
        }
        // The fullest node goes first. Another one might have to take a connector back, and each move is a restart.
        return movable.min { loads[$0.node ?? 0, default: 0] > loads[$1.node ?? 0, default: 0] }
    }

    /// Whether its node is alive, and can run it.
    func isPlaced(_ connector: ConnectorDefinition) -> Bool {
        connector.node.map(candidates(for: connector).contains) ?? false
    }

    /// Why no node can run a connector; nil if one can.
    func obstacle(to connector: ConnectorDefinition) -> String? {
        guard !reports.isEmpty, candidates(for: connector).isEmpty else { return nil }
        let all = reports.keys.sorted().map {
            (node: $0, text: reports[$0]?.obstacles[connector.workID] ?? "")
        }
        return all.allSatisfy { $0.text == all[0].text }
            ? all[0].text
            : "no node can run it: "
                + all.map { "on node \($0.node), \($0.text)" }.joined(separator: ". ")
    }

    private func candidates(for connector: ConnectorDefinition) -> [RaftNodeID] {
        reports.filter { $0.value.obstacles[connector.workID] == nil }.keys.sorted()
    }

    private var loads: [RaftNodeID: Int] {
        connectors.filter(\.needsProcess).reduce(into: [:]) { loads, connector in
            if let node = connector.node, isPlaced(connector) { loads[node, default: 0] += 1 }
        }
    }
}
