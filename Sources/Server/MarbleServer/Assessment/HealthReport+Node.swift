internal import MarbleCluster
internal import MarbleDB
internal import MarbleEngine
internal import MarbleFlight
internal import MarbleStore

extension HealthReport {
    init(notServing reason: String) {
        self.init()
        add("\(HealthComponent.raft)", .unhealthy(reason: reason), isNeeded: true)
    }

    /// Observes this node, without waiting for its disk, its Raft loop or its apply thread.
    init(_ router: LeaderRouter) {
        guard let raft = try? router.raft() else {
            self.init(notServing: "the node is starting; wait until it is ready")
            return
        }
        self.init(witness: router.isWitness ? true : nil)
        for (component, status) in raft.health {
            let isPeer: Bool = if case .peer = component { true } else { false }
            add("\(component)", status, isNeeded: !isPeer)
        }
        for endpoint in raft.secondClusterEndpoints {
            components["\(HealthComponent.peer(endpoint))"]?.cause =
                ErrorReason.secondCluster.rawValue
        }
        for path in raft.transport.paths { add("path \(path.address)", path.health) }
        if let (open, max, _) = raft.transport.connections {
            add(
                "connections",
                failure: open < max
                    ? nil
                    : "\(open) connections are open, and new clients are refused above \(max); close idle connections, or raise the node's open file limit (ulimit -n)"
            )
        }
        add("rdma", raft.transport.network.rdmaHealth)
        add("tables", failure: Self.tablesFailure(router.node.database.storage))
        add("vote", failure: Self.voteFailure(raft))
        for link in raft.brokenLinks { add(link, router) }
        var symptoms = Symptoms(router.node.condition)
        let obsoleteCount = router.node.database.storage.damageReporter.obsoleteFileCount
        symptoms.damagedFileCount = max(symptoms.damagedFileCount - obsoleteCount, 0)
        condition = symptoms
        condition?.hasLostVote = raft.learnerReason != nil
        if let stall = condition?.stall, condition?.isDiskFull == false, isReady {
            add("state", failure: stall, isNeeded: true)
        }
    }

    /// - Parameter isNeeded: whether the node can't serve clients without the component.
    mutating func add(_ name: String, failure: String?, isNeeded: Bool = false) {
        components[name] = Component(healthy: failure == nil, reason: failure)
        healthy = healthy != false && failure == nil
        ready = ready != false && (failure == nil || !isNeeded)
    }

    private mutating func add(_ name: String, _ status: HealthStatus?, isNeeded: Bool = false) {
        switch status {
        case nil: break
        case .healthy?: add(name, failure: nil)
        case .unhealthy(let reason)?: add(name, failure: reason, isNeeded: isNeeded)
        }
    }

    /// A link affects readiness only if it has no relay and its peer leads a shard, because partitioned writes fail then.
    private mutating func add(_ link: PeerRoutes.BrokenLink, _ router: LeaderRouter) {
        let report: NodeReport? = router.directory.view?.nodes[link.peer]?.report
        let route: String =
            link.relay.map { "traffic is relayed through node \($0)" }
            ?? "no member can relay its traffic"
        add(
            "link \(router.node.raft.endpoint(of: link.peer))",
            failure:
                "the link from node \(router.nodeID) to node \(link.peer) is broken, and \(route); check the network and its firewalls",
            isNeeded: link.relay == nil && report?.shards.contains(where: \.isLeader) == true)
    }

    private static func tablesFailure(_ storage: TableStorage) -> String? {
        let (reports, shownCountMax): ([String], Int) = (storage.damageReporter.reports, 10)
        var reasons: [String] = Array(reports.prefix(shownCountMax))
        if reports.count > shownCountMax {
            reasons.append("the node's log names all \(reports.count) damaged tables")
        }
        if let failure = storage.filesFailure {
            reasons.append(
                "new rows stay in memory because table files can't be written: \(failure.message)")
        }
        if let failure = OverflowFiles.failure { reasons.append(failure) }
        for table in storage.tablesAwaitingJournalSpace.prefix(shownCountMax) {
            reasons.append(
                "deletes and truncations free no space until the changes of table \"\(table)\" are written; add disk space, or discard those changes: drop the table's incremental materialized views, reset its keep_changes, and release all pins"
            )
        }
        return reasons.isEmpty ? nil : reasons.joined(separator: "; ")
    }

    private static func voteFailure(_ raft: RaftServer) -> String? {
        if let reason = raft.learnerReason {
            return
                "the node is a learner, which replicates and serves reads but doesn't vote: \(reason)"
        }
        let awaited: [String] = raft.endpointsAwaitedLate
        guard !awaited.isEmpty else { return nil }
        return
            "the cluster was bootstrapped without this node, which can't vote until it has contacted all members; start \(awaited.joined(separator: ", ")), or remove the members that are permanently unavailable"
    }
}
