internal import MarbleDB
internal import MarbleEnvironment
internal import MarbleRaft
internal import Synchronization

/// Holds back the writes that overlap a read set, for a limited time.
final class WritePause: Sendable {
    private let reservation: WriteGate.ReservationID
    /// The last entry that was applied before the pause.
    let startIndex: RaftIndex
    private let reads: ReadSet
    private let pipeline: CommitPipeline
    private let start: Instant
    /// Nil until the pause has ended.
    private let ending: Mutex<(index: RaftIndex, duration: Duration)?> = Mutex(nil)

    init(_ reads: ReadSet, for limit: Duration, in pipeline: CommitPipeline) async throws {
        self.reads = reads
        self.pipeline = pipeline
        let id = pipeline.node.runtime.newReservationID()
        try await pipeline.gate.reserve(reads, as: id)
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
            let first = ending ?? (index: index, duration: pipeline.node.runtime.now - start)
            ending = first
            return first
        }
    }
}
