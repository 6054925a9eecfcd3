internal import Logging
internal import MarbleCluster
internal import MarbleDB
internal import MarbleRaft
internal import NIOConcurrencyHelpers

/// Makes this node's copies match the placement: fetches the shards that it lacks, secures them with a snapshot, and drops those
/// that have moved away.
final class ShardKeeper: Sendable {
    private struct Progress {
        var receivedByteCount = 0
        var expectedByteCount = 0
        var task: Task<Void, Never>?
    }

    private struct State {
        var fetches: [Int: Progress] = [:]
        /// By shard: how many attempts in a row haven't brought it, and when the next may begin.
        var failures: [Int: (count: Int, retryTime: ContinuousClock.Instant)] = [:]
        var isSecuring = false
    }

    private let database: Database
    private let router: LeaderRouter
    private let settings: LiveSettings
    private let logger: Logger
    private let thread = BlockingThread(name: "marble-fetch")
    private let state = NIOLockedValueBox(State())

    init(_ database: Database, router: LeaderRouter, settings: LiveSettings, logger: Logger) {
        self.database = database
        self.router = router
        self.settings = settings
        self.logger = logger
    }

    /// By shard.
    var progress: [Int: (received: Int, expected: Int)] {
        state.withLockedValue {
            $0.fetches.mapValues { ($0.receivedByteCount, $0.expectedByteCount) }
        }
    }

    func stop() {
        for fetch in state.withLockedValue({ $0.fetches.values }) { fetch.task?.cancel() }
    }

    /// Begins what is due.
    func keep(_ inventory: LocalShards.Inventory, _ shards: RaftShards) async throws {
        guard let layout = inventory.layout else { return }
        if !inventory.unsecured.isEmpty {
            secure(regained(inventory, layout, shards), shards)
        }
        guard let pool = shards.pool, pool.count == layout.shardCount else { return }
        let own = pool.shards(of: router.nodeID)
        let lacking = own.subtracting(inventory.held)
        database.localShards.keepFiles(of: lacking)
        for (shard, fetch) in state.withLockedValue({ $0.fetches }) where !own[shard] {
            fetch.task?.cancel()
        }
        try await drop(inventory.present.subtracting(own), inventory, shards)
        guard let view = router.directory.view else { return }
        for shard in lacking.shards {
            let commitIndex = view.commitIndex(of: shard)
            guard
                try await shards.custodian.duties({
                    $0.isFollowing(shard, commitIndex: commitIndex)
                })
            else { continue }
            fetch(shard, shards)
        }
    }

    private func drop(_ foreign: ShardSet, _ inventory: LocalShards.Inventory, _ shards: RaftShards)
        async throws
    {
        guard !foreign.isEmpty else { return }
        let dropped = try await shards.custodian.duties { duties in
            ShardSet(
                shards: foreign.shards.filter {
                    duties.mayDrop($0, staleIndex: inventory.staleIndexes[$0])
                })
        }
        guard !dropped.isEmpty, let layout = inventory.layout else { return }
        try await thread.run { [database] in database.localShards.drop(dropped, of: layout) }
        logger.debug(
            "dropped copies of shards that are on other nodes",
            metadata: ["shards": "\(dropped.shards)"])
    }

    /// A piece that was missed before a split had rows of both halves, so the lower half counts only with the upper one.
    private func regained(
        _ inventory: LocalShards.Inventory, _ layout: ShardLayout, _ shards: RaftShards
    ) -> ShardSet {
        let lacking = (shards.pool?.shards(of: router.nodeID) ?? []).subtracting(inventory.held)
        let incomplete =
            layout.splitCount == 0
            ? [] : lacking.converted(from: layout.shardCount, to: layout.shardCount / 2)
        return inventory.held.intersection(inventory.unsecured).subtracting(incomplete)
    }

    private func secure(_ regained: ShardSet, _ shards: RaftShards) {
        let wasSecuring = state.withLockedValue { state in
            defer { state.isSecuring = true }
            return state.isSecuring
        }
        guard !wasSecuring else { return }
        Task {
            database.localShards.beginSecuring()
            // If it fails, it is due again.
            if (try? await shards.custodian.makeRootSnapshot(forgettingMissesOf: regained)) != nil {
                database.localShards.endSecuring()
            }
            state.withLockedValue { $0.isSecuring = false }
        }
    }

    private func fetch(_ shard: Int, _ shards: RaftShards) {
        let holders = router.directory.view?.holders(of: shard).filter { $0 != router.nodeID } ?? []
        // A leader has more to do than a follower.
        let leader = shards.leaders.dropFirst(shard).first ?? nil
        let sources = router.directory.nearestFirst(
            holders.shuffled().sorted { $0 != leader && $1 == leader })
        state.withLockedValue { state in
            let failures = state.failures[shard] ?? (0, .now)
            guard !sources.isEmpty, state.fetches[shard] == nil, failures.retryTime <= .now,
                state.fetches.count < PlacementPlanner.smallCopyCountMax
            else { return }
            let fetch = ShardFetch(
                shard: shard, source: sources[failures.count % sources.count], database: database,
                router: router, custodian: shards.custodian, thread: thread,
                bytesPerSecond: { [settings] in settings.read(\.moveBytesPerSecond) },
                progress: { [state = self.state] received, expected in
                    state.withLockedValue {
                        $0.fetches[shard]?.receivedByteCount &+= received
                        $0.fetches[shard]?.expectedByteCount &+= expected
                    }
                })
            state.fetches[shard] = Progress(task: Task { await run(fetch) })
        }
    }

    private func run(_ fetch: ShardFetch) async {
        var metadata: Logger.Metadata = ["shard": "\(fetch.shard)", "from": "\(fetch.source)"]
        var isHeld = false
        do {
            try await fetch.run()
            isHeld = try await thread.run { [database] in
                database.localShards.inventory.held[fetch.shard]
            }
        } catch {
            metadata["error"] = "\(error)"
        }
        let failureCount = state.withLockedValue { state in
            metadata["bytes"] =
                "\(state.fetches.removeValue(forKey: fetch.shard)?.receivedByteCount ?? 0)"
            let count = isHeld ? 0 : (state.failures[fetch.shard]?.count ?? 0) + 1
            // The pause after a success lets the next inventory show it.
            state.failures[fetch.shard] = (count, .now + .milliseconds(500) * (1 << min(count, 5)))
            return count
        }
        logger.log(
            level: failureCount > 2 ? .warning : .info,
            isHeld ? "copied a shard" : "copying a shard is incomplete, and will resume",
            metadata: metadata)
    }
}
