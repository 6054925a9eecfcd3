package import CoreMetrics
package import Logging
import NIOConcurrencyHelpers
package import NIOCore
import NIOPosix

/// A value that is loaded from files, and loaded again when they change. If the new content can't be used,
/// the old value stays.
package final class ReloadedValue<Value: Sendable>: Sendable {
    private struct State {
        var value: Value
        var revision: UInt64 = 0
        /// The state of the files at the last attempt to load them, successful or not.
        var seen: [WatchedFile.Stamp]
        /// A change that one check has seen, and that is loaded if the next one sees the same.
        var pending: [WatchedFile.Stamp]?
    }

    private let subject: String
    private let paths: [String]
    private let logger: Logger
    private let failures: Counter
    private let load: @Sendable () throws -> Value
    private let state: NIOLockedValueBox<State>

    /// Loads the value. Blocking.
    /// - Parameters:
    ///   - subject: what the files hold, for the log and the metrics.
    ///   - metricsFactory: gets the count of reloads that failed; nil for the program's.
    ///   - load: reads the files; called by one thread at a time.
    package init(
        _ subject: String, paths: [String], metricsFactory: (any MetricsFactory)? = nil,
        logger: Logger, load: @escaping @Sendable () throws -> Value
    ) throws {
        self.subject = subject
        self.paths = paths
        self.logger = logger
        self.load = load
        failures = Counter(
            label: "credentials_reload_failures", dimensions: [("credentials", subject)],
            factory: metricsFactory ?? MetricsSystem.factory)
        // Taken before the files are read, so that the next check sees a change in between.
        let seen = paths.map(WatchedFile.stamp)
        state = NIOLockedValueBox(State(value: try load(), seen: seen))
    }

    package var current: Value { state.withLockedValue { $0.value } }
    /// Changes with each new value.
    package var revision: UInt64 { state.withLockedValue { $0.revision } }

    /// Loads the value again if the files have changed. Blocking; from one thread at a time.
    /// - Parameter settled: Whether to load only if the previous check has seen the same change: replacing
    ///   several files takes a moment.
    package func reloadIfChanged(settled: Bool) {
        let stamps = paths.map(WatchedFile.stamp)
        let isDue = state.withLockedValue { state in
            guard stamps != state.seen else {
                state.pending = nil
                return false
            }
            let isDue = !settled || state.pending == stamps
            state.pending = isDue ? nil : stamps
            if isDue { state.seen = stamps }
            return isDue
        }
        guard isDue else { return }
        do {
            let value = try load()
            state.withLockedValue {
                $0.value = value
                $0.revision += 1
            }
            logger.info("\(subject): reloaded the changed files", metadata: fileNames)
        } catch {
            failures.increment()
            logger.error(
                "\(subject): the changed files can't be used; the previous contents remain in use",
                metadata: fileNames.merging(["error": "\(error)"]) { $1 })
        }
    }

    private var fileNames: Logger.Metadata { ["files": "\(paths.joined(separator: ", "))"] }

    /// Checks the files for changes regularly, on a thread that may block.
    /// - Returns: the task, to be cancelled at the end; `nil` without files.
    package func poll(every interval: Duration, on eventLoop: any EventLoop) -> RepeatedTask? {
        guard !paths.isEmpty else { return nil }
        let delay = TimeAmount(interval)
        return eventLoop.scheduleRepeatedAsyncTask(initialDelay: delay, delay: delay) { _ in
            NIOThreadPool.singleton.runIfActive(eventLoop: eventLoop) { [weak self] in
                self?.reloadIfChanged(settled: true)
            }
        }
    }
}
