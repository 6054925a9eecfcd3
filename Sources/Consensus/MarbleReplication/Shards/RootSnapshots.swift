package import MarbleRaft

/// Orders the root's snapshots and the replacement of shards' logs, so that a restart can always rebuild the node's copies.
package struct RootSnapshots: Sendable {
    private let host: any ShardHost

    private static let pollInterval: Duration = .milliseconds(20)
    /// Several rounds of the reports that secure a missed piece, unless the election timeout is long.
    private static let securingTimeMin: Duration = .seconds(5)

    package init(_ host: any ShardHost) { self.host = host }

    /// Returns once a snapshot that began after the call is durable.
    ///
    /// - Parameters:
    ///   - regained: the shards whose missed pieces no longer keep the root from making one.
    ///   - awaitsSecuring: whether to wait for other nodes to secure the pieces that this node has missed. Under steady writes, a
    ///     shard whose log lags nearly always has such a piece. A peer's request can't wait, and uses an older snapshot instead.
    ///   - isFutile: whether the state machine can't make a snapshot, however long the caller waits.
    /// - Throws: `unavailable` if none can begin, because of that or of missed pieces that are not secured in time.
    package func make(
        forgettingMissesOf regained: ShardSet, awaitsSecuring: Bool = true,
        unless isFutile: @Sendable () -> Bool = { false }
    ) async throws {
        let (number, deadline) = try await host.withDrivers { root, coordinator, now in
            coordinator?.forgetMisses(of: regained)
            let patience = max(Self.securingTimeMin, root.configuration.core.electionTimeout * 4)
            return (root.demandSnapshot(), now.advanced(by: awaitsSecuring ? patience : .zero))
        }
        while try await !host.withDrivers({ root, coordinator, now in
            if root.hasSnapshot(number, now: now) { return true }
            // A piece that is missed later doesn't affect a snapshot that has begun.
            if now < deadline || root.isWritingSnapshot(number) { return false }
            guard let missed = coordinator?.duties.missed, !missed.isEmpty else { return false }
            throw RaftError(
                .unavailable,
                "this node keeps its last snapshot until other nodes have secured \(missed)")
        }) {
            if isFutile() { throw RaftError(.unavailable, "this node can't make a snapshot") }
            try await host.sleep(for: Self.pollInterval)
        }
    }

    /// In a distributed database, returns once the snapshots of some shards may replace their logs.
    ///
    /// - Throws: `unavailable` if the root has yet to apply pieces from those logs.
    package func prepareToReplaceLogs(of shards: ShardSet) async throws {
        let (isNeeded, isCurrent): (Bool, Bool) = try await host.duties {
            (shards.shards.contains(where: $0.needsRootSnapshot), $0.hasAppliedPlacements)
        }
        guard isNeeded else { return }
        guard isCurrent else {
            throw RaftError(.unavailable, "this node is still replaying the log of \(shards)")
        }
        try await make(forgettingMissesOf: shards)
    }

    /// Returns once this node has a snapshot that is as new as a peer's: its own, or the peer's.
    package func coverNewest(of peer: RaftNodeID) async throws {
        let index: RaftIndex = try await host.newestSnapshot(of: nil, at: peer).name.index
        while true {
            switch try await host.withDrivers({ root, _, now in root.cover(index, now: now) }) {
            case .covered: return
            case .pending: break
            case .behind:
                // The peer keeps only its newest snapshot.
                let name: SnapshotStore.Name = try await host.newestSnapshot(of: nil, at: peer).name
                try await host.withDrivers { $0.skip(to: name, from: peer, now: $2) }
            }
            try await host.sleep(for: .milliseconds(100))
        }
    }
}
