package import MarbleRaft

/// Keeps the nodes' latest reports during one term of the root's leader, and makes the cluster's view of them.
package struct ReportCollector: Sendable {
    private struct Entry {
        var report: NodeReport?
        var time: RaftInstant
        /// How long the node had been silent at that time.
        var silence = Duration.zero
        /// How old that knowledge was. It doesn't count as silence, because the cluster may have had no leader to report to.
        var age = Duration.zero
    }

    private var entries: [RaftNodeID: Entry] = [:]
    private var securedIndexes: [RaftIndex]
    /// The nodes in the previous view, which carry the time that they have been stalled.
    private var previous: (nodes: [RaftNodeID: ClusterView.Node], time: RaftInstant)
    private let liveness: Duration

    /// How often a node reports.
    package static func interval(electionTimeout: Duration) -> Duration {
        min(max(electionTimeout / 2, .milliseconds(150)), .milliseconds(500))
    }

    /// - Parameters:
    ///   - view: the last one that this node got from an earlier leader.
    ///   - age: how long ago that was.
    package init(
        after view: ClusterView?, age: Duration, electionTimeout: Duration, now: RaftInstant
    ) {
        liveness = ClusterView.lifetime(electionTimeout: electionTimeout)
        securedIndexes = view?.securedIndexes ?? []
        previous = (view?.nodes ?? [:], now)
        entries = (view?.nodes ?? [:]).mapValues {
            Entry(report: $0.report, time: now, silence: $0.silence, age: age)
        }
    }

    package mutating func receive(_ report: NodeReport, now: RaftInstant) {
        entries[report.nodeID] = Entry(report: report, time: now)
    }

    /// - Parameter members: the root's latest.
    package mutating func view(
        of members: RaftMembers, repairDelay: Duration = .zero, now: RaftInstant
    ) -> ClusterView {
        entries = entries.filter { members[$0.key] != nil }
        var view = ClusterView()
        for id in members.members.map(\.nodeID) {
            let entry = entries[id] ?? Entry(time: now)
            entries[id] = entry
            let waited = max(now.nanoseconds, entry.time.nanoseconds) - entry.time.nanoseconds
            let silence = entry.silence + .nanoseconds(waited)
            view.nodes[id] = ClusterView.Node(
                report: entry.report, silence: silence,
                isLive: entry.report != nil && silence + entry.age < liveness)
        }
        let witnesses = members.membership.witnesses
        judgeStalls(in: &view, witnesses: witnesses, repairDelay: repairDelay, now: now)
        for (shard, placement) in (members.shardPool?.placements ?? []).enumerated() {
            if shard == securedIndexes.count { securedIndexes.append(0) }
            securedIndexes[shard] = max(
                securedIndexes[shard], view.securedIndex(of: shard, placement, witnesses: witnesses)
            )
        }
        view.securedIndexes = securedIndexes
        return view
    }

    private mutating func judgeStalls(
        in view: inout ClusterView, witnesses: [RaftNodeID], repairDelay: Duration, now: RaftInstant
    ) {
        let time: RaftInstant = max(now, previous.time)
        let elapsed: Duration = min(
            .nanoseconds(time.nanoseconds - previous.time.nanoseconds), liveness)
        for (id, var node) in view.nodes {
            if let known = previous.nodes[id] {
                (node.stalledTime, node.recoveredTime) = (known.stalledTime, known.recoveredTime)
                node.isStalled = known.isStalled
                node.accrue(elapsed, repairDelay: repairDelay)
            }
            // A node that falls silent keeps its verdict, so that its repair doesn't start over.
            if node.isLive, let condition = node.report?.condition {
                node.isStalled =
                    condition.stall != nil
                    && condition.isStalled(
                        among: view.liveReports.filter {
                            $0.nodeID != id && !witnesses.contains($0.nodeID)
                        }.map(\.condition))
            }
            view.nodes[id] = node
        }
        previous = (view.nodes, time)
    }
}
