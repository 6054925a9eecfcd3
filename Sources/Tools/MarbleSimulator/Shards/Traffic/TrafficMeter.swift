internal import MarbleRaft

/// Counts the messages between nodes, and their bytes without transport framing.
package struct TrafficMeter: Sendable {
    package enum Kind: CaseIterable, Sendable {
        /// Pieces on their way to shards' leaders, and the shards' Raft messages.
        case shards
        /// Commit requests, and the root's Raft messages.
        case root
        /// Reports and views.
        case reports
    }

    /// What a node has sent and received.
    package struct Count: Sendable, Equatable {
        package var messageCount = 0
        package var byteCount = 0

        static func + (first: Count, second: Count) -> Count {
            Count(
                messageCount: first.messageCount + second.messageCount,
                byteCount: first.byteCount + second.byteCount)
        }
    }

    private var counts: [RaftNodeID: [Kind: Count]] = [:]

    /// A node's calls to itself don't count.
    mutating func count(
        _ kind: Kind, from sender: RaftNodeID, to receiver: RaftNodeID, byteCount: Int
    ) {
        guard sender != receiver else { return }
        for node in [sender, receiver] {
            counts[node, default: [:]][kind] =
                total(of: node, [kind]) + Count(messageCount: 1, byteCount: byteCount)
        }
    }

    func total(of node: RaftNodeID, _ kinds: [Kind] = Kind.allCases) -> Count {
        kinds.compactMap { counts[node]?[$0] }.reduce(Count(), +)
    }
}
