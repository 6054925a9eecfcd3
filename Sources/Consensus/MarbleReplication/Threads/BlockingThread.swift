/// A thread for blocking work that tasks wait for, such as reading a file that a peer asks for.
package final class BlockingThread: Sendable {
    private let worker: SerialWorker<@Sendable () -> Void>

    package init(name: String) {
        worker = SerialWorker(name: name) { jobs in
            for job in jobs { job() }
            return false
        }
    }

    deinit { worker.stop() }

    /// Runs `body` behind what was handed over before. Throws `stopped` once the thread is ending.
    package func run<T: Sendable>(_ body: @escaping @Sendable () throws -> T) async throws -> T {
        try await withCheckedThrowingContinuation { continuation in
            let isTaken = worker.submit { continuation.resume(with: Result(catching: body)) }
            if !isTaken {
                continuation.resume(
                    throwing: RaftError(
                        .stopped, "the node isn't running; write to another node, or start it again"
                    ))
            }
        }
    }

    /// Takes nothing more, and ends once all that was handed over is done.
    package func stop() { worker.stop() }

    package func join() { worker.join() }
}
