internal import Foundation
internal import MarbleDB
internal import MarbleEnvironment
internal import MarbleFlight

/// Keeps the allocator's freed memory within a node's budget. glibc retains it for each thread, and rows pass through many threads.
enum FreedMemory {
    /// Starts a thread that runs until the process ends. It does nothing with another C library.
    static func limit(to currentBudget: @escaping @Sendable () -> MemoryBudget) {
        guard FlightAllocator.isTunable else { return }
        Thread.detachNewThread { watch(currentBudget) }
    }

    private static func watch(_ currentBudget: () -> MemoryBudget) {
        var applied: MemoryBudget?
        var schedule: TrimSchedule = TrimSchedule()
        while true {
            let budget: MemoryBudget = currentBudget()
            if exchange(&applied, with: budget) != budget {
                // A trim leaves the end of a thread's arena alone.
                FlightAllocator.limitFreedMemory(byteCountMax: budget.arenaByteCountMax)
            }
            let used: Int = ProcessMemory.anonymousByteCount ?? 0
            var (trims, pause): (Bool, Duration) = schedule.check(
                usedByteCount: used, budget: budget)
            if trims {
                // It locks each arena in turn, so it gets only a small share of the time.
                pause = max(pause, ContinuousClock().measure { FlightAllocator.trim() } * 8)
                schedule.noteTrim(usedByteCount: ProcessMemory.anonymousByteCount ?? used)
            }
            Thread.sleep(forTimeInterval: pause / .seconds(1))
        }
    }
}
