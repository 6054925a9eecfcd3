internal import MarbleArrow
internal import MarbleDB
internal import MarbleEnvironment
internal import MarbleRaft
internal import MarbleReplication
internal import NIOCore

/// Encodes the commit of a statement or transaction as one or more entries, and proposes them. It runs on the leader.
struct CommitWriter: Sendable {
    let commit: Commit
    let reservation: WriteGate.ReservationID?
    let pipeline: CommitPipeline

    private var database: Database { pipeline.node.database }

    /// How long the reads of a commit in several entries stay reserved.
    private static let reservationDuration = Duration.seconds(60)
    /// These share a round trip, and are about as large as the window of a stream.
    private static let partsInFlightMax: Int = 8
    /// Sending the same commit again would not help.
    private static let releasedPieces: EngineError = EngineError(
        .aborted,
        "the shards may have discarded the rows of the refresh, which had no effect; try again")

    /// - Throws: a conflict, if a write since the commit's snapshot overlaps its reads. The commit then has no effect.
    func write() async throws -> WriteReceipt {
        do { return try await propose() } catch let error as RaftError
            where error.code == .superseded && !commit.parked.isEmpty
        {
            throw Self.releasedPieces
        }
    }

    /// Appends the links to the parked rows.
    private func link(_ proposal: inout Proposal, in term: RaftTerm) throws(EngineError) {
        guard commit.parked.allSatisfy({ $0.rootTerm == term }) else { throw Self.releasedPieces }
        let links = RaftLinks(rootTerm: term, links: commit.parked.flatMap(\.links))
        (proposal.payloads, proposal.haveLinks) = ([links.appended(to: proposal.payloads[0])], true)
    }

    private func propose() async throws -> WriteReceipt {
        try await pipeline.preparing { proposer, index in
            var proposal = Proposal([], preparedAt: index)
            (proposal.reads, proposal.reservation) = (commit.reads, reservation)
            switch try await commands(proposer, preparedAt: index) {
            case .one(let command):
                proposal.payloads = [command]
                if !commit.parked.isEmpty { try link(&proposal, in: proposer.term) }
                if commit.staged.contains(where: \.hasStagingTables) {
                    return try await write(staged: proposal, proposer)
                }
                return try await proposer.commit(proposal)
            case .parts(let parts): return try await write(parts, endingWith: proposal, proposer)
            }
        }
    }

    private func write(staged given: Proposal, _ proposer: Proposer) async throws -> WriteReceipt {
        var proposal: Proposal = given
        let worker: any BlockingWorker = pipeline.node.runtime.makeWorker(name: "marble-commit")
        let preparation: CommitPreparation = try await worker.run {
            try database.checkApplied(against: commit.reads)
            return try CommitPreparation(commit, in: database)
        }
        try await pipeline.prepare(proposal.payloads[0], announcedBy: preparation.command) {
            try preparation.finish()
            // Only the check under the reservation counts, but it then reads just the rows that have appeared since.
            try? preparation.checkConstraints()
        }

        guard let constrained = preparation.constrainedRows else {
            return try await proposer.commit(proposal)
        }
        let held: WriteGate.ReservationID = reservation ?? pipeline.node.runtime.newReservationID()
        defer { pipeline.gate.release(held) }
        var reserved: ReadSet = commit.reads
        reserved.formUnion(constrained)
        try await pipeline.gate.reserve(reserved, as: held)
        reserved.rebase(tablesOf: constrained, on: database.lastApplied)
        (proposal.reservation, proposal.reads) = (held, reserved)
        try await worker.run {
            try database.checkApplied(against: commit.reads)
            try preparation.checkConstraints()
        }
        return try await proposer.commit(proposal)
    }

    private func write(_ parts: BatchParts, endingWith last: Proposal, _ proposer: Proposer)
        async throws -> WriteReceipt
    {
        var (parts, last): (BatchParts, Proposal) = (parts, last)
        await pipeline.multipartTurns.take()
        defer { pipeline.multipartTurns.end() }
        // The earlier parts reach the log before the last one is validated, so nothing may overtake them.
        if reservation == nil, !commit.reads.tablesWithRows.isEmpty {
            last.reservation = try await pipeline.reserve(
                commit.reads, for: Self.reservationDuration)
        }
        defer { if let reservation = last.reservation { pipeline.gate.release(reservation) } }
        try database.checkApplied(against: commit.reads)
        while !parts.isComplete {
            var earlier: [ByteBuffer] = []
            while !parts.isComplete, earlier.count < Self.partsInFlightMax {
                earlier.append(try parts.next())
            }
            if parts.isComplete { last.payloads = [earlier.removeLast()] }
            if !earlier.isEmpty { try await proposer.commit(Proposal(earlier)) }
        }
        return try await proposer.commit(last)
    }

    private func commands(_ proposer: Proposer, preparedAt index: RaftIndex) async throws
        -> CommitCommands
    {
        if commit.emptiedTables.count > 1 { try database.checkApplied(against: commit.reads) }
        let spareIndexes: [RaftIndex] = try await pipeline.spareIndexes(
            toEmpty: commit.emptiedTables)
        do {
            return try database.commands.entries(
                for: commit, streamID: pipeline.node.runtime.random(), spareIndexes: spareIndexes)
        } catch {
            // Rows that were made for a table's former columns are a conflict, not the client's mistake.
            try database.checkApplied(against: commit.reads)
            guard commit.writes.count == 1, let write = commit.writes.first,
                let command = typingCommand(for: write)
            else { throw error }
            try await proposer.define([command], preparedAt: index)
            throw DatabaseError.outdatedDefinition
        }
    }

    /// The command that gives a table's columns of the type null the types of a write's; nil if it needs none.
    private func typingCommand(for write: TableWrite) -> ByteBuffer? {
        let writer = try? database.commands.openWriter(
            table: write.table,
            schemaMessage: ByteBuffer(bytes: ArrowIPC.encodeSchema(write.rows.schema)),
            canAlter: database.membersHave(.writeStreams), canAddColumns: false)
        guard let preparation = writer?.preparation, !preparation.createsTable else { return nil }
        return preparation.command
    }
}
