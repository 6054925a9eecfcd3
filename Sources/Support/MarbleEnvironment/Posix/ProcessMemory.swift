#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#elseif canImport(Darwin)
    import Darwin
#endif

/// The memory that this process uses.
package enum ProcessMemory {
    /// The bytes that are in the machine's memory now; nil where the system doesn't tell (it does on Linux).
    package static var residentByteCount: UInt64? {
        // Pages: the program's size, then what of it is resident (proc_pid_statm(5)).
        let fields = text("/proc/self/statm")?.split(separator: " ") ?? []
        guard fields.count > 1, let pageCount = UInt64(fields[1]) else { return nil }
        return pageCount * UInt64(sysconf(Int32(_SC_PAGESIZE)))
    }

    /// The resident bytes that belong to no file; nil where the system doesn't tell.
    package static var anonymousByteCount: Int? {
        // The third field counts the resident pages of files.
        let pageCounts: [Int] =
            text("/proc/self/statm")?.split(separator: " ").prefix(3).compactMap { Int($0) } ?? []
        guard pageCounts.count == 3 else { return nil }
        return (pageCounts[1] - pageCounts[2]) * sysconf(Int32(_SC_PAGESIZE))
    }

    /// What this process may use: the machine's memory, or less in a container or a service with a limit.
    package static var limitByteCount: UInt64 {
        let machine =
            UInt64(max(sysconf(Int32(_SC_PHYS_PAGES)), 1))
            * UInt64(max(sysconf(Int32(_SC_PAGESIZE)), 1))
        let limits = limitPaths(controlGroups: text("/proc/self/cgroup") ?? "")
            .compactMap { text($0) }.compactMap { UInt64($0.prefix { $0.isNumber }) }
        return limits.reduce(machine, min)
    }

    /// The files that may have a limit: of the process's control groups, and of all above them (cgroups(7)). A container
    /// sees its own group as the topmost.
    ///
    /// - Parameter controlGroups: what `/proc/self/cgroup` has: lines of `ID:CONTROLLERS:PATH`.
    package static func limitPaths(controlGroups: String) -> [String] {
        let lines = controlGroups.split(separator: "\n").map {
            $0.split(separator: ":", maxSplits: 2, omittingEmptySubsequences: false)
        }.filter { $0.count == 3 }
        func paths(_ root: String, _ line: [Substring]?, _ files: String...) -> [String] {
            let names = line?[2].split(separator: "/") ?? []
            return (0...names.count).flatMap { depth in
                let group = names.prefix(depth).reduce(root) { "\($0)/\($1)" }
                return files.map { "\(group)/\($0)" }
            }
        }
        let version1 = lines.first { $0[1].split(separator: ",").contains("memory") }
        let version2 = lines.first { $0[1].isEmpty }
        return paths("/sys/fs/cgroup", version2, "memory.max", "memory.high")
            + paths("/sys/fs/cgroup/memory", version1, "memory.limit_in_bytes")
    }

    /// The beginning of a file of the system.
    package static func text(_ path: String) -> String? {
        var bytes = [UInt8](repeating: 0, count: 8192)
        guard let file = try? PosixFileSystem().open(path, .readOnly) else { return nil }
        defer { file.close() }
        let count = bytes.withUnsafeMutableBytes { try? file.read(into: $0, at: 0) } ?? 0
        return String(decoding: bytes.prefix(count), as: UTF8.self)
    }
}
