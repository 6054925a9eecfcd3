internal import MarbleDB
internal import MarbleEnvironment
internal import MarbleRaft
internal import MarbleReplication
internal import NIOCore

/// Fetches, secures and drops a node's copies of shards, as the server's `ShardKeeper` and `ShardFetch` do.
final class SimulatedKeeper {
    /// A holder's capture of a shard, which keeps its files.
    private struct Lease {
        var holder: ShardProcess
        var sections: ShardSections
        var chunks: [ByteBuffer]
    }

    private unowned let process: ShardProcess
    private let settings: PlacementProfile
    private var fetching: ShardSet = []
    private var retryTimes: [Int: VirtualNanoseconds] = [:]
    private var isSecuring = false
    private var world: ShardWorld { process.world }

    init(_ process: ShardProcess, settings: PlacementProfile) {
        (self.process, self.settings) = (process, settings)
    }

    func keep(_ inventory: LocalShards.Inventory) {
        guard let layout = inventory.layout, let local = process.tables?.database.localShards,
            let duties = process.coordinator?.duties
        else { return }
        if !inventory.unsecured.isEmpty, !isSecuring {
            secure(inventory.held.intersection(inventory.unsecured), local)
        }
        guard let pool = process.pool, pool.count == layout.shardCount else { return }
        let own = pool.shards(of: process.id)
        let lacking = own.subtracting(inventory.held)
        local.keepFiles(of: lacking)
        let dropped = inventory.present.subtracting(own).shards.filter {
            duties.mayDrop($0, staleIndex: inventory.staleIndexes[$0])
        }
        if !dropped.isEmpty {
            local.drop(ShardSet(shards: dropped), of: layout)
            changedCopies("drops \(dropped)", .copyDropped)
        }
        guard let view = process.agent?.view else { return }
        for shard in lacking.subtracting(fetching).shards {
            let holders = view.holders(of: shard).filter { $0 != process.id }
            guard duties.isFollowing(shard, commitIndex: view.commitIndex(of: shard)),
                !holders.isEmpty, retryTimes[shard] ?? 0 <= world.now,
                fetching.count < PlacementPlanner.smallCopyCountMax
            else { continue }
            fetch(shard, from: world.random.pick(holders), local)
        }
    }

    private func changedCopies(_ action: String, _ situation: ShardSituation) {
        world.note("node \(process.id) \(action) at \(process.root.driver.appliedIndex)")
        world.meet(situation)
        world.checker.checkState(of: process, at: process.root.driver.appliedIndex)
        world.didStep(process.machine)
    }

    private func secure(_ regained: ShardSet, _ local: LocalShards) {
        local.beginSecuring()
        guard settings.plantedBug != .securesWithoutSnapshot else { return endSecuring(local) }
        isSecuring = true
        process.makeRootSnapshot(forgettingMissesOf: regained) { [self] isMade in
            if isMade { endSecuring(local) }
            isSecuring = false
        }
    }

    /// Snapshots are frequent, so only a crash right after this step tests that its own snapshot has the copies.
    private func endSecuring(_ local: LocalShards) {
        local.endSecuring()
        world.checker.checkState(of: process, at: process.root.driver.appliedIndex)
        guard !world.isHealed, world.random.chance(1, in: 8) else { return }
        world.after(0) { [machine = process.machine] in machine.crash() }
    }

    // MARK: Fetching

    private func fetch(_ shard: Int, from source: RaftNodeID, _ local: LocalShards) {
        fetching[shard] = true
        func end() {
            local.endFetch(of: shard)
            fetching[shard] = false
            retryTimes[shard] = world.now + .milliseconds(500)
        }
        local.beginFetch(of: shard)
        process.catchUp { [self] isCurrent in
            guard isCurrent else { return end() }
            local.beginFetch(of: shard)
            RemoteCall<Lease>.make(from: process, to: source, timeout: .seconds(1)) {
                $1(Self.capture(shard, on: $0))
            } completion: { [self] lease in
                guard let lease else { return end() }
                take(lease, of: shard, local, then: end)
            }
        }
    }

    private static func capture(_ shard: Int, on holder: ShardProcess) -> Lease? {
        guard let tables = holder.tables, shard < tables.database.shardLayout?.shardCount ?? 0,
            let sections = try? tables.database.localShards.sections(of: shard)
        else { return nil }
        tables.finishFiles()
        var chunks: [ByteBuffer] = []
        guard !holder.machine.disk.isStopped, (try? sections.write { chunks.append($0) }) != nil
        else { return nil }
        return Lease(holder: holder, sections: sections, chunks: chunks)
    }

    private func take(
        _ lease: Lease, of shard: Int, _ local: LocalShards, then end: @escaping () -> Void
    ) {
        guard let tables = process.tables,
            let files = try? local.missingFiles(of: shard, in: lease.chunks)
        else { return end() }
        let install = { [self] in
            do { try local.install(lease.chunks, of: shard) } catch {
                world.note("node \(process.id) can't install shard \(shard): \(error)")
            }
            end()
            guard local.inventory.held[shard] else { return world.meet(.fetchRepeated) }
            changedCopies("has fetched shard \(shard) from node \(lease.holder.id)", .copyFetched)
        }
        world.within(settings.fetchTimeMax, in: process) { [self] in
            guard lease.holder.isRunning,
                world.network.carries(from: lease.holder.id, to: process.id),
                (try? tables.copy(files, from: lease.holder.tables)) != nil
            else { return end() }
            guard tables.database.lastApplied < lease.sections.index else { return install() }
            process.catchUp { $0 ? install() : end() }
        }
    }
}
