import Testing

@testable import MarbleSQLProcess

/// When the SQL process ends itself, by what the kernel reports.
@Suite struct MemoryGuardTests {
    private func verdict(
        limit: String = "\(1024 << 20)", usedMiB: Int, cacheMiB: Int = 0, ownMiB: Int = 400,
        availableMiB: Int = 16_000, role: SQLProcessRole = .queries
    ) -> MemoryGuard.Verdict {
        let files = [
            "/proc/self/status": "VmRSS:\t 1 kB\nRssAnon:\t  \(ownMiB << 10) kB\n",
            "/proc/meminfo": "MemTotal:  32000000 kB\nMemAvailable:  \(availableMiB << 10) kB\n",
            "/pod/memory.max": "\(limit)\n", "/pod/memory.current": "\(usedMiB << 20)\n",
            "/pod/memory.stat": "active_file_x 0\nactive_file 0\ninactive_file \(cacheMiB << 20)\n",
            "/pod/node/memory.max": "max\n",
        ]
        return MemoryGuard(
            SQLMemoryPlan(role, setting: 256 << 20),
            limitPaths: ["/pod/memory.max", "/pod/node/memory.max"]
        ) { files[$0] }
        .check()
    }

    @Test func `it exits before a control group above it reaches its limit`() {
        #expect(verdict(usedMiB: 950) == .exit)
        #expect(verdict(usedMiB: 880) != .exit)
        #expect(verdict(limit: "max", usedMiB: 950) != .exit)
    }

    @Test func `a process within its share outlasts the others`() {
        #expect(verdict(usedMiB: 880, ownMiB: 200, role: .oversized) == .exit)
        #expect(verdict(usedMiB: 920, ownMiB: 300, role: .refreshes) == .exit)
        #expect(verdict(usedMiB: 920, ownMiB: 200) != .exit)
        #expect(verdict(usedMiB: 960, ownMiB: 200) == .exit)
        #expect(verdict(usedMiB: 960, ownMiB: 200, role: .refreshes) != .exit)
    }

    @Test func `the page cache counts as free`() {
        #expect(verdict(usedMiB: 1020, cacheMiB: 400) != .exit)
    }

    @Test func `it exits before the machine runs out of memory`() {
        #expect(verdict(usedMiB: 400, availableMiB: 100) == .exit)
    }

    @Test func `it stays if it holds little memory itself`() {
        #expect(verdict(usedMiB: 1000, ownMiB: 20) != .exit)
    }

    @Test func `a node counts on the memory of the children that would exit`() {
        let files = [
            "/proc/self/task/1/children": "7 8 ", "/proc/self/task/2/children": "9 10 ",
            "/proc/7/status": "RssAnon:\t \(100 << 10) kB\n",
            "/proc/8/status": "RssAnon:\t \(20 << 10) kB\n",
            "/proc/9/status": "RssAnon:\t \(70 << 10) kB\n",
        ]
        let memory = SystemMemory(limitPaths: []) { files[$0] }
        #expect(memory.yieldedByteCount(byChildrenOf: ["1", "2", "3"]) == 170 << 20)
    }

    @Test func `it checks more often as memory gets scarce`() {
        guard case .checkAgain(let early) = verdict(usedMiB: 400),
            case .checkAgain(let late) = verdict(usedMiB: 880)
        else { return #expect(Bool(false)) }
        #expect(late < early)
    }
}
