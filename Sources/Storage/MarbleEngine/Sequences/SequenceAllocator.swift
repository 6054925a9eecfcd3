internal import MarbleArrow
internal import MarbleDB
internal import MarbleEnvironment
internal import MarbleQuery

/// Hands out the values of sequences from ranges that this node reserves in the log. The rest of a range is lost when the node stops.
struct SequenceAllocator: SequenceSource {
    let pipeline: CommitPipeline
    private var node: NodeContext { pipeline.node }
    private var ranges: SequenceRanges { pipeline.sequenceRanges }

    private static let unknownOutcomeCountMax: Int = 3

    func next(_ count: Int, of sequence: SequenceDefinition, subject: String) async throws
        -> [Int64]
    {
        if let flaw = sequence.flaw {
            throw DatabaseError(.failedPrecondition, "\(subject) is invalid: \(flaw)")
        }
        var values: [Int64] = []
        func takeReserved() {
            let part: [Int64] = sequence.values(
                ranges.take(count - values.count, of: sequence, in: node.database.catalog.positions)
            )
            values = values.isEmpty ? part : values + part
        }
        takeReserved()
        guard values.count < count else { return values }
        await takeTurn()
        defer { ranges.turns.end() }
        takeReserved()
        while values.count < count {
            do { try await reserve(UInt64(count - values.count), of: sequence, subject) } catch {
                throw Self.forCaller(error)
            }
            takeReserved()
        }
        return values
    }

    func advanceCounter(of field: ArrowField, past values: ArrowArray) async throws {
        guard let sequence = definition(of: field), sequence.flaw == nil else { return }
        let count: UInt64 = CounterAdvance.usedCount(of: sequence, covering: values)
        guard count > 0 else { return }
        // A range that is being reserved is already in the counter, but not yet among this node's ranges.
        await takeTurn()
        defer { ranges.turns.end() }
        var unknownOutcomeCount: Int = 0
        while true {
            try Task.checkCancellation()
            let old: SequenceCounter? = counter(of: sequence)
            if let old, count <= old.count, !ranges.holds(count - 1, of: sequence, epoch: old.epoch)
            {
                return
            }
            // The new epoch invalidates the ranges that nodes have reserved, which may contain some of the values.
            let new: SequenceCounter = SequenceCounter(
                epoch: node.runtime.random(), count: max(count, old?.count ?? 0))
            do {
                _ = try await commit(
                    new.replacing(old, of: sequence), "column \"\(field.name)\"",
                    &unknownOutcomeCount)
                try await node.barrier.linearize()
            } catch {
                throw Self.forCaller(error)
            }
        }
    }

    /// Waits until no other task of this node changes a counter.
    private func takeTurn() async { await ranges.turns.take() }

    /// Nil if the sequence of the column's default has been dropped with its schema.
    private func definition(of field: ArrowField) -> SequenceDefinition? {
        if let identity = field.identity { return identity.sequence }
        guard let name = field.sequenceNames.first else { return nil }
        return try? node.database.catalog.objects.sequence(named: name)
    }

    private func counter(of sequence: SequenceDefinition) -> SequenceCounter? {
        SequenceCounter(id: sequence.id, in: node.database.catalog.positions)
    }

    /// The callers know only the database's errors.
    private static func forCaller(_ error: any Error) -> any Error {
        guard !(error is DatabaseError) else { return error }
        let cause: EngineError = EngineError(answering: error)
        guard cause.code != .cancelled else { return CancellationError() }
        let code: DatabaseError.Code =
            UInt8(exactly: cause.code.rawValue).flatMap(DatabaseError.Code.init) ?? .internalError
        return DatabaseError(code, cause.message, reason: cause.reason, cause: error)
    }

    private func reserve(_ needed: UInt64, of sequence: SequenceDefinition, _ subject: String)
        async throws
    {
        var unknownOutcomeCount: Int = 0
        while true {
            try Task.checkCancellation()
            let old: SequenceCounter? = counter(of: sequence)
            let start: UInt64 = old?.count ?? 0
            let left: UInt64 = sequence.count - min(start, sequence.count)
            guard needed <= left else {
                throw DatabaseError(
                    .failedPrecondition,
                    "\(subject) has reached its limit of \(sequence.increment > 0 ? sequence.highest : sequence.lowest); widen its type or range, or restart it",
                    reason: .sequenceExhausted)
            }
            let new: SequenceCounter = SequenceCounter(
                epoch: old?.epoch ?? node.runtime.random(),
                count: start + max(needed, ranges.size(of: sequence, left: left)))
            if try await commit(new.replacing(old, of: sequence), subject, &unknownOutcomeCount) {
                // A range is valid only while this replica has its counter.
                if old == nil { try await node.barrier.linearize() }
                return ranges.add(
                    start..<new.count, epoch: new.epoch, of: sequence,
                    in: node.database.catalog.positions)
            }
            try await node.barrier.linearize()
        }
    }

    /// Stores a counter. Returns false if another node has changed it first, or if the outcome is unknown.
    private func commit(
        _ change: PositionChange, _ subject: String, _ unknownOutcomeCount: inout Int
    ) async throws -> Bool {
        var request: Commit = Commit(reads: ReadSet(index: 0))
        request.positions = [change]
        do {
            guard node.database.membersHave(.generatedValues),
                try await CommitRouter(pipeline: pipeline).commit(request, reservation: nil) != nil
            else {
                throw EngineError(
                    .failedPrecondition,
                    "\(subject) needs all nodes to run this version; upgrade the others",
                    reason: .upgradeRequired)
            }
            return true
        } catch  where EngineError(answering: error).reason == .outcomeUnknown {
            // At worst, the values have a gap. The caller's write hasn't begun.
            unknownOutcomeCount += 1
            guard unknownOutcomeCount < Self.unknownOutcomeCountMax else {
                throw EngineError(
                    .unavailable,
                    "no values could be reserved for \(subject), because the leader keeps changing; try again",
                    reason: .noLeader)
            }
        } catch  where EngineError(answering: error).reason == .positionMismatch {}
        return false
    }
}
