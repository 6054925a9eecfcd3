internal import MarbleRaft
internal import NIOConcurrencyHelpers
internal import NIOCore

/// Gives a node's services safe access to what its groups know about placed shards, and fetches shards' files.
package struct ShardCustodian: Sendable {
    let shards: RaftShards
    let root: RaftGroup
    let peers: RaftPeers
    /// Shared by all of the node's fetches.
    let pace: NIOLockedValueBox<TransferPace>

    private static let pollInterval = Duration.milliseconds(20)

    /// Looks at the duties. Throws `stopped` unless the shards are running.
    package func duties<Value: Sendable>(_ read: @escaping @Sendable (ShardDuties) -> Value)
        async throws -> Value
    {
        try await root.eventLoop.submit {
            guard !root.isStopped, let coordinator = shards.coordinator else {
                throw RaftGroup.notRunning
            }
            return read(coordinator.duties)
        }.get()
    }

    /// A report with what Raft knows; the caller adds what the database knows.
    package func report() async throws -> NodeReport {
        try await root.eventLoop.submit {
            guard !root.isStopped else { throw RaftGroup.notRunning }
            var report = NodeReport(nodeID: peers.nodeID)
            report.isEligible =
                root.driver.core.mayVote && !root.published.withLockedValue(\.isSpaceLow)
            // What a restart would reach again.
            report.appliedIndex = min(root.driver.appliedIndex, root.driver.core.persistedIndex)
            report.shards = shards.coordinator?.duties.reports ?? []
            return report
        }.get()
    }

    /// Carries out the duties that need a snapshot.
    ///
    /// - Parameter empties: whether to free the logs of shards that this node has left, which is never urgent.
    package func runUpkeep(empties: Bool) async throws {
        try await ShardUpkeep(shards: shards, root: root, peers: peers).run(empties: empties)
    }

    /// Returns once a snapshot of the root that began after the call is durable.
    ///
    /// - Parameter regained: the shards whose missed pieces no longer keep the root from making one.
    /// - Throws: `unavailable` if none can begin, because of the missed pieces of other shards.
    package func makeRootSnapshot(forgettingMissesOf regained: ShardSet) async throws {
        let number = try await root.eventLoop.submit {
            shards.coordinator?.forgetMisses(of: regained)
            return root.driver.demandSnapshot()
        }.get()
        while try await !root.eventLoop.submit({
            guard !root.isStopped else { throw RaftGroup.notRunning }
            if root.driver.hasSnapshot(number, now: RaftGroup.now()) { return true }
            guard let missed = shards.coordinator?.duties.missed, !missed.isEmpty else {
                return false
            }
            throw RaftError(
                .unavailable,
                "this node keeps its last snapshot until other nodes have secured \(missed)")
        }).get() {
            try await Task.sleep(for: Self.pollInterval)
        }
    }

    /// Returns once a shard's snapshot may replace its log.
    func prepareToReplaceLog(of shard: Int) async throws {
        guard try await duties({ $0.needsRootSnapshot(beforeReplacing: shard) }) else { return }
        try await makeRootSnapshot(forgettingMissesOf: ShardSet(shard: shard))
    }

    /// Returns once a peer's snapshot of the root may replace this node's state, which makes its copies stale.
    func waitUntilDispensable() async throws {
        let deadline = ContinuousClock.now + root.changeTimeout
        while let needed = try? await duties({ $0.indispensable }), !needed.isEmpty {
            guard ContinuousClock.now < deadline else {
                throw RaftError(
                    .unavailable,
                    "this node's copy of \(needed) is needed for a majority, so it must catch up from the log; start the other replicas, or transfer the leadership to a node whose log reaches further back"
                )
            }
            try await Task.sleep(for: Self.pollInterval)
        }
    }

    /// Fetches a table file from a peer, from where an earlier attempt ended.
    ///
    /// - Parameters:
    ///   - bytesPerSecond: for all fetches together; 0 for no limit.
    ///   - received: is told the byte count of each part.
    package func fetch(
        _ file: RaftStateFile, from peer: RaftNodeID, bytesPerSecond: @escaping @Sendable () -> Int,
        received: @escaping @Sendable (Int) -> Void
    ) async throws {
        guard let stateMachine = root.fileStateMachine else { throw RaftGroup.notRunning }
        var download = peers.download(for: root)
        download.pause = { pause(after: $0, bytesPerSecond: bytesPerSecond()) }
        try await download.fetch(
            file, of: stateMachine, from: peers.endpoint(of: peer), received: received)
    }

    /// How long a fetch has to wait after it has received some bytes.
    package func pause(after byteCount: Int, bytesPerSecond: Int) -> Duration {
        pace.withLockedValue { pace in
            pace.bytesPerSecond = bytesPerSecond
            return pace.wait(after: byteCount, now: .now)
        }
    }
}
