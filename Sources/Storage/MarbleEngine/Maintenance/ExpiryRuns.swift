internal import Logging
internal import MarbleDB
internal import MarbleEnvironment
internal import MarbleReplication
internal import Synchronization

/// Runs one planned expiry per table in the background, so that a slow view delays no other table.
final class ExpiryRuns: Sendable {
    /// Its sets have the names of tables.
    private struct State {
        var running: Set<String> = []
        /// The runs that have ended without their expiry.
        var unfinished: Set<String> = []
    }

    private let pipeline: CommitPipeline
    private let refreshes: ViewService
    private let rests: WritePause.Rests = WritePause.Rests()
    private let state: Mutex<State> = Mutex(State())
    /// By the ID of a rollup.
    private let warnings: WarningLimiter<String> = WarningLimiter()

    /// An unfinished run is repeated after a pause that doesn't depend on the retention period.
    private static let retryPauseMin: Duration = .seconds(2)

    init(_ pipeline: CommitPipeline, refreshes: ViewService) {
        (self.pipeline, self.refreshes) = (pipeline, refreshes)
    }

    /// The tables whose expiry must be planned again.
    func takeUnfinished() -> Set<String> { state.withLock { exchange(&$0.unfinished, with: []) } }

    func start(_ plan: PlannedExpiry) {
        let table = plan.tableName
        guard state.withLock({ $0.running.insert(table).inserted }) else {
            return state.withLock { _ = $0.unfinished.insert(table) }
        }
        pipeline.node.runtime.spawn { [self] in
            let runtime = pipeline.node.runtime
            let started = runtime.now
            let outcome = await run(plan)
            let isDone = outcome?.awaited.isEmpty == true
            // Futile refreshes take at most a fifth of the time. Views catch up best after the rest that follows a pause.
            let rest =
                isDone
                ? (outcome?.pauseDuration ?? .zero) * 4
                : max(Self.retryPauseMin, (runtime.now - started) * 4)
            if rest > .zero { try? await runtime.sleep(for: rest) }
            state.withLock { state in
                state.running.remove(table)
                if !isDone { state.unfinished.insert(table) }
            }
        }
    }

    /// Ends the waits of those unfinished expiries that the planner has not resumed.
    func endWaits(of tables: Set<String>) {
        for table in tables.subtracting(state.withLock { $0.running }) {
            refreshes.noteExpiryWait(of: table, for: [])
        }
    }

    /// Warns the sinks of the expiries that a failure has left open. It must not overlap with `start`.
    func closeInterrupted() async throws {
        let node = pipeline.node
        guard node.raft.isLeader, node.database.membersHave(.checkedExpiry),
            !node.database.catalog.holdsWithOpenExpiries.isEmpty
        else { return }
        let term = try await pipeline.establishedTerm()
        let running = state.withLock { $0.running }
        for hold in node.database.catalog.holdsWithOpenExpiries {
            for table in hold.openExpiries where !running.contains(table) {
                try await ExpiryIsolation(table: table, pipeline: pipeline, term: term).record(
                    .netted, in: [hold])
            }
        }
    }

    private func warn(ofOvertaken rollup: MaterializedView, table: String) {
        guard warnings.admit(rollup.id, at: pipeline.node.runtime.now) else { return }
        pipeline.node.logger.warning(
            "rows expire although a materialized view lacks some writes, so it may miss or not report those rows",
            metadata: ["view": "\(rollup.name)", "table": "\(table)"])
    }

    /// Returns nil after an error.
    private func run(_ plan: PlannedExpiry) async -> ExpiryRun.Outcome? {
        let (logger, table) = (pipeline.node.logger, plan.tableName)
        var run = ExpiryRun(plan: plan, pipeline: pipeline, refreshes: refreshes, rests: rests)
        defer {
            for rollup in run.overtaken where rollup.isRollup {
                warn(ofOvertaken: rollup.view, table: table)
            }
        }
        do {
            let outcome = try await run.perform()
            let views = outcome.awaited.map(\.view.name)
            defer { refreshes.noteExpiryWait(of: table, for: views) }
            if !views.isEmpty, refreshes.expiryWait(of: table) == nil {
                logger.warning(
                    "expiry waits for materialized views whose sinks or reports of late rows would miss rows; repair, resume or speed up the views, free disk space if it is full, restore unavailable shards, or remove their sinks",
                    metadata: [
                        "table": "\(table)", "views": "\(views.sorted().joined(separator: ", "))",
                    ])
            }
            return outcome
        } catch {
            logger.debug(
                "an expiry has failed, and is repeated",
                metadata: ["table": "\(table)", "error": "\(error)"])
            return nil
        }
    }
}
