import MarbleServer

/// Compares the access lists that the nodes have loaded. The cluster does not replicate them.
struct AccessListExamination: Sendable {
    private typealias Group = (list: AccessListSummary, nodeIDs: [Int64])

    private static let subject: String = "access"

    let overview: ClusterOverview

    var findings: [Finding] {
        let reporting: [NodeStatus] = overview.ownStatuses.filter { $0.accessList != .unreported }
        let lacking: [Int64] = reporting.filter { $0.accessList == .absent }.map(\.nodeID)
        guard reporting.count > 1, lacking.count < reporting.count else { return [] }
        let groups: [Group] = Self.groups(of: reporting)
        let withholding: [Int64] = reporting.filter { $0.accessList == .withheld }.map(\.nodeID)
        var findings: [Finding] = []
        if !lacking.isEmpty {
            findings.append(
                .warning(
                    Self.subject,
                    "unlike the other nodes, \(lacking.listed(as: "node", "has", "have")) no access list, so clients may need no credentials there",
                    "set auth_tokens_path on all nodes"))
        }
        if groups.count > 1 {
            findings.append(Self.difference(between: groups))
        } else if let group = groups.first, withholding.isEmpty, lacking.isEmpty {
            let nodes: String = group.nodeIDs.listed(as: "node")
            findings.append(.good(Self.subject, "\(nodes) have the same access list"))
        }
        if !withholding.isEmpty {
            let nodes: String = withholding.listed(as: "node")
            findings.append(
                .warning(
                    Self.subject,
                    "the access lists were not compared on \(nodes), where these credentials lack the role admin for the whole cluster",
                    groups.isEmpty
                        ? "run marble doctor as an administrator to compare them"
                        : "other nodes grant that role, so copy the correct access list to all nodes"
                ))
        }
        return findings
    }

    /// The nodes with equal lists, in the order of their first nodes.
    private static func groups(of statuses: [NodeStatus]) -> [Group] {
        var groups: [Group] = []
        for status in statuses {
            guard case .loaded(let list) = status.accessList else { continue }
            if let position = groups.firstIndex(where: { $0.list == list }) {
                groups[position].nodeIDs.append(status.nodeID)
            } else {
                groups.append((list: list, nodeIDs: [status.nodeID]))
            }
        }
        return groups
    }

    private static func difference(between groups: [Group]) -> Finding {
        let parts: [String] = groups.map { (group: Group) -> String in
            let count: Int = group.list.entryCount
            let nodes: String = group.nodeIDs.listed(as: "node")
            return "one with \(count) \(count == 1 ? "entry" : "entries") on \(nodes)"
        }
        return .warning(
            subject,
            "the nodes have loaded different access lists, so a revoked credential may still work on some: \(parts.joined(separator: "; "))",
            "unless a change is still being copied, copy the correct file to auth_tokens_path on all nodes; a password that was hashed separately for each node also counts as a difference"
        )
    }
}
