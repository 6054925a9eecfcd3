internal import Logging
internal import MarbleDB
internal import MarbleRaft

/// Logs what other nodes need to know of refreshes that haven't committed. A lost report is repeated by the next attempt.
struct RefreshReporter: Sendable {
    let node: NodeContext
    let router: CommitRouter

    /// A long refresh reports this often, so that no other node takes over.
    static let interval: Duration = .seconds(1)
    private static let searchNote: String = "; the search for the bad row has not finished"
    /// The report of an error can lose against a periodic one.
    private static let attemptCountMax: Int = 3

    private var catalog: SharedCatalog { node.database.catalog }

    /// A refresh that still searches for its bad row is reported as failed, so that readers are warned meanwhile.
    func report(_ refreshers: [ViewRefresher], error: String? = nil) async {
        await send(
            refreshers.compactMap { refresher in
                guard let current = catalog.progress(of: refresher.view),
                    current.positionEntry == refresher.progress.positionEntry
                else { return nil }
                return current.reporting(
                    ViewProgress.Report(
                        node: node.id, examinedRowCount: UInt64(refresher.examinedRowCount),
                        error: error ?? current.report?.error
                            ?? refresher.unexplainedFailure.map {
                                Self.message(of: $0, ending: Self.searchNote)
                            }))
            })
    }

    /// Asks other nodes to leave the next refresh of some views to this one.
    func claim(_ views: [MaterializedView]) async {
        var claim = ViewProgress.Report(node: node.id, examinedRowCount: 0, error: nil)
        claim.isClaim = true
        await send(
            views.compactMap(catalog.progress).filter { $0.report?.error == nil }.map {
                $0.reporting(claim)
            })
    }

    /// What an error means for a refresh. It is reported if the view is its cause.
    func outcome(of refresher: ViewRefresher, after error: any Error) async -> RefreshOutcome {
        guard !Task.isCancelled else { return .lost }
        do { try await node.barrier.linearize() } catch { return .failed(error) }
        guard !refresher.isSuperseded else { return .lost }
        let failure = EngineError(answering: error)
        guard !failure.passesByItself else { return .failed(failure) }
        let message = Self.message(of: failure)
        if !refresher.progress.hasReported(message) {
            node.logger.warning(
                "a materialized view can't be refreshed",
                metadata: ["view": "\(refresher.view.name)", "reason": "\(failure.reason)"])
            for _ in 0..<Self.attemptCountMax {
                await report([refresher], error: message)
                guard (try? await node.barrier.linearize()) != nil, !refresher.isSuperseded,
                    catalog.progress(of: refresher.view)?.hasReported(message) == false
                else { break }
            }
        }
        return .failed(failure)
    }

    private static func message(of failure: EngineError, ending: String = "") -> String {
        let room = ViewProgress.Report.errorLengthMax - ending.unicodeScalars.count
        return String(failure.message.unicodeScalars.prefix(room)) + ending
    }

    private func send(_ positions: [PositionChange]) async {
        guard !positions.isEmpty else { return }
        var commit = Commit(reads: ReadSet(index: node.database.lastApplied))
        commit.positions = positions
        _ = try? await router.commit(commit, reservation: nil)
    }
}
