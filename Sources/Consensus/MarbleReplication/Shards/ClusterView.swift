package import MarbleRaft
package import NIOCore

/// The latest report of each member, as the root's leader has collected them.
package struct ClusterView: Sendable, Equatable {
    package struct Node: Sendable, Equatable {
        /// Nil if this leader has had none.
        package var report: NodeReport?
        /// How long ago the report came; without one, how long this leader has waited for it.
        package var silence: Duration
        /// Whether the report is recent.
        package var isLive: Bool
        /// Whether the leader considers the node stalled: it reports a stall that is not common to the cluster.
        package var isStalled: Bool = false
        /// The time that counts toward the repair of a stalled node. Short recoveries don't reset it.
        package var stalledTime: Duration = .zero
        /// How long the node has worked since then.
        package var recoveredTime: Duration = .zero

        /// Whether the node reports and makes progress.
        package var isWorking: Bool { isLive && !isStalled }

        package init(report: NodeReport?, silence: Duration = .zero, isLive: Bool = true) {
            self.report = report
            self.silence = silence
            self.isLive = isLive
        }
    }

    package var nodes: [RaftNodeID: Node]
    /// By shard: the highest `securedIndex` that the leader knows of. Empty while the shards aren't placed.
    package var securedIndexes: [RaftIndex] = []

    package init(nodes: [RaftNodeID: Node] = [:]) { self.nodes = nodes }

    /// The age from which a report or a view no longer shows which nodes are live.
    package static func lifetime(electionTimeout: Duration) -> Duration {
        max(electionTimeout * 3, .seconds(2))
    }

    /// The reports of the live nodes, by ascending ID.
    package var liveReports: [NodeReport] {
        nodes.values.filter(\.isLive).compactMap(\.report).sorted { $0.nodeID < $1.nodeID }
    }

    /// Those of the live nodes' reports whose nodes aren't stalled.
    package var workingReports: [NodeReport] {
        liveReports.filter { nodes[$0.nodeID]?.isWorking == true }
    }

    /// The live nodes that have a current copy of a shard.
    package func holders(of shard: Int) -> [RaftNodeID] {
        liveReports.filter { $0.held[shard] }.map(\.nodeID)
    }

    /// The holders to read a shard from. A stalled one is the last resort.
    package func sources(of shard: Int) -> [RaftNodeID] { preferringWorking(holders(of: shard)) }

    /// The nodes that aren't stalled, or all if there is no such node.
    package func preferringWorking(_ ids: [RaftNodeID]) -> [RaftNodeID] {
        let working: [RaftNodeID] = ids.filter { nodes[$0]?.isStalled != true }
        return working.isEmpty ? ids : working
    }

    /// The live node that leads a shard in the highest term that any live node knows, and its report of the shard.
    package func leader(of shard: Int) -> (nodeID: RaftNodeID, report: NodeReport.Shard)? {
        let reports = liveReports.compactMap { node in node[shard: shard].map { (node.nodeID, $0) }
        }
        let term = reports.map(\.1.term).max()
        return reports.first { $0.1.isLeader && $0.1.term == term }
    }

    /// The shards of which a live node has the last copy, and has it only in memory, so that a restart could lose it. That is a
    /// current copy that is not secured yet, or a stale copy of a shard that `marble recover` may have to continue from it.
    package func lastCopies(of nodeID: RaftNodeID) -> ShardSet {
        guard let node = nodes[nodeID], node.isLive, let own = node.report else { return [] }
        let stale: [Int] = own.shards.filter { $0.staleIndex > 0 && leader(of: $0.shard) == nil }
            .map(\.shard)
        let volatile: ShardSet = own.held.subtracting(own.secured).union(ShardSet(shards: stale))
        guard !volatile.isEmpty else { return [] }
        // A node that replays the creation of a table holds every shard, but reports a term only for its own.
        let elsewhere: [Int] = workingReports.filter { $0.nodeID != nodeID }.flatMap { other in
            other.shards.filter { $0.term > 0 && other.held[$0.shard] }.map(\.shard)
        }
        return volatile.subtracting(ShardSet(shards: elsewhere))
    }

    /// The highest commit index of a shard that any node has reported.
    package func commitIndex(of shard: Int) -> RaftIndex {
        nodes.values.compactMap { $0.report?[shard: shard]?.commitIndex }.max() ?? 0
    }

    /// The root index through which a majority of a shard's replicas has its rows durably. Until that includes an entry, the
    /// replicas may still need the entry, and the pieces that it links to.
    ///
    /// - Parameter witnesses: those of the root. They have no rows, so as many other replicas are needed, or all.
    package func securedIndex(of shard: Int, _ placement: ShardPlacement, witnesses: [RaftNodeID])
        -> RaftIndex
    {
        let indexes = placement.replicas.filter { !witnesses.contains($0) }.map { replica in
            nodes[replica]?.report.flatMap { $0.secured[shard] ? $0.appliedIndex : nil } ?? 0
        }.sorted(by: >)
        return indexes.prefix(placement.replicas.count / 2 + 1).last ?? 0
    }

    // MARK: Bytes

    package var encoded: ByteBuffer { encoded(withConditions: true) }

    /// - Parameter withConditions: false for a node that sent no condition, which can't read any.
    package func encoded(withConditions: Bool) -> ByteBuffer {
        var buffer = ByteBuffer()
        buffer.writeVarints([UInt64(securedIndexes.count)] + securedIndexes)
        for (id, node) in nodes.sorted(by: { $0.key < $1.key }) {
            let form: UInt64 = node.report == nil ? 0 : withConditions ? 2 : 1
            buffer.writeVarints([id, node.silence.wireMilliseconds, node.isLive ? 1 : 0, form])
            node.report?.write(to: &buffer)
            guard form == 2 else { continue }
            node.report?.condition.write(to: &buffer)
            buffer.writeVarints([
                node.isStalled ? 1 : 0, node.stalledTime.wireMilliseconds,
                node.recoveredTime.wireMilliseconds,
            ])
        }
        return buffer
    }

    /// Nil if the bytes are malformed.
    package init?(decoding bytes: ByteBuffer) {
        var buffer = bytes
        guard let count = buffer.readVarints(1)?.first, count <= ShardPool.countMax,
            let secured = buffer.readVarints(count)
        else { return nil }
        (nodes, securedIndexes) = ([:], secured)
        while buffer.readableBytes > 0 {
            guard let head = buffer.readVarints(4) else { return nil }
            let report = (1...2).contains(head[3]) ? NodeReport(reading: &buffer) : nil
            guard report != nil || head[3] == 0 else { return nil }
            var node: Node = Node(
                report: report, silence: .milliseconds(UInt32(clamping: head[1])),
                isLive: head[2] == 1)
            if head[3] == 2 {
                guard let condition = NodeCondition(reading: &buffer),
                    let stall = buffer.readVarints(3)
                else { return nil }
                node.report?.condition = condition
                node.isStalled = stall[0] == 1
                node.stalledTime = Duration(wireMilliseconds: stall[1])
                node.recoveredTime = Duration(wireMilliseconds: stall[2])
            }
            nodes[head[0]] = node
        }
    }
}
