internal import MarbleDB
internal import MarbleEngine
internal import MarbleEnvironment
internal import MarbleJSON
internal import NIOCore

/// Ends the `ExpirySuspension` of a restored cluster. It runs on the leader.
struct ResumeExpiryAction: Sendable {
    let engine: Engine

    /// `resume_expiry`: `{}` → `{"was_suspended"}`.
    func resume(_ reader: JSONObjectReader) async throws -> ByteBuffer {
        try reader.finish()
        try await engine.node.barrier.linearize()
        let wasSuspended: Bool = engine.node.database.catalog.isExpirySuspended
        if wasSuspended {
            var commit: Commit = Commit(reads: ReadSet(index: 0))
            commit.positions = [ExpirySuspension.end]
            do {
                _ = try await engine.commits.commit(commit, reservation: nil)
            } catch let error as DatabaseError where error.reason == .positionMismatch {
                // A concurrent call has ended the suspension.
            }
        }
        return JSONWriter.object { $0.member("was_suspended", wasSuspended) }
    }
}
