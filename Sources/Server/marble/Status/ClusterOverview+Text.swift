import MarbleJSON
import MarbleServer

extension ClusterOverview {
    /// The overview for people: a line for each node, then what is wrong with the cluster.
    var table: String {
        var rows = [
            ["NODE", "ENDPOINT", "ROLE", "TERM", "COMMIT", "APPLIED", "LAG", "HEALTH"]
        ]
        for node in nodes {
            let identity = [String(node.member.nodeID), node.member.endpoint]
            guard let status = node.status else {
                rows.append(
                    identity + [
                        node.isReachable ? "refuses" : "unreachable", "-", "-", "-", "-",
                        node.failure?.message ?? "-",
                    ])
                continue
            }
            guard isOwn(status, node.member) else {
                let claim =
                    "identifies itself as node \(status.nodeID) of cluster \(status.clusterID)"
                rows.append(identity + ["-", "-", "-", "-", "-", claim])
                continue
            }
            rows.append(
                identity + [
                    node.part(status), String(status.term),
                    String(status.commitIndex), String(status.appliedIndex), String(lag(status)),
                    health(status),
                ])
        }
        let lines = TextTable(rows: addingShardColumns(to: rows, after: "LAG")).lines
        let summaries = [
            findings.votersText, findings.copiesText, shards?.summary, shards?.balance?.summary,
        ].compactMap(\.self)
        return [["cluster \(clusterID)"], lines, networkLines, summaries, problems].joined()
            .joined(separator: "\n")
    }

    /// Inserts each node's number of shard leaders and its shard lag, if the cluster has shards, and its number of
    /// replicas, if they are distributed.
    ///
    /// - Parameter rows: a header, and one row for each of `nodes`.
    func addingShardColumns(to rows: [[String]], after header: String) -> [[String]] {
        guard let shards, let position = rows.first?.firstIndex(of: header) else { return rows }
        let isDistributed = shards.balance != nil
        let cells = nodes.map { node -> [String] in
            let placement = shards.placement(of: node.member.nodeID).map { placement in
                placement.state == .draining
                    ? "\(placement.replicaCount) (draining)" : "\(placement.replicaCount)"
            }
            let replicas = isDistributed ? [placement ?? "-"] : []
            guard let status = ownStatus(node) else { return replicas + ["-", "-"] }
            return replicas + [
                String(shards.leaderCount(of: status.nodeID)),
                String(shards.lag(status).entryCount),
            ]
        }
        let head = (isDistributed ? ["REPLICAS"] : []) + ["SHARDS LED", "SHARD LAG"]
        return zip(rows, [head] + cells).map { row, cells in
            row[...position] + cells + row[(position + 1)...]
        }
    }

    private func health(_ status: NodeStatus) -> String {
        // A ready node can do without some of its peers, which have lines of their own.
        let reasons: [String] = findings.failures(of: UInt64(clamping: status.nodeID))
            .filter { !status.isReady || !$0.name.hasPrefix("peer ") }.map {
                "\($0.name): \($0.reason)"
            }
        let verdict = status.isReady ? "ready" : "not ready"
        return reasons.isEmpty ? verdict : "\(verdict); \(reasons.joined(separator: "; "))"
    }

    /// The overview for programs.
    var json: String {
        JSONWriter.line { writer in
            writer.member("cluster_id", clusterID)
            writer.member("healthy", assessment.isHealthy)
            Self.write(leader: leader, to: &writer)
            writer.member("may_fail", assessment.root.spareCount)
            writer.member(assessment)
            writer.key("problems")
            writer.array(problems) { $0.value($1) }
            writer.member("nodes", objects: nodes) { write($1, to: &$0) }
            shards?.write(to: &writer)
        }
    }

    static func write(leader: NodeStatus.Leader?, to writer: inout JSONWriter) {
        writer.key("leader")
        guard let leader else { return writer.null() }
        writer.object { writer in
            writer.member("node_id", leader.nodeID)
            writer.member("endpoint", leader.endpoint)
        }
    }

    private func write(_ node: Node, to writer: inout JSONWriter) {
        writer.member("node_id", node.member.nodeID)
        writer.member("endpoint", node.member.endpoint)
        writer.member("kind", node.kind)
        if node.member.isWitness { writer.member("witness", true) }
        writer.member("reachable", node.status != nil)
        if let status = node.status {
            writer.member("cluster_id", status.clusterID)
            writer.member("role", status.role)
            writer.member("term", status.term)
            Self.write(leader: status.leader, to: &writer)
            writer.member("commit_index", status.commitIndex)
            writer.member("applied_index", status.appliedIndex)
            if let index = status.firstIndex { writer.member("first_index", index) }
            writer.member("last_index", status.lastIndex)
            writer.member("lag", lag(status))
            if isOwn(status, node.member) { shards?.writeMembers(of: status, to: &writer) }
            if let network = status.network {
                writer.key("network")
                network.write(to: &writer)
            }
            writer.member("ready", status.isReady)
            writer.key("reasons")
            writer.object { writer in
                for problem in status.health.failures {
                    writer.member(problem.name, problem.reason)
                }
            }
        }
        if let failure = node.failure { writer.member("error", failure.message) }
    }
}
