/// Decides when a process checks its memory, and when it returns freed memory to the system. Both become rare while its memory
/// doesn't grow, because the live rows of an idle node can exceed `MemoryBudget.trimByteCount`.
package struct TrimSchedule {
    /// The least usage since the last growth.
    private var baseline: Int = 0
    /// The number of checks since then.
    private var steadyCount: Int = 0

    private static let growthByteCountMin: Int = 4 << 20

    package init() {}

    /// Returns whether to trim now, and how long to wait for the next check.
    package mutating func check(usedByteCount used: Int, budget: MemoryBudget) -> (
        trims: Bool, pause: Duration
    ) {
        if used - baseline >= Self.growthByteCountMin {
            (baseline, steadyCount) = (used, 0)
        } else {
            (baseline, steadyCount) = (min(baseline, used), steadyCount + 1)
        }
        // Memory can be freed without any growth, so trims continue at doubling intervals.
        let trims: Bool = used > budget.trimByteCount && steadyCount.nonzeroBitCount <= 1
        let pause: Duration = budget.checkInterval(atByteCount: used) * max(steadyCount / 4, 1)
        return (trims, min(pause, .seconds(1)))
    }

    /// Notes the usage after a trim, so that a return to the earlier usage counts as growth.
    package mutating func noteTrim(usedByteCount used: Int) { baseline = min(baseline, used) }
}
