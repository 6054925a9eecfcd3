/// Limits flushes and compactions to a share of a CPU quota while clients write.
///
/// The kernel stops all threads of a process that has used its quota, whatever their priority. Without this limit, a flush and
/// a compaction together would take most of the quota from the writes.
struct BackgroundPace {
    /// Whether a join or a move waits for the files. Those add capacity, so delaying them does not help the writes.
    var isUrgent: Bool = false
    /// When the CPU time that was used so far is paid for.
    private var busyUntil: ContinuousClock.Instant?
    /// The start of the current measurement, and the process's CPU time by then plus that of the jobs since.
    private var sample: (began: ContinuousClock.Instant, excludedTime: Duration)?
    /// The cores that everything but the jobs has used in the last measurement.
    private var foregroundCores: Double = .infinity

    /// Jobs may use the idle part of the quota up to this total. The rest lets a growing load reclaim its share.
    private static let utilizationMax: Double = 0.9
    private static let sampleTime: Duration = .seconds(1)
    /// The share of the quota while there is no backlog, and the writes need the rest.
    static let shareMin: Double = 0.25
    private static let urgentShareMin: Double = 0.5
    /// How long after the last write the limit ends.
    static let writeMemory: Duration = .seconds(5)

    /// Accounts for a step of a job, and returns when the next step may begin.
    ///
    /// - Parameter backlog: from 0 to 1, at which writers would be throttled. The share grows with it to the whole quota.
    mutating func nextStep(
        afterUsing cpuTime: Duration, quota cores: Double, backlog: Double,
        now: ContinuousClock.Instant
    ) -> ContinuousClock.Instant {
        sample?.excludedTime += cpuTime
        let share: Double = max(
            Self.shareMin + (1 - Self.shareMin) * min(max(backlog, 0), 1),
            Self.utilizationMax - foregroundCores / cores, isUrgent ? Self.urgentShareMin : 0)
        // The step took at least as long as its CPU time at the full quota.
        let began: ContinuousClock.Instant = now - cpuTime / min(cores, 1)
        let end: ContinuousClock.Instant =
            max(busyUntil ?? began, began) + cpuTime / (cores * share)
        busyUntil = end
        return end
    }

    /// Takes the process's total CPU time, after a step has been accounted for.
    mutating func observe(processTime: Duration, now: ContinuousClock.Instant) {
        if let sample {
            let elapsed = now - sample.began
            guard elapsed >= Self.sampleTime else { return }
            // An average over a long time without jobs says little about the current load.
            foregroundCores =
                elapsed > Self.sampleTime * 30
                ? .infinity : max(processTime - sample.excludedTime, .zero) / elapsed
        }
        sample = (now, processTime)
    }

    /// Forgets the time that was used, because the jobs have run without the limit.
    mutating func reset() { busyUntil = nil }
}
