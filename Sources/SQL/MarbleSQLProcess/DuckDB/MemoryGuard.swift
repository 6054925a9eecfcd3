internal import Foundation
internal import NIOConcurrencyHelpers

/// Ends the SQL process before the kernel runs out of memory, in its control group or on the machine.
///
/// DuckDB's memory limit doesn't cover all that a statement allocates, such as long strings. Leaving that to the kernel isn't
/// safe: Kubernetes (`memory.oom.group`) and systemd (`OOMPolicy=stop`) then kill the node along with this process.
package struct MemoryGuard: Sendable {
    private let system: SystemMemory
    private let memory: SQLMemoryPlan
    private let isRetired: NIOLockedValueBox<Bool> = NIOLockedValueBox(false)

    /// How fast statements are assumed to allocate at most.
    private static let bytesPerSecondMax = 8e9
    /// Ending a process that holds less wouldn't help.
    static let ownByteCountMin: Int = 64 << 20

    /// - Parameter limitPaths: the files that may hold a control group's memory limit.
    package init(
        _ memory: SQLMemoryPlan, limitPaths: [String], read: @escaping @Sendable (String) -> String?
    ) {
        self.memory = memory
        system = SystemMemory(limitPaths: limitPaths, read: read)
    }

    enum Verdict: Equatable {
        case exit
        case checkAgain(afterSeconds: Double)
    }

    func check() -> Verdict {
        let own = system.ownByteCount
        guard let spare = system.spareByteCount(aboveQuarters: reserveQuarters(holding: own)) else {
            return .checkAgain(afterSeconds: 1)
        }
        if spare < 0, own >= Self.ownByteCountMin { return .exit }
        return .checkAgain(afterSeconds: min(max(Double(spare) / Self.bytesPerSecondMax, 0.004), 1))
    }

    package func setRetired(_ value: Bool) { isRetired.withLockedValue { $0 = value } }

    /// The process exits below so many quarters of the reserve. A node's processes differ in this, so that they exit one by one.
    private func reserveQuarters(holding byteCount: Int) -> Int {
        if memory.role == .oversized || isRetired.withLockedValue({ $0 }) { return 7 }
        if byteCount > memory.shareByteCount { return 5 }
        return memory.role == .queries ? 3 : 2
    }

    /// Watches the memory on a thread of its own, for as long as the process runs.
    package func start() {
        Thread.detachNewThread {
            while case .checkAgain(let seconds) = check() { Thread.sleep(forTimeInterval: seconds) }
            // At once: running destructors would take the time that is left.
            _exit(EXIT_FAILURE)
        }
    }
}
