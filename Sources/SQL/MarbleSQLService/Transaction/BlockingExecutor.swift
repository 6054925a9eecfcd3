internal import Dispatch
package import MarbleDB

/// Runs a task on a thread of its own. A large change computes and writes files for seconds, which on one of Swift's few cooperative
/// threads would delay other requests.
package final class BlockingExecutor: TaskExecutor {
    private let queue: DispatchQueue = DispatchQueue(label: "marble-change")

    /// Whether parsing a text takes so long that it needs such a thread.
    package static func isNeeded(toParse sql: String) -> Bool { sql.utf8.count > 64 << 10 }

    package func enqueue(_ job: consuming ExecutorJob) {
        let job: UnownedJob = UnownedJob(job)
        queue.async { job.runSynchronously(on: self.asUnownedTaskExecutor()) }
    }

    package static func run<Value>(if isNeeded: Bool = true, _ body: () async throws -> Value)
        async throws
        -> Value
    {
        guard isNeeded else { return try await body() }
        let executor: BlockingExecutor = BlockingExecutor()
        defer { withExtendedLifetime(executor) {} }
        return try await withTaskExecutorPreference(executor, operation: body)
    }
}

extension Commit {
    package func isLengthy(in database: Database) -> Bool {
        !drafts.isEmpty || ReadRefresh(self, in: database) != nil
    }
}
