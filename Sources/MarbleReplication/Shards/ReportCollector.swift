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
        liveness = max(electionTimeout * 3, .seconds(2))
        securedIndexes = view?.securedIndexes ?? []
        entries = (view?.nodes ?? [:]).mapValues {
            Entry(report: $0.report, time: now, silence: $0.silence, age: age)
        }
    }

    package mutating func receive(_ report: NodeReport, now: RaftInstant) {
        entries[report.nodeID] = Entry(report: report, time: now)
    }

    /// - Parameter members: the root's latest.
    package mutating func view(of members: RaftMembers, now: RaftInstant) -> ClusterView {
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
        for (shard, placement) in (members.shardPool?.placements ?? []).enumerated() {
            if shard == securedIndexes.count { securedIndexes.append(0) }
            securedIndexes[shard] = max(
                securedIndexes[shard], view.securedIndex(of: shard, placement, witnesses: witnesses)
            )
        }
        view.securedIndexes = securedIndexes
        return view
    }
}
