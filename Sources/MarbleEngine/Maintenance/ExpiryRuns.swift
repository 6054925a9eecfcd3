internal import Logging
internal import MarbleDB
internal import Synchronization

/// Runs one planned expiry per table in the background, so that a slow view delays no other table.
final class ExpiryRuns: Sendable {
    /// Its sets have the names of tables.
    private struct State {
        var running: Set<String> = []
        /// The runs that have ended without their expiry.
        var unfinished: Set<String> = []
        /// The waits that have been logged.
        var waiting: Set<String> = []
    }

    private let pipeline: CommitPipeline
    private let refreshes: ViewService
    private let state: Mutex<State> = Mutex(State())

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
            let isDone = await run(plan)
            // Futile refreshes take at most a fifth of the time.
            let pause = max(Self.retryPauseMin, (runtime.now - started) * 4)
            if !isDone { try? await runtime.sleep(for: pause) }
            state.withLock { state in
                state.running.remove(table)
                if isDone { state.waiting.remove(table) } else { state.unfinished.insert(table) }
            }
        }
    }

    private func run(_ plan: PlannedExpiry) async -> Bool {
        let (logger, table) = (pipeline.node.logger, plan.tableName)
        do {
            let views = try await ExpiryRun(plan: plan, pipeline: pipeline, refreshes: refreshes)
                .perform()
            if !views.isEmpty, state.withLock({ $0.waiting.insert(table).inserted }) {
                logger.warning(
                    "expiry waits for materialized views whose sinks would miss rows; repair the views, or remove their sinks",
                    metadata: [
                        "table": "\(table)", "views": "\(views.sorted().joined(separator: ", "))",
                    ])
            }
            return views.isEmpty
        } catch {
            logger.debug(
                "an expiry has failed, and is repeated",
                metadata: ["table": "\(table)", "error": "\(error)"])
            return false
        }
    }
}
