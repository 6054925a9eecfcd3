internal import MarbleDB
internal import MarbleFlight
internal import MarbleReplication

/// Writes and reads the `EffectMarker`s of transactions.
struct EffectMarking: Sendable {
    let sql: SQLService

    private var host: any SQLHost { sql.host }
    private var transactions: SQLTransactions { sql.resources.transactions }

    /// Must precede each step of a transaction that permanently changes the database. Only the first call commits a marker.
    ///
    /// - Parameter mayFreeSpace: the step continues if the marker is in doubt, as it is while the followers' disks are full.
    func mark(_ transaction: SQLTransaction?, mayFreeSpace: Bool = false) async throws {
        guard let transaction, transaction.marker == .missing,
            host.database.membersHave(.sessionTargets)
        else { return }
        let settled = transactions.settled
        while !isMarked(transaction.name) {
            var commit = Commit(reads: ReadSet(index: 0))
            commit.positions = EffectMarker.changes(
                adding: transaction.name, removing: settled, in: host.database.catalog.positions)
            do {
                _ = try await host.commit(commit)
                transactions.forgetSettled(settled)
                break
            } catch let error as FlightError where error.reason == .positionMismatch {
                // Another transaction has removed the same old markers.
                try Task.checkCancellation()
                try await host.linearize()
            } catch let error as FlightError where error.reason == .diskFull {
                // DROP TABLE must remain possible, because it frees space.
                return
            } catch let error as FlightError where error.reason == .outcomeUnknown {
                if mayFreeSpace { return }
                throw FlightError(
                    .unavailable,
                    "the statement had no effect, because the cluster is not committing writes; retry it",
                    reason: .noLeader, cause: error)
            }
        }
        transaction.marker = .committed
    }

    /// Throws if a transaction that this node doesn't know may have had an effect, on another node or before a restart.
    func checkUnmarked(_ name: String) async throws {
        guard !transactions.isOpen(name), !transactions.settled.contains(name) else { return }
        if !isMarked(name) { try await host.linearize() }
        guard isMarked(name) else { return }
        throw FlightError(
            .failedPrecondition,
            "the transaction isn't open on this node, and may have been committed only in part, because it ran CREATE, ALTER or DROP, or an ingestion. Roll back, check what has taken effect, and repeat only the other statements"
        )
    }

    /// Like `checkUnmarked`, but by this node's replica alone, without waiting for the leader.
    func isMarkedElsewhere(_ name: String) -> Bool {
        !transactions.isOpen(name) && !transactions.settled.contains(name) && isMarked(name)
    }

    private func isMarked(_ name: String) -> Bool {
        EffectMarker.exists(for: name, in: host.database.catalog.positions)
    }
}
