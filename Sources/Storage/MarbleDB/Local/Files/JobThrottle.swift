import Foundation
import Synchronization

/// Pauses the threads that write table files as `BackgroundPace` decides.
final class JobThrottle: Sendable {
    private struct State {
        var pace = BackgroundPace()
        var lastWrite: ContinuousClock.Instant?
        /// How many callers wait for files, and hold up writes meanwhile.
        var waiterCount: Int = 0
        /// An operator can change the quota while the process runs.
        var quota: (cores: Double?, readAt: ContinuousClock.Instant)?
        /// By thread: its CPU time at the end of its last step.
        var threadTimes: [ObjectIdentifier: Duration] = [:]
    }

    private static let quotaLifetime: Duration = .seconds(2)
    private static let checkInterval: Duration = .milliseconds(100)

    private let state = Mutex(State())

    /// Notes that clients are writing.
    func noteWrite() { state.withLock { $0.lastWrite = .now } }

    /// Sets `BackgroundPace.isUrgent`.
    func setUrgent(_ isUrgent: Bool) { state.withLock { $0.pace.isUrgent = isUrgent } }

    /// Runs `body`, which waits for files, while the jobs run at full speed.
    func suspended<Failure>(_ body: () throws(Failure) -> Void) throws(Failure) {
        state.withLock { $0.waiterCount += 1 }
        defer { state.withLock { $0.waiterCount -= 1 } }
        try body()
    }

    /// Called by a job after each step.
    func pause(backlog: Double) {
        let (thread, time) = (ObjectIdentifier(Thread.current), CPUQuota.threadTime)
        let end: ContinuousClock.Instant? = state.withLock { state in
            let used: Duration =
                time - (state.threadTimes.updateValue(time, forKey: thread) ?? .zero)
            if state.quota.map({ $0.readAt + Self.quotaLifetime < .now }) ?? true {
                state.quota = (CPUQuota.cores, .now)
            }
            guard let cores = state.quota?.cores else { return nil }
            defer { state.pace.observe(processTime: CPUQuota.processTime, now: .now) }
            return state.pace.nextStep(afterUsing: used, quota: cores, backlog: backlog, now: .now)
        }
        while let end, .now < end, isLimiting() {
            Thread.sleep(forTimeInterval: min(end - .now, Self.checkInterval) / .seconds(1))
        }
    }

    private func isLimiting() -> Bool {
        state.withLock { state in
            let isWriting: Bool =
                state.lastWrite.map { $0 + BackgroundPace.writeMemory > .now } ?? false
            guard isWriting, state.waiterCount == 0 else {
                state.pace.reset()
                return false
            }
            return true
        }
    }
}
