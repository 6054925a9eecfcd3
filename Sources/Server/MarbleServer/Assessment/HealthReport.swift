internal import MarbleCluster

/// What a node observes about itself: the result of the action `health`, in any version.
package struct HealthReport: Codable, Sendable {
    package struct Component: Codable, Sendable {
        package var healthy: Bool
        package var reason: String?
        /// An `ErrorReason`, for programs.
        package var cause: String?
    }

    /// The faults of a running node that other nodes need to know.
    package struct Symptoms: Codable, Sendable {
        /// Why the node makes no progress, as a clause.
        package var stall: String?
        package var stalledMilliseconds: Int64 = 0
        package var isDiskFull: Bool = false
        /// The running members that the node can't reach directly.
        package var brokenLinks: [UInt64] = []
        package var damagedFileCount: Int = 0
        package var hasLostVote: Bool = false
        package var isRegainingVote: Bool = false
        package var scrubAgeMilliseconds: Int64?
        var memoryByteCount: UInt64?
        var diskFreeByteCount: UInt64?
        var diskByteCount: UInt64?

        /// In bytes; nil before version 0.6.
        var usage: (memory: UInt64?, diskFree: UInt64?, disk: UInt64?) {
            get { (memoryByteCount, diskFreeByteCount, diskByteCount) }
            set { (memoryByteCount, diskFreeByteCount, diskByteCount) = newValue }
        }

        private enum CodingKeys: String, CodingKey {
            case stall
            case stalledMilliseconds = "stalled_ms"
            case isDiskFull = "disk_full"
            case brokenLinks = "broken_links"
            case damagedFileCount = "damaged_files"
            case hasLostVote = "lost_vote"
            case isRegainingVote = "regaining_vote"
            case scrubAgeMilliseconds = "scrub_age_ms"
            case memoryByteCount = "memory_bytes"
            case diskFreeByteCount = "disk_free_bytes"
            case diskByteCount = "disk_total_bytes"
        }
    }

    /// The components whose reasons quote storage errors, which can name tables.
    private static let storageComponents: [String] = ["log", "state", "tables"]

    var healthy: Bool?
    var ready: Bool?
    var witness: Bool?
    var components: [String: Component] = [:]
    /// Nil before version 0.4.
    var condition: Symptoms?

    /// Version 0.1 doesn't report readiness, and needs every component but its peers.
    package var isReady: Bool { ready ?? failures.allSatisfy { $0.name.hasPrefix("peer ") } }

    /// The unhealthy components, sorted by name.
    package var failures: [(name: String, reason: String)] {
        components.filter { !$0.value.healthy }.sorted { $0.key < $1.key }
            .map { ($0.key, $0.value.reason ?? "no reason reported") }
    }

    /// The report for a caller who may not see every table.
    var redacted: HealthReport {
        var report: HealthReport = self
        for name in Self.storageComponents where components[name]?.healthy == false {
            report.components[name]?.reason =
                condition?.stall ?? "unhealthy; an administrator sees the reason in marble doctor"
        }
        return report
    }
}

extension HealthReport.Symptoms {
    init(_ condition: NodeCondition) {
        self.init()
        if let found = condition.stall {
            (stall, isDiskFull) = (found.cause.summary, found.cause == .fullDisk)
            stalledMilliseconds = Int64(found.duration / .milliseconds(1))
        }
        (brokenLinks, damagedFileCount) = (condition.unreachablePeers, condition.damagedFileCount)
        isRegainingVote = condition.isRegainingVote
        scrubAgeMilliseconds = condition.scrubAge.map { Int64($0 / .milliseconds(1)) }
    }
}
