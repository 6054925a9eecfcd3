package import MarbleRaft

/// The first message on a connection between nodes, in both directions: it says who the sender is.
package struct RaftHello: Sendable, Equatable {
    /// The versions of `docs/formats/raft-wire.md` that this code speaks.
    package static let version: UInt64 = 1

    package var clusterID: String
    /// 0 from a transport that isn't part of a Raft group.
    package var nodeID: RaftNodeID
    /// How the sender is reached.
    package var endpoint: String
    package var versionMin: UInt64 = RaftHello.version
    package var versionMax: UInt64 = RaftHello.version
    /// What the sender can do beyond the version's number.
    package var features = RaftFeatures()
    /// A random number that names the sender's data directory, drawn when that was made.
    package var incarnation: UInt64
    /// In an answer: the incarnation by which the answering node knew the asking one; 0 if it didn't.
    package var knownIncarnation: UInt64 = 0
    /// The sender's node list, in the order of the node IDs; empty from the first release.
    package var members: [String] = []
    /// Nil for a cluster that has begun with all of its nodes, or hasn't yet.
    package var firstMajority: FirstMajority?
    /// Whether the sender has voted or followed in its cluster.
    package var hasTakenPart = false
    /// Which of the sender's starts this is.
    package var start = RaftStart()
    /// The sender's last starts before that, the oldest first; none from releases that didn't keep them.
    package var earlierStarts: [RaftStart] = []
    /// In an answer: the last start of the asking node that the answering one had heard of.
    package var knownStart = RaftStart()
    /// In a leader's answer: the last entry that the asking node has acknowledged to it.
    package var acknowledged = RaftAcknowledgement()
    /// Where clients reach the sender; empty: at its endpoint.
    package var clientEndpoint = ""
    /// A leader makes way for a member that has a higher one.
    package var leaderPriority: UInt64 = 0
    /// The sender's zone; empty for none.
    package var zone: String = ""
    /// Further addresses at which the sender is reached, besides its endpoint.
    package var addresses: [String] = []
    /// The zone in which the sender's settings prefer leaders; empty for none.
    package var leaderZone: String = ""

    package init(clusterID: String, nodeID: RaftNodeID, endpoint: String, incarnation: UInt64) {
        self.clusterID = clusterID
        self.nodeID = nodeID
        self.endpoint = endpoint
        self.incarnation = incarnation
    }

    /// Whether `known`, a start of the sender that a peer has heard of, isn't one of its directory's: then that is an old
    /// copy. Of starts before those that it remembers nothing can be said.
    package func lacks(_ known: RaftStart) -> Bool {
        let starts = (earlierStarts + [start]).filter(\.isKnown)
        guard known.isKnown, let oldest = starts.first else { return false }
        return known.number >= oldest.number && !starts.contains(known)
    }
}

/// One start of a node: a number that grows with each, and an ID that tells two starts with the same
/// number apart, as they are when a data directory was put back from a copy. 0 and 0: not known.
package struct RaftStart: Sendable, Equatable, Codable {
    package var number: UInt64 = 0
    package var id: UInt64 = 0

    package init(number: UInt64 = 0, id: UInt64 = 0) {
        self.number = number
        self.id = id
    }

    package var isKnown: Bool { number != 0 }
}

/// What a member has told the leader of `term` that it has on its disk: its log up to `index`. All 0: nothing.
package struct RaftAcknowledgement: Sendable, Equatable {
    package var term: RaftTerm = 0
    package var index: RaftIndex = 0

    package init(term: RaftTerm = 0, index: RaftIndex = 0) {
        self.term = term
        self.index = index
    }
}
