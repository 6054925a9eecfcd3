internal import Foundation
internal import MarbleDB
internal import MarbleEnvironment
internal import MarbleFlight

/// Limits the allocator's freed memory. glibc retains it for each thread, and rows pass through many threads.
package struct FreedMemory {
    /// The freed memory that each arena may keep at its end under a light load.
    private static let lightArenaByteCountMax: Int = 1 << 20

    private let began: ContinuousClock.Instant = .now
    private var load: LightLoad = LightLoad()
    private var appliedLimit: Int?

    /// Keeps a node within its budget. It starts a thread that runs until the process ends, and does nothing with another C library.
    static func limit(to currentBudget: @escaping @Sendable () -> MemoryBudget) {
        guard FlightAllocator.isTunable else { return }
        Thread.detachNewThread {
            var (freed, schedule) = (FreedMemory(), TrimSchedule())
            while true {
                let budget = currentBudget()
                let isTrimCheap = freed.limitArenas(to: budget.arenaByteCountMax)
                let used = ProcessMemory.anonymousByteCount ?? 0
                var (trims, pause) = schedule.check(usedByteCount: used, budget: budget)
                if trims || isTrimCheap {
                    // It locks each arena in turn, so it gets only a small share of the time.
                    pause = max(pause, ContinuousClock().measure { FlightAllocator.trim() } * 8)
                    schedule.noteTrim(usedByteCount: ProcessMemory.anonymousByteCount ?? used)
                }
                Thread.sleep(forTimeInterval: pause / .seconds(1))
            }
        }
    }

    /// The same for a SQL process with a memory limit. It would otherwise retain its peak, which the other processes then lack.
    package static func limitSQLProcess(to byteCount: Int) {
        guard FlightAllocator.isTunable else { return }
        Thread.detachNewThread {
            var freed = FreedMemory()
            while true {
                let isTrimCheap = freed.limitArenas(to: min(byteCount / 16, 256 << 20))
                if isTrimCheap || ProcessMemory.anonymousByteCount ?? 0 > byteCount / 2 {
                    FlightAllocator.trim()
                }
                Thread.sleep(forTimeInterval: 1)
            }
        }
    }

    /// Applies a limit to each arena, or a lower one under a light load. Returns whether that load calls for a trim.
    private mutating func limitArenas(to byteCountMax: Int) -> Bool {
        let isTrimCheap = load.observe(usage())
        let limit = load.isLight ? Self.lightArenaByteCountMax : byteCountMax
        if exchange(&appliedLimit, with: limit) != limit {
            // A trim leaves the end of a thread's arena alone.
            FlightAllocator.limitFreedMemory(byteCountMax: limit)
        }
        return isTrimCheap
    }

    private func usage() -> LightLoad.Usage {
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
}
