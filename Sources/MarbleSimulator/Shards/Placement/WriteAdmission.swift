internal import MarbleDB
internal import MarbleRaft
internal import MarbleReplication
internal import NIOCore

/// Decides which records the root's leader may propose in a cluster that places its shards, and attaches their verdicts.
///
/// It stands in for the server's `LayoutLatch`, `CheckedWrites` and `VerdictCollector`. It checks one write at a time, and reads the
/// holders' databases directly instead of sending them messages.
final class WriteAdmission {
    private static let holdTime: VirtualNanoseconds = .milliseconds(200)
    static let busy = RaftError(.unavailable, "the leader is waiting for other writes")

    private unowned let process: ShardProcess
    /// The last write that this node has proposed, and the last change of the layout.
    private var lastWrite = (term: RaftTerm(0), index: RaftIndex(0))
    private var lastChange = (term: RaftTerm(0), index: RaftIndex(0))
    /// Until when upserts wait for a verdict, and until when all writes wait for a change of the layout.
    private var heldUntil = (upserts: VirtualNanoseconds(0), writes: VirtualNanoseconds(0))
    private var world: ShardWorld { process.world }
    private var root: RaftDriver { process.root.driver }

    init(_ process: ShardProcess) { self.process = process }

    private func isPending(_ entry: (term: RaftTerm, index: RaftIndex)) -> Bool {
        entry.term == root.core.term && entry.index > root.appliedIndex
    }

    /// Proposes a layout once no write is in flight. To be called until the database has it.
    func change(to layout: ShardLayout) {
        guard process.isEstablishedLeader, !isPending(lastChange),
            let command = process.tables?.database.commands.setLayoutCommand(layout)
        else { return }
        heldUntil.writes = isPending(lastWrite) ? world.now + Self.holdTime : 0
        guard !isPending(lastWrite) else { return }
        ProposalResults.propose([command], to: process.root) { _ in }
        lastChange = (root.core.term, root.core.lastIndex)
        world.note("node \(process.id) proposes \(layout) at \(lastChange.index)")
        process.flush(process.root)
    }

    /// The first records of a request, at least one, which the caller must propose at once.
    func admit(_ records: [ByteBuffer], of batches: [LinkedBatch]) throws(RaftError) -> [ByteBuffer]
    {
        guard process.isEstablishedLeader, !isPending(lastChange), world.now >= heldUntil.writes,
            let database = process.tables?.database
        else { throw Self.busy }
        guard !records.contains(where: WriteChecker(database).isOutdated) else {
            world.meet(.batchOutdated)
            throw RaftError(.superseded, "the shards were split")
        }
        var admitted =
            database.isDistributed
            ? Array(records.prefix(while: WriteChecker(database).isPlainUpsert)) : records
        if admitted.isEmpty {
            admitted = [
                try verdict(on: records[0], of: batches[0], database).attached(to: records[0])
            ]
            heldUntil.upserts = 0
            world.meet(.verdictLogged)
        }
        guard world.now >= heldUntil.upserts else { throw Self.busy }
        return admitted
    }

    /// To be called after the admitted records were proposed.
    func didPropose() { lastWrite = (root.core.term, root.core.lastIndex) }

    private func verdict(on record: ByteBuffer, of batch: LinkedBatch, _ database: Database)
        throws(RaftError) -> Verdict
    {
        guard let (command, trailer) = RaftLinks.split(record), let layout = database.shardLayout
        else { throw Self.busy }
        var verdict = Verdict.accepted(rowCount: 0)
        var left = ShardSet(shards: trailer.links.map(\.shard))
        var isAnyLagging = isPending(lastWrite)
        for holder in world.dataProcesses where !left.isEmpty && holder.frozenUntil <= world.now {
            guard let copy = holder.tables?.database, copy.shardLayout == layout,
                case let shards = left.intersection(copy.localShards.inventory.held),
                !shards.isEmpty, world.network.carries(from: process.id, to: holder.id)
            else { continue }
            guard holder.root.driver.appliedIndex >= database.lastApplied else {
                isAnyLagging = true
                continue
            }
            let pieces = zip(trailer.links, batch.pieces).map {
                shards[$0.shard] ? $1 : $0.placeholder
            }
            guard
                let answer = try? WriteChecker(copy).verdicts(
                    on: [PlannedWrite(command: command, pieces: pieces)], shards: shards,
                    of: layout.shardCount)[0], !holder.machine.disk.isStopped
            else { continue }
            verdict = verdict.merged(with: answer)
            left.subtract(shards)
        }
        guard left.isEmpty, !isPending(lastWrite) else {
            if isAnyLagging { heldUntil.upserts = world.now + Self.holdTime }
            throw Self.busy
        }
        return verdict
    }
}
