/// Decides whether a process's load is so light that retaining freed memory saves no noticeable time.
///
/// Each arena of the allocator otherwise keeps its peak size. Flushes and snapshots run on changing threads, so a node with
/// constant data would grow for hours.
struct LightLoad {
    /// Totals since the process started.
    struct Usage {
        var uptime: Duration = .zero
        var cpuTime: Duration = .zero
        var pageFaultCount: Int = 0
    }

    private static let quietDurationMin: Duration = .seconds(60)
    private static let trimInterval: Duration = .seconds(10)
    /// A process that has touched fewer pages since its last trim has hardly grown, so an idle one rarely trims.
    private static let trimFaultCountMin: Int = 256
    /// Reusing returned memory causes page faults. So many take about a thousandth of a core.
    private static let faultsPerSecondMax: Double = 1000
    /// A flush may exceed that rate by this many.
    private static let excessFaultCountMax: Double = 16384

    private var last: Usage = Usage()
    private var excessFaultCount: Double = 0
    private var busyAt: Duration = .zero
    private var trimmed: Usage = Usage()

    var isLight: Bool { last.uptime - busyAt >= Self.quietDurationMin }

    /// Returns whether to return freed memory to the system now.
    mutating func observe(_ usage: Usage) -> Bool {
        let elapsed = usage.uptime - last.uptime
        guard elapsed >= .seconds(1) else { return false }
        let faultCount = Double(usage.pageFaultCount - last.pageFaultCount)
        let allowed = Self.faultsPerSecondMax * (elapsed / .seconds(1))
        excessFaultCount = max(excessFaultCount + faultCount - allowed, 0)
        let isBusy = usage.cpuTime - last.cpuTime > elapsed / 2
        if isBusy || excessFaultCount > Self.excessFaultCountMax {
            (busyAt, excessFaultCount) = (usage.uptime, 0)
        }
        last = usage
        guard isLight, usage.uptime - trimmed.uptime >= Self.trimInterval,
            usage.pageFaultCount - trimmed.pageFaultCount >= Self.trimFaultCountMin
        else { return false }
        trimmed = usage
        return true
    }
}
