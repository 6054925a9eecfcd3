/// A fault that some shards have in common, with the nodes that cause it.
package struct ShardProblem: Codable, Sendable {
    /// In order of severity.
    package enum Condition: String, Codable, Sendable, CaseIterable {
        /// No live node has a current copy, so reads fail.
        case noHolder = "no_holder"
        /// A majority of the replicas is unavailable, so streams and large commits fail.
        case noQuorum = "no_quorum"
        case noLeader = "no_leader"
        case underReplicated = "under_replicated"
        /// A replica has yet to report to the root's leader.
        case unreported

        /// Whether reads or writes fail until an operator acts, or a node returns.
        package var isOutage: Bool { self == .noHolder || self == .noQuorum }
    }

    package var condition: Condition
    package var shards: [Int]
    package var nodes: [UInt64]
    package var text: String
    package var remedy: String
    /// Whether the cluster repairs it without an operator; nil if that is unknown.
    package var automatic: Bool?
}

extension Collection where Element: BinaryInteger {
    /// For messages: "node 4", or "nodes 4, 5".
    package func listed(as noun: String) -> String {
        "\(noun)\(count == 1 ? "" : "s") \(map { String($0) }.joined(separator: ", "))"
    }

    /// The same, followed by the matching form of a verb.
    package func listed(as noun: String, _ singular: String, _ plural: String) -> String {
        "\(listed(as: noun)) \(count == 1 ? singular : plural)"
    }
}
