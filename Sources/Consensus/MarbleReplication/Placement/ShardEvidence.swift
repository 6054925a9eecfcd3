import MarbleRaft

/// What the live members have reported about the shards, and which steps of a move that makes safe.
struct ShardEvidence {
    /// By how many entries a learner's commit index may trail the leader's. The two reports are from different times.
    private static let lagMax: RaftIndex = 4096

    private let roster: NodeRoster
    private let shardCount: Int
    /// Of the live members, including those that can't vote.
    let reports: [RaftNodeID: NodeReport]

    init(view: ClusterView, roster: NodeRoster, shardCount: Int) {
        self.roster = roster
        self.shardCount = shardCount
        reports = view.nodes.filter { $0.value.isLive && roster[$0.key].isMember }
            .compactMapValues(\.report)
    }

    /// The reports of a shard's members about the current generation of its log.
    func logs(of shard: Int, _ placement: ShardPlacement) -> [NodeReport.Shard] {
        (placement.replicas + placement.learners).compactMap { reports[$0]?[shard: shard] }
            .filter { $0.term >= placement.base.term }
    }

    /// The report of the leader in the highest known term.
    func leader(of shard: Int, _ placement: ShardPlacement) -> NodeReport.Shard? {
        let logs = logs(of: shard, placement)
        let term = logs.map(\.term).max()
        return logs.first { $0.isLeader && $0.term == term }
    }

    /// The size of the largest current copy; nil if no live node has a current copy.
    func byteCount(of shard: Int) -> UInt64? {
        reports.values.filter { $0.held[shard] }.map { $0[shard: shard]?.byteCount ?? 0 }.max()
    }

    /// Whether a node has reported a durable copy of the shard, in the current shard map.
    func hasSecured(_ node: RaftNodeID, _ shard: Int) -> Bool {
        reports[node].map { $0.shardCount == shardCount && $0.secured[shard] } ?? false
    }

    /// Whether a node can count toward the shard's quorum now.
    func isSound(_ node: RaftNodeID, _ shard: Int) -> Bool {
        roster[node].health == .live && (roster[node].isWitness || hasSecured(node, shard))
    }

    /// Whether a majority of the nodes is sound, and one of that majority has the rows.
    ///
    /// - Parameter index: the root entry that their copies must include.
    func isQuorum(_ replicas: [RaftNodeID], _ shard: Int, through index: RaftIndex = 0) -> Bool {
        let sound: [RaftNodeID] = replicas.filter {
            isSound($0, shard) && (roster[$0].isWitness || reports[$0]?.appliedIndex ?? 0 >= index)
        }
        return 2 * sound.count > replicas.count && sound.contains { !roster[$0].isWitness }
    }

    /// Whether the shard's leader has committed the replicas as its voters.
    func hasCommittedReplicas(_ shard: Int, _ placement: ShardPlacement) -> Bool {
        leader(of: shard, placement)?.voters.sorted() == placement.replicas
    }

    /// Whether a learner has a durable copy, and keeps up with the shard's leader.
    func hasCaughtUp(_ node: RaftNodeID, _ shard: Int, _ placement: ShardPlacement) -> Bool {
        guard isSound(node, shard), let leader = leader(of: shard, placement),
            let own = reports[node]?[shard: shard], own.term == leader.term, own.commitIndex > 0
        else { return false }
        return leader.commitIndex - min(own.commitIndex, leader.commitIndex) <= Self.lagMax
    }
}
