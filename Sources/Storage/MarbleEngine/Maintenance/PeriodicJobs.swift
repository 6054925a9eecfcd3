internal import Logging
internal import Synchronization

/// Repeats a node's background jobs until it stops. Each has its own task, so that one which waits for a quorum or the disk delays no other.
package final class PeriodicJobs: Sendable {
    private let node: NodeContext
    /// Nil once the node has stopped.
    private let tasks = Mutex<[Task<Void, Never>]?>([])

    init(_ node: NodeContext) { self.node = node }

    /// Starts a job. If a step fails, its work is due again at the next one.
    ///
    /// - Parameters:
    ///   - interval: the pause between two steps, which is evaluated each time.
    ///   - delay: the pause before the first step, if it differs.
    ///   - state: what one step passes on to the next.
    package func start<State: Sendable>(
        _ name: String, every interval: @autoclosure @escaping @Sendable () -> Duration,
        after delay: Duration? = nil, with state: State,
        step: @escaping @Sendable (inout State) async throws -> Void
    ) {
        let task: Task<Void, Never> = node.runtime.spawn { [node] in
            var (state, delay): (State, Duration?) = (state, delay)
            while (try? await node.runtime.sleep(for: delay.take() ?? interval())) != nil {
                do { try await step(&state) } catch {
                    node.logger.debug("\(name) failed", metadata: ["error": "\(error)"])
                }
            }
        }
        if tasks.withLock({ $0?.append(task) == nil }) { task.cancel() }
    }

    func stop() { for task in tasks.withLock({ $0.take() }) ?? [] { task.cancel() } }
}
