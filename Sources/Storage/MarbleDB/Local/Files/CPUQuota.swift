import Foundation
import MarbleEnvironment

/// The CPU limit of this process's control groups (cgroups(7)).
enum CPUQuota {
    /// The lowest limit, in cores; nil if there is none.
    static var cores: Double? { cores(reading: ProcessMemory.text) }

    /// The CPU time that the calling thread has used.
    static var threadTime: Duration { time(of: CLOCK_THREAD_CPUTIME_ID) }

    /// The CPU time that all threads have used.
    static var processTime: Duration { time(of: CLOCK_PROCESS_CPUTIME_ID) }

    private static func time(of clock: clockid_t) -> Duration {
        var time = timespec()
        clock_gettime(clock, &time)
        return .seconds(time.tv_sec) + .nanoseconds(time.tv_nsec)
    }

    /// - Parameter text: returns the content of a system file, or nil if it doesn't exist.
    static func cores(reading text: (String) -> String?) -> Double? {
        var limits: [Double] = []
        for line in (text("/proc/self/cgroup") ?? "").split(separator: "\n") {
            let fields = line.split(separator: ":", maxSplits: 2, omittingEmptySubsequences: false)
            guard fields.count == 3 else { continue }
            let isUnified: Bool = fields[1].isEmpty
            guard isUnified || fields[1].split(separator: ",").contains("cpu") else { continue }
            let root: String = isUnified ? "/sys/fs/cgroup" : "/sys/fs/cgroup/cpu"
            let files: [String] =
                isUnified ? ["cpu.max"] : ["cpu.cfs_quota_us", "cpu.cfs_period_us"]
            // A container sees its own group as the topmost.
            let names: [Substring] = fields[2].split(separator: "/")
            for depth in 0...names.count {
                let group: String = names.prefix(depth).reduce(root) { "\($0)/\($1)" }
                // The quota and the period. A group without a limit has the quota `max` or -1.
                let numbers: [Int] = files.compactMap { text("\(group)/\($0)") }
                    .flatMap { $0.split(whereSeparator: \.isWhitespace) }.compactMap { Int($0) }
                guard numbers.count == 2, numbers.allSatisfy({ $0 > 0 }) else { continue }
                limits.append(Double(numbers[0]) / Double(numbers[1]))
            }
        }
        return limits.min()
    }
}
