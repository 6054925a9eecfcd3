internal import MarbleEnvironment
internal import MarbleRaft

/// Judges a group's health by what it publishes.
struct GroupHealth {
    let published: RaftGroup.Published
    let config: RaftClusterConfig
    /// The data directory and the node that it belongs to, for messages.
    let storageName: String
    let now: RaftInstant
    /// Where the peers are that a node with a new directory waits for before it votes.
    var awaitedEndpoints: [String] = []
    /// Whether the leader is a witness, which leads until another member has all entries.
    var isLedByWitness = false

    private var readsWork: Bool {
        guard let last = published.reads.lastSuccess else { return false }
        return last.advanced(by: ReadCheck.validity(config)) > now
    }

    var log: HealthStatus {
        if let failure = published.failure { return .unhealthy(reason: failure.message) }
        if let failure = published.readFailure {
            return .unhealthy(
                reason: "committed entries can't be read from \(storageName): \(failure.message)")
        }
        if let cause = published.stall?.cause, cause == .hungDisk || cause == .slowDisk {
            return .unhealthy(
                reason:
                    "the node is stalled, because \(cause.summary); check the device of \(storageName)"
            )
        }
        guard published.isSpaceLow else { return .healthy }
        return .unhealthy(
            reason:
                """
                the log has no room in \(storageName): free space on that disk or drop a \
                table, or raise the limit of open files if the node's log reports that it \
                was reached
                """
        )
    }

    /// Whether a leader is known and confirms reads.
    var leader: HealthStatus {
        guard let leaderID = published.leaderID else {
            guard awaitedEndpoints.isEmpty else {
                return .unhealthy(
                    reason:
                        """
                        no leader is known; a new cluster needs all its nodes for the first \
                        election: start \(awaitedEndpoints.joined(separator: ", ")). If the cluster \
                        has never run, new_cluster (--new-cluster) lets a majority bootstrap it. \
                        Otherwise this node has lost its data directory and must join as a new \
                        member
                        """
                )
            }
            return .unhealthy(
                reason: "no leader is known; check that a majority of the nodes is up and reachable"
            )
        }
        // A read that waits for entries to be applied was confirmed: the leader works, and the state
        // machine has to catch up.
        if readsWork || published.reads.awaitedIndex != nil { return .healthy }
        guard !isLedByWitness else {
            return .unhealthy(
                reason:
                    """
                    node \(leaderID), a witness, leads until a node with tables has all \
                    entries; if this persists, start the node that is down, which has the \
                    missing entries
                    """
            )
        }
        let time =
            published.reads.lastSuccess == nil
            ? "yet" : "in the last \(ReadCheck.validity(config))"
        return .unhealthy(
            reason:
                """
                node \(leaderID) leads, but no linearizable read has succeeded on this node \
                \(time); check that a majority of the nodes is up and reachable from this \
                node
                """
        )
    }

    /// Whether the state machine keeps up with what is committed.
    var state: HealthStatus {
        let applied = published.appliedIndex
        let target = max(published.commitIndex, published.reads.awaitedIndex ?? 0)
        let lag = target - min(applied, target)
        let isBehind = published.reads.awaitedIndex != nil && !readsWork
        guard lag > config.snapshotDistance || isBehind && lag > 0 else { return .healthy }
        var reason =
            "\(lag) committed entries are not applied yet (applied \(applied) of \(target)); "
        reason +=
            published.installFailure.map { "the leader's snapshot can't be installed: \($0)" }
            ?? (published.awaitsBackfill
                ? "a shard needs log entries that the leader no longer has, so this node requests them from the others; if that persists, start the nodes that are down, because nothing is rebuilt without them"
                : "the node is catching up, wait for it")
        if let byteCount = published.fetchedByteCount {
            reason += " (it has fetched \(byteText(byteCount)) of the leader's snapshot)"
        }
        return .unhealthy(reason: reason)
    }
}
