internal import MarbleDB
internal import MarbleEnvironment
internal import MarbleRaft
internal import MarbleReplication
internal import Synchronization

/// Decides which views of this node's rounds the holders of shards refresh, and takes the snapshots of those rounds.
final class ShardRefreshes: Sendable {
    /// A view of a round.
    typealias Member = (refresher: ViewRefresher, hasReaders: Bool)

    /// After the holders have failed to refresh a view, so many of its rounds don't ask them, which bounds the wasted work.
    private static let skippedRoundCount: Int = 4
    /// A build needs staging tables, which only pay off for so many times the size of a large refresh.
    private static let buildFactor: Int = 8

    let holder: ShardRefresher
    /// By the ID of a view: how many rounds remain to be skipped.
    private let skips: Mutex<[String: Int]> = Mutex([:])
    private let fallbacks: Atomic<Int> = Atomic(0)
    private let superseded: Atomic<Int> = Atomic(0)

    private var node: NodeContext { holder.parker.node }

    private var isEnabled: Bool {
        node.database.isDistributed && node.database.mayOptimize(with: .shardRefreshes)
    }

    init(holder: ShardRefresher) { self.holder = holder }

    /// How many refreshes this node has computed alone after asking the holders.
    var fallbackCount: Int { fallbacks.load(ordering: .relaxed) }

    /// How many rounds did not ask the holders, because another refresh had committed while they took their cuts.
    var supersededCount: Int { superseded.load(ordering: .relaxed) }

    func noteFallback(of view: MaterializedView) {
        fallbacks.add(1, ordering: .relaxed)
        let views = node.database.catalog.views
        skips.withLock { skips in
            skips = skips.filter { views[id: $0.key] != nil }
            skips[view.id] = Self.skippedRoundCount
        }
    }

    /// Has another node run a round in which partial results would be combined, if it is its turn. Returns nil unless it has.
    func passOn(_ plan: RoundPlan, _ members: [Member], by evaluator: any ViewEvaluator)
        async throws -> RoundTurns.Result?
    {
        let turns = RoundTurns(node: node)
        guard isEnabled, turns.mayPassOn(plan, members.map(\.refresher)),
            let state = try? node.database.reader.state(
                of: Set(members.flatMap(\.refresher.tables)).sorted(), allowsCaseVariants: true),
            let combined = members.first(where: { refresher, hasReaders in
                isLarge(refresher, builds: false)
                    && evaluator.placement(
                        of: refresher.view, in: state.byOwnNames, hasReaders: hasReaders)
                        == .combined
            })
        else { return nil }
        return try await turns.passOn(
            plan, refreshCount: Int(clamping: combined.refresher.progress.position.refreshCount))
    }

    /// Takes a round's snapshot, and has the holders begin their work on it.
    ///
    /// - Parameter members: in the order in which the round evaluates them.
    /// - Returns: nil if one node refreshes all views.
    func begin(_ members: [Member], reading tables: [String], by evaluator: any ViewEvaluator)
        async throws -> (snapshot: DatabaseState, round: ShardRound?)?
    {
        guard isEnabled, let shards = node.raft.shards,
            let term = shards.rootTerm, shards.count == node.database.shardLayout?.shardCount,
            let version = try? await evaluator.version(),
            case let large = members.filter({
                isLarge($0.refresher, builds: $0.refresher.needsBuild(for: version))
                    && !skipsRound(of: $0.refresher.view)
            }),
            !large.isEmpty
        else { return nil }
        func placed(in state: DatabaseState) -> [ShardRound.View] {
            large.compactMap { refresher, hasReaders in
                let (view, position) = (refresher.view, refresher.progress.position)
                let starts = view.sources.map { position.index(in: $0.table) }
                let placement = evaluator.placement(of: view, in: state, hasReaders: hasReaders)
                guard !refresher.needsBuild(for: version) else {
                    // Holders reduce the rows for any other build as they do for a query.
                    guard placement == .shards else { return nil }
                    let tables = view.ownTables.map { _ in holder.stager.newName() }
                    return ShardRound.View(
                        id: view.id, starts: starts, isCombined: false, stagingTables: tables)
                }
                guard placement == .shards || placement == .combined,
                    starts.allSatisfy(node.database.hasKeptShards)
                else { return nil }
                return ShardRound.View(
                    id: view.id, starts: starts, isCombined: placement == .combined)
            }
        }
        guard
            !placed(
                in: try node.database.reader.state(of: tables, allowsCaseVariants: true).byOwnNames
            ).isEmpty
        else { return nil }
        // A shard's leader parks the pieces without a further hop, and the leaders are spread evenly.
        let leaders = shards.targets.enumerated().map { shard, leader in
            leader.flatMap {
                $0 == node.id || node.directory.likelyHolders(of: shard).contains($0) ? $0 : nil
            }
        }
        let reads = ReadView(node)
        var builder = CutBuilder(reads: reads, names: tables, defersSizes: true)
        builder.helpers = Set(leaders.compactMap(\.self)).subtracting([node.id])
        let cut = try await builder.consistent()
        var snapshot = cut.local
        if snapshot.hasMissingShards { snapshot.remote = CutShards(cut, reads: reads) { $0 } }
        // The cut may have the rows of a later position, to which the holders would apply the same changes again.
        guard !members.contains(where: \.refresher.isSuperseded) else {
            superseded.add(1, ordering: .relaxed)
            return (snapshot, nil)
        }
        let views = placed(in: snapshot)
        guard !views.isEmpty, let assignment = cut.assignment(preferring: leaders, own: node.id)
        else {
            return (snapshot, nil)
        }
        guard try await createStagingTables(for: views, in: snapshot) else {
            return (snapshot, nil)
        }
        let requests = assignment.mapValues {
            ShardRefreshRequest(
                views: views, shards: $0.shards, shardCount: leaders.count, rootTerm: term,
                evaluatorVersion: version)
        }
        return (snapshot, ShardRound(requests, in: cut, holder: holder))
    }

    /// Returns false, and leaves none, if one of them can't be created.
    private func createStagingTables(for views: [ShardRound.View], in snapshot: DatabaseState)
        async throws -> Bool
    {
        do {
            for own in views {
                guard let names = own.stagingTables,
                    let view = snapshot.objects.materializedViews[id: own.id]
                else { continue }
                let empty = ViewRefresh(
                    view, changes: nil, ofShards: snapshot, in: node.database, step: nil)
                for (source, name) in zip(try await empty.writtenRows(), names) {
                    try await holder.stager.create(name, for: source)
                }
            }
            return true
        } catch {
            holder.stager.discard(views.flatMap { $0.stagingTables ?? [] })
            try Task.checkCancellation()
            return false
        }
    }

    /// Whether a view has enough rows or changes to gain from several nodes, and nothing but its plan can prevent that.
    private func isLarge(_ refresher: ViewRefresher, builds: Bool) -> Bool {
        let (view, progress, catalog) = (refresher.view, refresher.progress, node.database.catalog)
        let byteCount =
            builds
            ? catalog.partitionedByteCount(ofSourcesOf: view) / Self.buildFactor
            : catalog.partitionedBacklogByteCount(of: view, at: progress.position)
        guard byteCount >= max(node.database.drafting.shardRefreshByteCountMin, 1),
            progress.report?.error == nil, catalog.obstacle(toSharingRefreshOf: view) == nil
        else { return false }
        return builds
            || view.isPublished && progress.position.index > 0
                && !view.sources.contains {
                    $0.isRenamed(after: progress.position.index(in: $0.table))
                }
    }

    /// Whether the holders have recently failed to refresh a view. Each call counts as one of its rounds.
    private func skipsRound(of view: MaterializedView) -> Bool {
        skips.withLock { skips in
            guard let count = skips[view.id] else { return false }
            skips[view.id] = count > 1 ? count - 1 : nil
            return true
        }
    }
}
