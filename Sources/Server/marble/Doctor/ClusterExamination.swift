import Foundation
import MarbleConnector
import MarbleEnvironment
import MarbleFlight
import MarbleServer
import NIOCore

/// Lists the findings of a cluster's assessment, and adds advice on its settings and machines.
struct ClusterExamination: Sendable {
    private typealias DataNode = (endpoint: String, lag: Int64, metrics: NodeMetrics)

    private static let voterCountMax = 7
    private static let metricsTimeLimit: Duration = .seconds(15)

    var overview: ClusterOverview
    /// By node ID; of the nodes that answer.
    var metrics: [Int64: NodeMetrics]
    /// The node whose machine and settings are examined, too.
    var examinedNodeID: Int64?
    var now = Date()

    /// Asks all nodes.
    static func fetch(
        _ overview: ClusterOverview, _ configuration: FlightClientConfiguration
    ) async -> ClusterExamination {
        let endpoints = overview.nodes.filter { $0.status != nil }.map(\.member)
        let metrics = await withTaskGroup(of: (Int64, NodeMetrics?).self) { tasks in
            for member in endpoints {
                tasks.addTask {
                    let metrics = try? await NodeStatus.act(
                        "metrics", .init(), at: member.endpoint, configuration,
                        timeLimit: metricsTimeLimit)
                    return (member.nodeID, metrics.map(NodeMetrics.init))
                }
            }
            return await tasks.reduce(into: [Int64: NodeMetrics]()) { $0[$1.0] = $1.1 }
        }
        return ClusterExamination(overview: overview, metrics: metrics)
    }

    /// The overview's facts, and those that only metrics have.
    private var facts: ClusterFacts {
        var facts: ClusterFacts = ClusterFacts(overview)
        for (position, node) in overview.nodes.enumerated() {
            func count(_ name: String) -> UInt64? {
                metrics[node.member.nodeID]?.total(name).flatMap { UInt64(exactly: $0) }
            }
            if let free = count("data_disk_free_bytes"), let size = count("data_disk_bytes") {
                facts.nodes[position].disk = (free, size)
            }
            // Version 0.3 reports damage nowhere else.
            if facts.nodes[position].symptoms.damagedFileCount == 0 {
                facts.nodes[position].symptoms.damagedFileCount = Int(
                    clamping: count("table_files_damaged") ?? 0)
            }
        }
        return facts
    }

    var findings: [Finding] {
        let facts: ClusterFacts = facts
        let assessment: ClusterAssessment = ClusterAssessment(facts)
        let found: ClusterFindings = ClusterFindings(assessment)
        var findings: [Finding] = members + found.root + [found.copies] + found.faults
        findings += agreement + NetworkExamination(overview).findings
        findings += ExpiryExamination(overview: overview).findings
        findings += BootstrapExamination(overview: overview).findings
        findings += AccessListExamination(overview: overview).findings
        if let shards = overview.shards {
            if assessment.areShardsServed { findings.append(.good("shards", shards.summary)) }
            findings += found.shards + found.lags
            findings +=
                ShardExamination(overview: overview, shards: shards, metrics: metrics).findings
        }
        for (node, facts) in zip(overview.nodes, facts.nodes) {
            findings += health(node, facts, found)
            if let metrics = metrics[node.member.nodeID] { findings += machine(node, metrics) }
        }
        return findings + found.diskSpace + views
    }

    /// Also queries the state of the sources and sinks, and the transactions that keep files, if there are any.
    func findings(with configuration: FlightClientConfiguration) async -> [Finding] {
        let transactions = TransactionExamination(overview: overview, metrics: metrics)
        var findings: [Finding] = await self.findings + transactions.findings(with: configuration)
        guard let newest else { return findings }
        for role in ConnectorRole.allCases where newest.metrics.total("\(role)s") ?? 0 > 0 {
            findings += await ConnectorExamination(role: role).findings(
                at: newest.endpoint, configuration)
        }
        return findings
    }

    private var views: [Finding] {
        // Only the leader knows for which healthy views an expiry waits. A witness reports no views.
        let leading = overview.leader.flatMap { metrics[$0.nodeID] }
        let source = (leading?.total("views") ?? 0) > 0 ? leading : newest?.metrics
        return source.map { ViewExamination(metrics: $0).findings } ?? []
    }

    /// The data node that has applied the most entries.
    private var newest: DataNode? {
        let candidates: [DataNode] = overview.nodes.compactMap { node in
            guard !node.member.isWitness, let status = overview.ownStatus(node) else { return nil }
            return metrics[node.member.nodeID].map {
                (node.member.endpoint, overview.lag(status), $0)
            }
        }
        return candidates.min { $0.lag < $1.lag }
    }

    // MARK: The cluster

    private var members: [Finding] {
        var findings: [Finding] = []
        func warn(_ text: String, _ remedy: String) {
            findings.append(.warning("cluster", text, remedy))
        }
        let voterCount = overview.nodes.count(where: \.member.isVoter)
        if let leader = overview.leader {
            findings.insert(
                .good(
                    "cluster",
                    "\"\(overview.clusterID)\" has \(overview.nodes.count) \(overview.nodes.count == 1 ? "node" : "nodes"); node \(leader.nodeID) leads"
                ), at: 0)
        }
        let voters = overview.nodes.filter(\.member.isVoter)
        if voterCount > 1, voters.count(where: { !$0.member.isWitness }) == 1 {
            warn(
                "only one voting node stores tables; if it is lost, all data is lost",
                "add another data node, and promote it")
        }
        if voterCount > Self.voterCountMax {
            warn(
                "the cluster has \(voterCount) voters; every write waits for a majority of them, so more than \(Self.voterCountMax) add latency for little gain",
                "keep at most \(Self.voterCountMax) voters, and leave further nodes as learners, which store and lead shards too"
            )
        } else if voterCount == 1 {
            warn(
                "with one voting node, the cluster is unavailable while that node is down",
                overview.nodes.count >= 3
                    ? "for fault tolerance, promote two learners"
                    : "for fault tolerance, grow to three nodes, and promote the learners")
        } else if voterCount % 2 == 0 {
            warn(
                "\(voterCount) voting nodes survive the loss of \(voterCount / 2 - 1), the same as \(voterCount - 1) voting nodes",
                "add or remove one voter")
        }
        return findings
    }

    /// What should be the same on all nodes.
    private var agreement: [Finding] {
        let statuses = overview.nodes.compactMap { node in
            node.status.map { (node.member.nodeID, $0) }
        }
        var findings: [Finding] = []
        func compare(_ name: String, _ remedy: String, _ value: (NodeStatus) -> String?) {
            let values = statuses.compactMap { nodeID, status in value(status).map { (nodeID, $0) }
            }
            guard Set(values.map(\.1)).count > 1 else { return }
            let list = values.map { "\($1.isEmpty ? "unset" : $1) on node \($0)" }
                .joined(separator: ", ")
            findings.append(.warning("settings", "\(name) differs: \(list)", remedy))
        }
        compare("the version", "finish the upgrade, one node at a time") { $0.version }
        for setting in Set(statuses.flatMap(\.1.settings.keys)).sorted() {
            let remedy =
                switch NodeSetting(rawValue: setting) {
                case .shardReplicaCount:
                    "set the same value on all nodes; the cluster uses the highest among its live nodes, and drops replicas while those nodes are down"
                case .repairDelay: "set the same value on all nodes; the cluster uses the leader's"
                case .leaderZone:
                    "set the same value on all nodes, and restart them one at a time; until then, leaders may be in any zone"
                default: "set the same value on all nodes, and restart them one at a time"
                }
            compare(setting, remedy) { $0.settings[setting] }
        }
        // Against the first one, as this machine's own clock may be the wrong one.
        let clocks = statuses.compactMap { nodeID, status in status.clock.map { (nodeID, $0) } }
        guard let (firstID, first) = clocks.first else { return findings }
        for (nodeID, clock) in clocks.dropFirst() {
            let difference = clock.seconds - first.seconds
            guard abs(difference) - clock.uncertainty - first.uncertainty > 1 else { continue }
            findings.append(
                .warning(
                    "clocks",
                    "node \(nodeID)'s clock is \(Self.seconds(abs(difference))) \(difference > 0 ? "ahead of" : "behind") node \(firstID)'s, which affects log timestamps and the expiry of rows, certificates and tokens",
                    "run chrony or another time synchronization service on both machines"))
        }
        return findings
    }

    private static func seconds(_ count: Double) -> String {
        count < 120 ? String(format: "%.1f s", count) : "\(Int(count / 60)) minutes"
    }

    // MARK: A node

    private func health(
        _ node: ClusterOverview.Node, _ facts: ClusterFacts.Node, _ found: ClusterFindings
    ) -> [Finding] {
        var findings: [Finding] = found.checks(of: facts)
        if case .silent = facts.presence, node.member.nodeID == examinedNodeID {
            findings[0].remedy = found.remedy(
                forSilent: facts, first: "start the node; if it exits, its log gives the reason")
        }
        guard findings.isEmpty, let status = overview.ownStatus(node), status.isReady else {
            return findings
        }
        let part = node.member.isWitness ? "ready, as a witness without tables," : "ready"
        var text: String = "\(part) at \(node.member.endpoint)"
        if case let lag = overview.lag(status), lag > 1000 { text += ", \(lag) entries behind" }
        text +=
            facts.symptoms.scrubAgeMilliseconds.map {
                "; last complete scrub \(durationText(milliseconds: $0)) ago"
            } ?? "; not scrubbed yet"
        return [.good("node \(facts.id)", text)]
    }

    private func machine(_ node: ClusterOverview.Node, _ metrics: NodeMetrics) -> [Finding] {
        let subject = "node \(node.member.nodeID)"
        var findings: [Finding] = []
        let syncs = "log_sync_duration_seconds"
        if metrics.count(syncs) >= 20 {
            findings += Self.syncs(
                subject, seconds: (metrics.total(syncs) ?? 0) / metrics.count(syncs))
        }
        if let open = metrics.total("process_open_fds"),
            let most = metrics.total("process_max_fds"), open > 0.8 * most
        {
            findings.append(
                .warning(
                    subject, "\(Int(open)) of \(Int(most)) file descriptors are in use",
                    "raise the limit: LimitNOFILE in the systemd unit, or ulimit -Hn"))
        }
        if let end = metrics.total("flight_server_certificate_expiry_timestamp_seconds"), end > 0 {
            findings += Self.certificate(subject, Date(timeIntervalSince1970: end), now: now)
        }
        if let files = metrics.total("table_files"),
            let most = metrics.total("process_max_mappings"), files > 0.5 * most
        {
            findings.append(
                .warning(
                    subject,
                    String(
                        format:
                            "table files use %.0f of the %.0f memory mappings that a process may have",
                        files, most),
                    "raise the limit: sysctl vm.max_map_count=1048576"))
        }
        findings += Self.heldFiles(subject, metrics)
        if (metrics.total("credentials_reload_failures_total") ?? 0) > 0 {
            findings.append(
                .warning(
                    subject,
                    "a changed certificate, key or access list failed to load at least once since the node started",
                    "check the node's log for the file and whether it has been loaded since"))
        }
        return findings
    }

    /// Any read keeps files for a moment, so they are reported only if a read is stalled or has taken long.
    private static func heldFiles(_ subject: String, _ metrics: NodeMetrics) -> [Finding] {
        let byteCount: Double = metrics.total("table_files_held_bytes") ?? 0
        let age: Double = metrics.total("table_files_held_seconds") ?? 0
        let stalledCount = Int(metrics.total("reads_stalled") ?? 0)
        guard byteCount > 0, stalledCount > 0 || age >= 60 else { return [] }
        return [
            .warning(
                subject,
                "reads and transactions have kept \(byteText(Int(byteCount))) of obsolete table files on the disk for \(seconds(age)); stalled reads: \(stalledCount)",
                "close abandoned readers and transactions; the node cancels a stalled read after stalled_read_timeout_ms, and an idle transaction after an hour"
            )
        ]
    }

    // MARK: Limits that a node's own machine is examined by, too

    static func syncs(_ subject: String, seconds: Double) -> [Finding] {
        guard seconds > 0.02 else { return [] }
        return [
            .warning(
                subject,
                String(format: "disk sync latency is %.0f ms", seconds * 1000),
                "use a local SSD for data_dir, and don't share it with other programs that write; every commit waits for a sync"
            )
        ]
    }

    static func certificate(_ subject: String, _ end: Date, now: Date) -> [Finding] {
        let days = Int((end.timeIntervalSince(now) / 86_400).rounded(.down))
        let remedy = "renew the certificate; the node loads the new file without a restart"
        if days < 0 { return [.problem(subject, "its certificate has expired", remedy)] }
        guard days < 30 else { return [] }
        return [.warning(subject, "its certificate expires in \(days) days", remedy)]
    }
}
