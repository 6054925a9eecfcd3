internal import MarbleEnvironment

/// One statement about a node or a cluster, and what to do about it.
package struct Finding: Codable, Sendable {
    package enum Severity: String, Codable, Sendable {
        case good
        /// Works, but needs attention.
        case warning
        /// Doesn't work, or soon won't.
        case problem
    }

    package var severity: Severity
    /// The part that it is about: `disk`, `node 2`.
    package var subject: String
    package var text: String
    /// What to do, or what the cluster does by itself.
    package var remedy: String?
    /// Whether the cluster repairs it without an operator; nil if that is unknown.
    package var automatic: Bool?

    package static func good(_ subject: String, _ text: String) -> Finding {
        Finding(severity: .good, subject: subject, text: text)
    }

    package static func warning(_ subject: String, _ text: String, _ remedy: String?) -> Finding {
        Finding(severity: .warning, subject: subject, text: text, remedy: remedy)
    }

    package static func problem(_ subject: String, _ text: String, _ remedy: String?) -> Finding {
        Finding(severity: .problem, subject: subject, text: text, remedy: remedy)
    }

    /// Empty if the disk of a data directory has enough free space.
    package static func disk(_ subject: String, freeByteCount: Double, byteCount: Double)
        -> [Finding]
    {
        let share: Double = freeByteCount / byteCount
        let sizes: [String] = [freeByteCount, byteCount].map { byteText(Int(min($0, 1e18))) }
        let text: String = "\(sizes[0]) of \(sizes[1]) are free on the disk of data_dir"
        let remedy: String =
            "free space, or move data_dir to a larger disk; writes fail when the disk is full"
        return share < 0.05 || freeByteCount < 1e9
            ? [.problem(subject, text, remedy)]
            : share < 0.2 ? [.warning(subject, text, remedy)] : []
    }

    func repaired(automatically: Bool?) -> Finding {
        var finding: Finding = self
        finding.automatic = automatically
        return finding
    }
}
