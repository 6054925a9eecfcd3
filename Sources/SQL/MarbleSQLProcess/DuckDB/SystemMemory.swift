internal import Foundation

/// Reads how much memory a process can still allocate, in its control groups and on the machine.
package struct SystemMemory: Sendable {
    private struct ControlGroup {
        var directory: String
        var limitFile: String
        var usageFile: String
        /// The keys of `memory.stat` for the page cache, which the kernel reclaims before it kills.
        var cacheKeys: [String]
    }

    /// The content of a file of `/proc` or `/sys`; nil if there is none.
    private let read: @Sendable (String) -> String?
    /// The control groups that the process is in, and those above them.
    private let groups: [ControlGroup]

    /// - Parameter limitPaths: the files that may hold a control group's memory limit.
    package init(limitPaths: [String], read: @escaping @Sendable (String) -> String?) {
        self.read = read
        groups = limitPaths.compactMap { path in
            let url = URL(fileURLWithPath: path)
            let directory = url.deletingLastPathComponent().path
            return switch url.lastPathComponent {
            case "memory.max":
                ControlGroup(
                    directory: directory, limitFile: "memory.max", usageFile: "memory.current",
                    cacheKeys: ["active_file", "inactive_file", "slab_reclaimable"])
            case "memory.limit_in_bytes":
                ControlGroup(
                    directory: directory, limitFile: "memory.limit_in_bytes",
                    usageFile: "memory.usage_in_bytes",
                    cacheKeys: ["total_active_file", "total_inactive_file"])
            default: nil
            }
        }
    }

    /// The resident memory of this process that belongs to no file.
    var ownByteCount: Int { anonymousByteCount(of: "self") }

    /// The memory that the children of these threads free by exiting, if they have a `MemoryGuard`.
    package func yieldedByteCount(byChildrenOf threads: [String]) -> Int {
        threads.flatMap { (read("/proc/self/task/\($0)/children") ?? "").split(separator: " ") }
            .map(anonymousByteCount(of:)).filter { $0 >= MemoryGuard.ownByteCountMin }.reduce(0, +)
    }

    /// The memory that is left above a part of a reserve, under the tightest limit; nil where the system doesn't report it.
    package func spareByteCount(aboveQuarters quarters: Int) -> Int? {
        func spare(_ available: Int, of limit: Int) -> Int {
            available - min(max(limit / 10, 64 << 20), 512 << 20) / 4 * quarters
        }
        var spares: [Int] = []
        let machine = read("/proc/meminfo")
        if let total = Self.number("MemTotal:", in: machine),
            let available = Self.number("MemAvailable:", in: machine)
        {
            let swap = Self.number("SwapFree:", in: machine) ?? 0
            spares.append(spare((available + swap) << 10, of: total << 10))
        }
        for group in groups {
            func value(_ file: String) -> Int? {
                read("\(group.directory)/\(file)").flatMap { Int($0.prefix(while: \.isNumber)) }
            }
            // Without a limit, the file has "max" or a number near the largest.
            guard let limit = value(group.limitFile), limit < 1 << 60,
                let usage = value(group.usageFile)
            else { continue }
            let statistics = read("\(group.directory)/memory.stat")
            let cache = group.cacheKeys.reduce(0) { $0 + (Self.number($1, in: statistics) ?? 0) }
            spares.append(spare(limit - usage + cache, of: limit))
        }
        return spares.min()
    }

    private func anonymousByteCount(of process: Substring) -> Int {
        (Self.number("RssAnon:", in: read("/proc/\(process)/status")) ?? 0) << 10
    }

    /// The number after a key at the start of a line.
    private static func number(_ key: String, in text: String?) -> Int? {
        for line in (text ?? "").utf8.split(separator: 0x0A) where line.starts(with: key.utf8) {
            let fields = line.split { $0 == 0x20 || $0 == 0x09 }
            guard fields.count > 1, fields[0].count == key.utf8.count else { continue }
            return Int(Substring(fields[1]))
        }
        return nil
    }
}
