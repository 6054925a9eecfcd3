internal import MarbleDB
internal import MarbleEnvironment
internal import MarbleRaft
internal import Synchronization

/// Holds back the writes that overlap a read set, for a limited time.
final class WritePause: Sendable {
    /// Keeps the pauses of each table to a fifth of the time, whichever expiries cause them.
    final class Rests: Sendable {
        /// By table.
        private let ends: Mutex<[String: Instant]> = Mutex([:])

        fileprivate func remaining(for tables: [String], at now: Instant) -> Duration? {
            ends.withLock { ends in
                ends = ends.filter { $0.value > now }
                return tables.compactMap { ends[$0] }.max().map { $0 - now }
            }
        }

        fileprivate func begin(for tables: [String], after pause: Duration, at now: Instant) {
            ends.withLock { ends in for table in tables { ends[table] = now + pause * 4 } }
        }
    }

    private let rests: Rests
    private let reservation: WriteGate.ReservationID
    /// The last entry that was applied before the pause.
    let startIndex: RaftIndex
    private let reads: ReadSet
    private let pipeline: CommitPipeline
    private let start: Instant
    /// Nil until the pause has ended.
    private let ending: Mutex<(index: RaftIndex, duration: Duration)?> = Mutex(nil)

    init(_ reads: ReadSet, for limit: Duration, rests: Rests, in pipeline: CommitPipeline)
        async throws
    {
        self.rests = rests
        self.reads = reads
        self.pipeline = pipeline
        let id = pipeline.node.runtime.newReservationID()
        try await pipeline.gate.reserve(reads, as: id)
        while let rest = rests.remaining(for: reads.tablesWithRows, at: pipeline.node.runtime.now) {
            pipeline.gate.release(id)
            try await pipeline.node.runtime.sleep(for: rest)
            try await pipeline.gate.reserve(reads, as: id)
        }
        reservation = id
        startIndex = pipeline.node.database.lastApplied
        start = pipeline.node.runtime.now
        pipeline.node.runtime.after(limit) { [weak self] in self?.end() }
    }

    private var hasEnded: Bool { ending.withLock { $0 != nil } }

    /// Commits a proposal whose reads are among the pause's, without ending the pause.
    func commit(_ given: Proposal, by proposer: Proposer) async throws {
        var proposal = given
        if !hasEnded {
            proposal.reservation = reservation
            proposal.keptReads = reads
        }
        // A verdict can renew a reservation whose time has just ended.
        defer { if hasEnded { end() } }
        try await proposer.commit(proposal)
    }

    /// Returns the entry up to which writes were held back, and for how long. Further calls return the same.
    @discardableResult
    func end() -> (index: RaftIndex, duration: Duration) {
        defer { pipeline.gate.release(reservation) }
        let applied = max(pipeline.node.appliedIndex, pipeline.node.database.lastApplied)
        // The pipeline releases a reservation if its proposal has to wait.
        let index = pipeline.gate.isActive(reservation) ? applied : startIndex
        return ending.withLock { ending in
            if let ending { return ending }
            let now = pipeline.node.runtime.now
            let first = (index: index, duration: now - start)
            rests.begin(for: reads.tablesWithRows, after: first.duration, at: now)
            ending = first
            return first
        }
    }
}
