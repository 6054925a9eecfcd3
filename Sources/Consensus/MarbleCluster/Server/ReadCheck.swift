internal import MarbleRaft
internal import NIOCore

/// Checks regularly whether linearizable reads work on a node. While reads of users succeed, it makes none
/// itself. It lives on the group's event loop.
final class ReadCheck: @unchecked Sendable {
    // Sendable because the loop's tasks hold it; everything is touched on the loop only.

    private let interval: Duration
    private var task: RepeatedTask?
    private var isWaiting = false

    init(config: RaftClusterConfig) { interval = Self.interval(config) }

    /// How often a node without reads makes one.
    private static func interval(_ config: RaftClusterConfig) -> Duration { config.electionTimeout }

    /// How long a successful read counts as proof that reads work.
    static func validity(_ config: RaftClusterConfig) -> Duration {
        max(interval(config) * 3, .seconds(2))
    }

    func start(_ group: RaftGroup) {
        let delay = TimeAmount.nanoseconds(interval.wholeNanoseconds)
        task = group.eventLoop.scheduleRepeatedTask(initialDelay: .zero, delay: delay) {
            [weak self, weak group] _ in
            guard let self, let group else { return }
            check(group)
        }
    }

    func stop() { task?.cancel() }

    /// Reads once, unless one has succeeded lately, or the one before still waits.
    private func check(_ group: RaftGroup) {
        guard !isWaiting, let driver = group.driver else { return }
        if let last = driver.readProgress.lastSuccess, last.advanced(by: interval) > RaftGroup.now()
        {
            return
        }
        isWaiting = true
        group.readIndex { _ in self.isWaiting = false }
    }
}
