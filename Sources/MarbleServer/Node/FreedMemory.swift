internal import Foundation
internal import MarbleDB
internal import MarbleEnvironment

/// Keeps the allocator's freed memory within a node's budget. glibc retains it for each thread, and rows pass through many threads.
enum FreedMemory {
    private typealias Trim = @convention(c) (Int) -> CInt
    private typealias SetOption = @convention(c) (CInt, CInt) -> CInt

    // M_TRIM_THRESHOLD and M_TOP_PAD of `malloc.h`, which isn't part of the module `Glibc`.
    private static let trimThreshold: CInt = -1
    private static let topPad: CInt = -2
    /// As in `FlightAllocator`.
    private static let padByteCountMax: Int = 16 << 20

    /// Starts a thread that runs until the process ends. It does nothing with another C library.
    static func limit(to currentBudget: @escaping @Sendable () -> MemoryBudget) {
        #if canImport(Glibc)
            Thread.detachNewThread {
                guard let trim = dlsym(nil, "malloc_trim"), let setOption = dlsym(nil, "mallopt")
                else { return }
                watch(
                    currentBudget, trim: unsafeBitCast(trim, to: Trim.self),
                    setOption: unsafeBitCast(setOption, to: SetOption.self))
            }
        #endif
    }

    private static func watch(_ currentBudget: () -> MemoryBudget, trim: Trim, setOption: SetOption)
    {
        var applied: MemoryBudget?
        var schedule: TrimSchedule = TrimSchedule()
        while true {
            let budget: MemoryBudget = currentBudget()
            if exchange(&applied, with: budget) != budget {
                // `malloc_trim` leaves the end of a thread's arena alone.
                _ = setOption(trimThreshold, CInt(budget.arenaByteCountMax))
                _ = setOption(topPad, CInt(min(budget.arenaByteCountMax / 4, padByteCountMax)))
            }
            let used: Int = ProcessMemory.anonymousByteCount ?? 0
            var (trims, pause): (Bool, Duration) = schedule.check(
                usedByteCount: used, budget: budget)
            if trims {
                // It locks each arena in turn, so it gets only a small share of the time.
                pause = max(pause, ContinuousClock().measure { _ = trim(0) } * 8)
                schedule.noteTrim(usedByteCount: ProcessMemory.anonymousByteCount ?? used)
            }
            Thread.sleep(forTimeInterval: pause / .seconds(1))
        }
    }
}
