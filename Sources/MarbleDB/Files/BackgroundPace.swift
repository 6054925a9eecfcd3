/// Limits flushes and compactions to a share of a CPU quota while clients write.
///
/// The kernel stops all threads of a process that has used its quota, whatever their priority. Without this limit, a flush and
/// a compaction together would take most of the quota from the writes.
struct BackgroundPace {
    /// When the CPU time that was used so far is paid for.
    private var busyUntil: ContinuousClock.Instant?

    /// The share of the quota while there is no backlog.
    static let shareMin: Double = 0.25
    /// How long after the last write the limit ends.
    static let writeMemory: Duration = .seconds(5)

    /// Accounts for a step of a job, and returns when the next step may begin.
    ///
    /// - Parameter backlog: from 0 to 1, at which writers would be throttled. The share grows with it to the whole quota.
    mutating func nextStep(
        afterUsing cpuTime: Duration, quota cores: Double, backlog: Double,
        now: ContinuousClock.Instant
    ) -> ContinuousClock.Instant {
        let share: Double = Self.shareMin + (1 - Self.shareMin) * min(max(backlog, 0), 1)
        // The step took at least as long as its CPU time at the full quota.
        let began: ContinuousClock.Instant = now - cpuTime / min(cores, 1)
        let end: ContinuousClock.Instant =
            max(busyUntil ?? began, began) + cpuTime / (cores * share)
        busyUntil = end
        return end
    }

    /// Forgets the time that was used, because the jobs have run without the limit.
    mutating func reset() { busyUntil = nil }
}
