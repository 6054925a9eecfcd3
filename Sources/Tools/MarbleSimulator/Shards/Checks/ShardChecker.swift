internal import MarbleDB
internal import MarbleRaft
internal import MarbleReplication
internal import NIOCore

/// Compares what nodes commit, apply, answer and discard with the committed logs and the model of the tables.
final class ShardChecker {
    private struct Copies: Hashable {
        var index: RaftIndex
        var shards: ShardSet?
    }

    /// False for a run that only measures. The model copies the tables at every entry.
    var isEnabled = true
    var log = CommittedLogs()
    var history = BatchHistory()
    private unowned let world: ShardWorld
    /// Whether any node's database is distributed.
    private var isDistributed = false
    private var model = TableModel()
    /// By transmission, whether it has taken effect, or was reported to have none.
    private var haveEffect: [Int: Bool] = [:]
    private var stateHashes: [Copies: UInt64] = [:]
    /// By node, the last link that was counted as awaited.
    private var awaitedLinks: [RaftNodeID: RaftLink] = [:]

    init(world: ShardWorld) { self.world = world }

    /// To be called after each flush of a replica.
    func observe(_ replica: GroupReplica) {
        guard isEnabled else { return }
        let (shard, commitIndex) = (replica.shard, replica.driver.core.commitIndex)
        do throws(InvariantViolation) {
            while case let next = RaftIndex(log.entries(of: shard).count + 1), next <= commitIndex {
                let entry = try log.commit(
                    term: replica.driver.core.term(at: next) ?? 0, shard: shard)
                if shard == nil { try addToModel(entry) }
            }
        } catch {
            return world.fail(error.invariant, "\(replica.name): \(error.detail)")
        }
        if commitIndex > 0,
            replica.driver.core.term(at: commitIndex)
                != log.entries(of: shard)[Int(commitIndex) - 1].term
        {
            world.fail(.stateMachineSafety, "\(replica.name) commits another entry \(commitIndex)")
        }
        if let link = replica.driver.awaitedLink { countWait(for: link, in: replica.process) }
    }

    private func addToModel(_ entry: RaftEntry) throws(InvariantViolation) {
        let resolved: RaftEntry = log.resolved(at: entry.index)
        world.hash(entry)
        if resolved.kind == .command, CommandOperation.all(in: resolved.payload).contains(.checked)
        {
            world.meet(.verdictLogged)
        }
        if resolved.attachments.count > 1 { world.meet(.batchInSeveralShards) }
        let inlinedShard: Int? = log.inlinedPiece(at: entry.index)?.shard
        if inlinedShard != nil { world.meet(.batchInlined) }
        if let workload = world.workload { return workload.committed(resolved) }
        guard !log.pieces(of: resolved).isEmpty else { return model.skipEntry() }
        guard let linked = log.batch(of: resolved) else {
            throw .init(
                invariant: .linksResolve,
                detail: "entry \(entry.index) links to pieces of several batches")
        }
        let shard = inlinedShard ?? RaftLinks.split(entry.payload)?.trailer.links.first?.shard
        switch try model.apply(linked, command: resolved.payload, in: shard) {
        case .applied:
            world.meet(.batchCommitted)
            record(linked.batch, hasEffect: true)
        case .repeated: world.meet(.batchRepeated)
        case .refused: world.meet(.batchRefused)
        }
    }

    private func countWait(for link: RaftLink, in process: ShardProcess) {
        guard awaitedLinks.updateValue(link, forKey: process.id) != link else { return }
        let term = process.replica(of: link.shard)?.driver.core.term(at: link.index)
        if term != link.term { world.meet(term == nil ? .linkAwaited : .linkOtherTerm) }
    }

    /// Counts entries that the root's leader is about to refuse.
    func countLateness(of payloads: [ByteBuffer], in term: RaftTerm) {
        guard let trailer: RaftLinks = payloads.first.flatMap(RaftLinks.split)?.trailer else {
            return
        }
        guard trailer.rootTerm == term else { return world.meet(.otherTerm) }
        if trailer.links.contains(where: { $0.index <= log.floors[$0.shard] ?? 0 }) {
            world.meet(.lateForFloor)
        }
    }

    /// - Parameter request: of `commitPieces`. Each item is a number, a length and a record, or is empty between two streams.
    func countSituations(in request: ByteBuffer, on process: ShardProcess) {
        var request: ByteBuffer = request
        while request.readSlice(length: 8) != nil,
            let record = request.readLengthPrefixedSlice(endianness: .little, as: UInt64.self)
        {
            if record.readableBytes == 0 {
                world.meet(.commitShared)
            } else if let database = process.tables?.database,
                WriteChecker(database).isOutdated(record)
            {
                world.meet(.batchOutdated)
            }
        }
    }

    // MARK: Tables

    private func checkApplied(_ entry: RaftEntry, outcome: ByteBuffer, on process: ShardProcess) {
        let expected: RaftEntry = log.resolved(at: entry.index)
        guard !log.pieces(of: expected).isEmpty else { return }
        let maySkip: Bool = process.tables?.database.isDistributed == true
        guard entry.attachments.count == expected.attachments.count,
            zip(entry.attachments, expected.attachments).allSatisfy({
                $0 == $1 || maySkip && RaftLink.shard(ofPlaceholder: $0) != nil
            }),
            let outcome = try? WriteOutcome(decoding: outcome)
        else {
            return world.fail(
                .linksResolve, "node \(process.id) applies entry \(entry.index) with other pieces")
        }
        if let linked = log.batch(of: expected) { checkAnswer(outcome, to: linked.batch) }
    }

    /// A stream that fails with a known outcome never writes its unanswered batches.
    func checkRefusal(of batch: SimulatedBatch) { record(batch, hasEffect: false) }

    private func record(_ batch: SimulatedBatch, hasEffect: Bool) {
        guard haveEffect.updateValue(hasEffect, forKey: batch.transmission) == !hasEffect else {
            return
        }
        world.fail(
            .refusedHasNoEffect,
            "batch \(batch.value) is written, although its stream has reported otherwise")
    }

    /// A receipt names the one index at which the batch took effect. A refused batch has none.
    func checkAnswer(_ outcome: WriteOutcome, to batch: SimulatedBatch) {
        guard isEnabled else { return }
        let expected = model.effectIndexes[batch.value]
        switch outcome {
        case .done(let receipt) where receipt.index != expected:
            world.fail(
                batch.session == nil ? .acknowledgedIsCommitted : .sessionOnce,
                "batch \(batch.value) is acknowledged at \(receipt.index), not \(expected ?? 0)")
        case .failed(let error) where expected != nil:
            world.fail(.refusedHasNoEffect, "batch \(batch.value) is refused: \(error.message)")
        case .done, .failed: break
        }
    }

    func checkState(
        of process: ShardProcess, at index: RaftIndex, after entries: [RaftEntry] = [],
        outcomes: [ByteBuffer] = []
    ) {
        guard isEnabled, process.isAlive, let tables = process.tables else { return }
        for (entry, outcome) in zip(entries, outcomes) {
            checkApplied(entry, outcome: outcome, on: process)
        }
        let inventory: LocalShards.Inventory? = noteCopies(of: process)
        if let workload = world.workload {
            workload.applied(
                entries, outcomes: outcomes, through: index, to: tables.database, on: process.id)
        }
        // Reading all rows would find the damage for the node.
        guard process.machine.damage?.kind.isOfTables != true else { return }
        // These runs are long, and wrong rows stay wrong.
        if world.profile.hasPartialFailures, !outcomes.isEmpty, !index.isMultiple(of: 8) { return }
        if world.workload == nil { checkRows(in: tables, inventory, of: process, at: index) }
        guard inventory?.held == inventory?.present else { return }
        let hash: UInt64 = tables.database.stateHash()
        guard process.isAlive else { return }
        if stateHashes.updateValue(hash, forKey: Copies(index: index, shards: inventory?.held))
            ?? hash != hash
        {
            world.fail(
                .sameState,
                "node \(process.id) at index \(index) has another state hash than an earlier node")
        }
    }

    private func checkRows(
        in tables: SimulatedTables, _ inventory: LocalShards.Inventory?, of process: ShardProcess,
        at index: RaftIndex
    ) {
        let subject = "node \(process.id) at index \(index)"
        do {
            var contents = try tables.contents()
            // After a split, a stream's batches go to another shard.
            if inventory != nil { contents.appended = contents.appended.mapValues { $0.sorted() } }
            var expected = model.contents(at: index, heldIn: tables)
            if inventory != nil { expected.appended = expected.appended.mapValues { $0.sorted() } }
            guard contents == expected else {
                let keys = Set(contents.keyed.keys).union(expected.keyed.keys)
                    .filter { contents.keyed[$0] != expected.keyed[$0] }.sorted()
                return world.fail(
                    .wholeBatches,
                    """
                    \(subject) has other rows than the model; different keys: \(keys), held shards: \
                    \(inventory.map { "\($0.held.shards)" } ?? "all")
                    """)
            }
        } catch {
            world.fail(.wholeBatches, "\(subject) can't be read: \(error)")
        }
    }

    // MARK: Copies

    /// Returns nil unless the node's database is distributed.
    @discardableResult
    func noteCopies(of process: ShardProcess) -> LocalShards.Inventory? {
        guard let database = process.tables?.database, database.isDistributed else { return nil }
        let inventory: LocalShards.Inventory = database.localShards.inventory
        isDistributed = true
        guard let layout = inventory.layout, inventory.hasTables else {
            process.machine.securedShards = nil
            return inventory
        }
        let before = process.machine.securedShards?.shards ?? []
        if inventory.staleIndexes.keys.contains(where: { before[$0] }) { world.meet(.copyStale) }
        process.machine.securedShards = ShardSelection(
            inventory.secured, of: layout.shardCount)
        checkDurability(of: inventory, shardCount: layout.shardCount, on: process)
        return inventory
    }

    /// A crash rarely falls between a premature claim and the next snapshot, so this check doesn't wait for one.
    private func checkDurability(
        of inventory: LocalShards.Inventory, shardCount: Int, on process: ShardProcess
    ) {
        process.durableCopies.noteLosses(in: inventory)
        let durable: DurableCopies = process.durableCopies
        let lost: ShardSet = inventory.secured.intersection(durable.lacking(of: shardCount))
        guard !lost.isEmpty, !replaysDrop(after: durable.snapshotIndex) else { return }
        world.fail(
            .securedCopiesStay,
            """
            node \(process.id) considers \(lost) secured, but its snapshot at \
            \(durable.snapshotIndex) has no current copy
            """)
    }

    /// To be called once a snapshot of the root is durable.
    func noteSnapshot(with copies: DurableCopies, of process: ShardProcess) {
        guard isEnabled, process.isAlive else { return }
        // What the node has claimed until now must hold without this snapshot.
        noteCopies(of: process)
        guard copies.snapshotIndex >= process.durableCopies.snapshotIndex else { return }
        process.durableCopies = copies
    }

    /// A node's own snapshot has every shard that the node considered secured.
    func checkRestart(of process: ShardProcess) {
        guard let secured = process.machine.securedShards.take(),
            let held = process.tables?.heldShards,
            process.root.driver.appliedIndex != process.machine.fetchedSnapshotIndex
        else { return }
        let lost = secured.shards.subtracting(
            held.shards.converted(from: held.shardCount, to: secured.shardCount))
        guard !lost.isEmpty, !replaysDrop(after: process.root.driver.appliedIndex) else { return }
        world.fail(.securedCopiesStay, "node \(process.id) restarts without \(lost)")
    }

    /// Once the last partitioned table is gone, the next one has all shards without a snapshot, also in a replay of the log.
    private func replaysDrop(after index: RaftIndex) -> Bool {
        log.entries(of: nil).dropFirst(Int(index)).contains { entry in
            entry.kind == .command
                && CommandOperation.all(in: entry.payload).contains {
                    $0 == .dropTable || $0 == .publishTable
                        || ($0 == .defineObject || $0 == .dropObject) && entry.concernsView
                }
        }
    }

    // MARK: Retention

    /// A node's own snapshot of a shard gives up only entries that no entry of its root log links to.
    func checkDiscarding(through index: RaftIndex, by replica: GroupReplica) {
        // A snapshot that is written again discards nothing.
        guard
            !isDistributed && replica.process.machine.damage == nil
                || index > replica.driver.core.snapshotIndex
        else { return }
        check(replica, losesThrough: index, needsFrom: replica.process.root.driver.core.firstIndex)
    }

    /// A peer's snapshot of a shard replaces only entries that the node's durable root snapshot covers, and its root log doesn't link to.
    func checkInstalling(through index: RaftIndex, by replica: GroupReplica) {
        // A node of a distributed database fetches the rows instead.
        guard replica.shard != nil, !isDistributed else { return }
        let firstIndex = replica.process.root.driver.core.firstIndex
        let covered: RaftIndex = coveredIndex(of: replica.process)
        check(replica, losesThrough: index, needsFrom: min(covered + 1, firstIndex))
    }

    /// The index of a node's durable root snapshot. One that a fault has removed still counts, because the node can't know that.
    func coveredIndex(of process: ShardProcess) -> RaftIndex {
        let stored: RaftIndex = (try? process.root.snapshots.current())?.index ?? 0
        guard process.machine.damage?.kind == .rootSnapshot else { return stored }
        return max(stored, process.durableCopies.snapshotIndex)
    }

    private func check(
        _ replica: GroupReplica, losesThrough index: RaftIndex, needsFrom rootIndex: RaftIndex
    ) {
        guard isEnabled, let shard = replica.shard, replica.process.tables != nil else { return }
        let (floor, linking) = (
            log.floors[shard] ?? 0, log.lastLinkingIndex(shard: shard, through: index)
        )
        guard index > floor || linking >= rootIndex else { return }
        world.fail(
            .linkedEntriesStay,
            """
            \(replica.name) discards through \(index); the floor is \(floor), root entry \
            \(linking) links there, and the node needs the root's entries from \(rootIndex)
            """)
    }

    func checkHistory() {
        let contradiction = history.registers.contradiction
        guard !contradiction.isEmpty else { return }
        world.fail(.linearizableHistory, contradiction.map(\.description).joined(separator: "; "))
    }
}
