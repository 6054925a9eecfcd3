internal import Foundation
internal import MarbleDB
internal import MarbleEnvironment
internal import MarbleFlight

/// Keeps the allocator's freed memory within a node's budget. glibc retains it for each thread, and rows pass through many threads.
enum FreedMemory {
    /// The freed memory that each arena may keep at its end under a light load.
    private static let lightArenaByteCountMax: Int = 1 << 20

    /// Starts a thread that runs until the process ends. It does nothing with another C library.
    static func limit(to currentBudget: @escaping @Sendable () -> MemoryBudget) {
        guard FlightAllocator.isTunable else { return }
        Thread.detachNewThread { watch(currentBudget) }
    }

    private static func usage(since began: ContinuousClock.Instant) -> LightLoad.Usage {
        var own = rusage()
        #if canImport(Glibc)
            getrusage(RUSAGE_SELF.rawValue, &own)
        #endif
        return LightLoad.Usage(
            uptime: began.duration(to: .now),
            cpuTime: .seconds(own.ru_utime.tv_sec + own.ru_stime.tv_sec)
                + .microseconds(own.ru_utime.tv_usec + own.ru_stime.tv_usec),
            pageFaultCount: own.ru_minflt)
    }

    private static func watch(_ currentBudget: () -> MemoryBudget) {
        var applied: Int?
        let began = ContinuousClock.now
        var load = LightLoad()
        var schedule: TrimSchedule = TrimSchedule()
        while true {
            let budget: MemoryBudget = currentBudget()
            let isTrimCheap = load.observe(usage(since: began))
            let arenaLimit = load.isLight ? lightArenaByteCountMax : budget.arenaByteCountMax
            if exchange(&applied, with: arenaLimit) != arenaLimit {
                // A trim leaves the end of a thread's arena alone.
                FlightAllocator.limitFreedMemory(byteCountMax: arenaLimit)
            }
            let used: Int = ProcessMemory.anonymousByteCount ?? 0
            var (trims, pause): (Bool, Duration) = schedule.check(
                usedByteCount: used, budget: budget)
            if trims || isTrimCheap {
                // It locks each arena in turn, so it gets only a small share of the time.
                pause = max(pause, ContinuousClock().measure { FlightAllocator.trim() } * 8)
                schedule.noteTrim(usedByteCount: ProcessMemory.anonymousByteCount ?? used)
            }
            Thread.sleep(forTimeInterval: pause / .seconds(1))
        }
    }
}
