package import MarbleDB
internal import MarbleEnvironment

/// Commits a statement or transaction from the node that has run it, whatever its size and age: stages its drafts, and refreshes
/// reads that are older than the change history.
package struct TransactionCommitter: Sendable {
    let router: CommitRouter
    let stager: RowStager

    private var node: NodeContext { router.pipeline.node }

    /// See `CommitRouter.commit`.
    package func commit(_ commit: Commit, reservation: WriteGate.ReservationID?) async throws
        -> Int64?
    {
        guard !commit.drafts.isEmpty else { return try await send(commit, reservation) }
        var tables: [String] = []
        do { return try await send(stager.stage(commit, tables: &tables), reservation) } catch {
            stager.discard(tables)
            // A full disk still accepts deletes that are logged directly.
            guard EngineError(answering: error).reason == .diskFull,
                let direct = commit.withoutDrafts
            else { throw error }
            return try await send(direct, reservation)
        }
    }

    private func send(_ given: Commit, _ reservation: WriteGate.ReservationID?) async throws
        -> Int64?
    {
        let start: Instant = node.runtime.now
        let commit: Commit = try await refreshed(given)
        do { return try await router.commit(commit, reservation: reservation) } catch
            where EngineError(answering: error).reason == .conflict
        {
            // The history may have moved on while the reads were refreshed, or while the leader prepared the commit.
            if commit.reads.index != given.reads.index || !commit.staged.isEmpty {
                try await node.barrier.linearize()
            }
            guard
                ReadRefresh(commit, in: node.database) != nil
                    || RankRebase(commit, in: node.database) != nil
            else { throw error }
        }
        let held: WriteGate.ReservationID? = try await router.reserve(
            commit.reads.widened, for: .seconds(1) + (node.runtime.now - start) * 4)
        do { return try await router.commit(refreshed(commit), reservation: held) } catch {
            if let held { node.runtime.spawn { await router.release(held) } }
            throw error
        }
    }

    private func refreshed(_ given: Commit) async throws -> Commit {
        let hasGap = ReadRefresh(given, in: node.database) != nil
        if hasGap || RankRebase(given, in: node.database) != nil {
            try await node.barrier.linearize()
        }
        var commit = given
        if let rebase = RankRebase(given, in: node.database) {
            commit = try await node.runtime.makeWorker(name: "marble-stage").run {
                try rebase.rebasedCommit()
            }
        }
        guard hasGap, let refresh = ReadRefresh(commit, in: node.database) else { return commit }
        return try await refresh.commit(at: ReadView(node).state(of: nil))
    }
}
