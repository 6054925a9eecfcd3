internal import NIOCore
internal import NIOPosix

/// The threads that parse uploads. On an event loop or in Swift's shared pool, a large body would delay heartbeats and other calls.
final class ParsingThreads: TaskExecutor {
    /// Starts with the first upload, and lasts as long as the process.
    static let shared: ParsingThreads = ParsingThreads()

    private let pool: NIOThreadPool = NIOThreadPool(numberOfThreads: min(System.coreCount, 8))

    private init() { pool.start() }

    func enqueue(_ job: consuming ExecutorJob) {
        let job = UnownedJob(job)
        pool.submit { _ in job.runSynchronously(on: self.asUnownedTaskExecutor()) }
    }
}
