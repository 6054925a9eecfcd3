internal import Logging
internal import MarbleRaft
internal import MarbleReplication
internal import NIOConcurrencyHelpers

/// Runs a node's fetches: selects their sources, limits their number and bandwidth, and backs off after failures.
final class FetchScheduler: Sendable {
    /// By shard.
    private struct State {
        var running: [Int: (fetch: ShardFetch, task: Task<Void, Never>)] = [:]
        /// How many attempts in a row have failed, and when the next may begin.
        var failures: [Int: (count: Int, retryTime: Instant)] = [:]
    }

    /// For changes of the copies, which wait for the apply thread.
    let worker: any BlockingWorker
    private let node: NodeContext
    private let state = NIOLockedValueBox(State())
    private let pace = NIOLockedValueBox(TransferPace())

    init(_ node: NodeContext) {
        (self.node, worker) = (node, node.runtime.makeWorker(name: "marble-fetch"))
    }

    var progress: [Int: ShardFetch.Progress] {
        state.withLockedValue { $0.running }.mapValues { $0.fetch.progress.withLockedValue { $0 } }
    }

    func cancel(except kept: ShardSet) {
        let running = state.withLockedValue { $0.running }
        for shard in running.keys.sorted() where !kept[shard] { running[shard]?.task.cancel() }
    }

    /// Cancels the fetches from stalled nodes that another holder can serve.
    func leaveStalledSources(in view: ClusterView) {
        for (shard, (fetch, task)) in state.withLockedValue({ $0.running }).sorted(by: {
            $0.key < $1.key
        })
        where view.nodes[fetch.source]?.isStalled == true
            && !view.sources(of: shard).contains(fetch.source)
        {
            task.cancel()
        }
    }

    /// Does nothing if the shard is being fetched, or has to wait.
    func begin(_ shard: Int, holders: [RaftNodeID], in pool: ShardPool) {
        let leader: RaftNodeID? = node.raft.shards?.leaders.dropFirst(shard).first ?? nil
        let others: [RaftNodeID] = node.runtime.shuffled(holders.filter { $0 != node.id })
        let sources: [RaftNodeID] = node.directory.nearestFirst(
            pool.leastBusyFirst(others, holding: shard, leader: leader))
        state.withLockedValue { state in
            let (count, retryTime): (Int, Instant) = state.failures[shard] ?? (0, node.runtime.now)
            guard !sources.isEmpty, state.running[shard] == nil, retryTime <= node.runtime.now,
                state.running.count < PlacementPlanner.smallCopyCountMax
            else { return }
            let source: RaftNodeID = sources[count % sources.count]
            let fetch = ShardFetch(
                shard: shard, source: source, node: node, worker: worker, pause: pause)
            state.running[shard] = (
                fetch, node.runtime.spawn { await self.run(fetch, attempt: count + 1) }
            )
        }
    }

    private func pause(after byteCount: Int) -> Duration {
        pace.withLockedValue { pace in
            pace.bytesPerSecond = node.replicas.moveBytesPerSecond
            return pace.wait(after: byteCount, now: node.runtime.now)
        }
    }

    private func run(_ fetch: ShardFetch, attempt: Int) async {
        var metadata: Logger.Metadata = ["shard": "\(fetch.shard)", "from": "\(fetch.source)"]
        var failureCount: Int = attempt
        do { if try await fetch.run() { failureCount = 0 } } catch {
            metadata["error"] = "\(error)"
        }
        metadata["bytes"] = "\(fetch.progress.withLockedValue { $0.received })"
        // The pause after a success lets the next inventory show it.
        let retryTime: Instant = node.runtime.now + .milliseconds(500 << min(failureCount, 5))
        state.withLockedValue {
            precondition(
                $0.running[fetch.shard]?.fetch.source == fetch.source,
                "a shard has one fetch at a time")
            ($0.running[fetch.shard], $0.failures[fetch.shard]) = (nil, (failureCount, retryTime))
        }
        node.logger.log(
            level: failureCount > 2 ? .warning : .info,
            failureCount == 0 ? "copied a shard" : "copying a shard is incomplete, and will resume",
            metadata: metadata)
    }
}
