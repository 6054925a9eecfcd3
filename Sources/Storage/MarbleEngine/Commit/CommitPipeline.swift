package import MarbleDB
internal import MarbleEnvironment
package import MarbleRaft
internal import MarbleReplication
package import NIOCore

/// The only way into the root's log. It holds the stages that the leader's writes share; a `Proposer` takes each write through them.
package final class CommitPipeline: Sendable {
    let node: NodeContext
    let latch: LayoutLatch
    let verdicts: VerdictRounds
    let gate: WriteGate
    /// Only one write at a time may consist of several entries.
    let multipartTurns = TurnQueue()
    let sequenceRanges: SequenceRanges = SequenceRanges()

    package var sequences: any SequenceSource { SequenceAllocator(pipeline: self) }

    init(_ node: NodeContext) {
        self.node = node
        latch = LayoutLatch(node)
        gate = WriteGate(node.database) { node.runtime.wallTime }
        verdicts = VerdictRounds(node, gate: gate)
    }

    /// Returns the term in which this node leads, once it has applied all entries of earlier terms. The catalog is then the one
    /// that clients have seen. Throws a `RaftError` if this node doesn't lead.
    @discardableResult
    package func establishedTerm() async throws -> RaftTerm { try await latch.establishedTerm() }

    /// Proposes a command that depends on no read, and waits for its outcome. Throws the error of a refused command.
    @discardableResult
    package func commit(_ command: ByteBuffer) async throws -> WriteReceipt {
        try await Proposer(self, term: establishedTerm()).commit(Proposal([command]))
    }

    /// Runs `attempt`, which prepares commands for the current definitions and commits them, until no redefinition intervenes.
    func preparing<Value>(_ attempt: (Proposer, _ preparedAt: RaftIndex) async throws -> Value)
        async throws -> Value
    {
        while true {
            let proposer = Proposer(self, term: try await establishedTerm())
            let index: RaftIndex = node.appliedIndex
            do { return try await attempt(proposer, index) } catch let error as DatabaseError
                where error.reason == .tableAltered
                && node.database.catalog.lastRedefinition > index
            {
                try Task.checkCancellation()
            }
        }
    }

    /// Has every replica do the slow part of a command beside the other writes. Returns once this node and a holder of each shard
    /// have done it, so that the command itself holds other writes back only briefly.
    ///
    /// - Parameter work: this node's part, which blocks.
    func prepare(
        _ command: ByteBuffer, announcedBy announcement: ByteBuffer,
        _ work: @escaping @Sendable () throws -> Void
    ) async throws {
        do { try await commit(announcement) } catch let error as RaftError
            where error.code == .outcomeUnknown
        {
            // The command itself hasn't been proposed.
            throw RaftError.notLeading
        }
        let worker: any BlockingWorker = node.runtime.makeWorker(name: "marble-prepare")
        try await worker.run(work)
        let shards: ShardSet = WriteChecker(node.database).scope(of: PlannedWrite(command: command))
            .shards
        guard !shards.isEmpty else { return }
        // Without a reservation, the verdict isn't exact.
        _ = await verdicts.collector.collect(
            [VerdictCollector.Question(payload: command, hasLinks: false)], from: shards,
            at: node.database.lastApplied)
    }

    /// The IDs for the tables after the first that one entry empties.
    func spareIndexes(toEmpty tables: [String]) async throws -> [RaftIndex] {
        var indexes: [RaftIndex] = []
        // There is no pin at index 0, so these entries change nothing.
        for _ in tables.dropFirst() {
            indexes.append(try await commit(node.database.commands.unpinCommand(index: 0)).index)
        }
        return indexes
    }

    /// Distributes the database, or splits its shards, while no other write is in flight.
    func setLayout(_ layout: ShardLayout) async throws {
        try await latch.changing { [self] term in
            try await Proposer(self, term: term, changesLayout: true)
                .commit(Proposal([node.database.commands.setLayoutCommand(layout)]))
        }
    }

    /// Waits until a read set is reserved. The reservation expires `duration` later.
    func reserve(_ reads: ReadSet, for duration: Duration) async throws -> WriteGate.ReservationID {
        let id: WriteGate.ReservationID = node.runtime.newReservationID()
        try await gate.reserve(reads, as: id)
        guard !Task.isCancelled else {
            gate.release(id)
            throw CancellationError()
        }
        node.runtime.after(duration) { [weak gate] in gate?.release(id) }
        return id
    }
}

extension EngineRuntime {
    /// On the wire, 0 stands for no reservation.
    func newReservationID() -> WriteGate.ReservationID { random() | 1 }
}

extension WriteGate {
    /// Returns once the reservation is granted.
    func reserve(_ reads: ReadSet, keyHashes: [[UInt64]]? = nil, as id: ReservationID) async throws
    {
        try await withCheckedThrowingContinuation { (grant: CheckedContinuation<Void, any Error>) in
            do { try reserve(reads, keyHashes: keyHashes, as: id) { grant.resume() } } catch {
                grant.resume(throwing: error)
            }
        }
    }
}
