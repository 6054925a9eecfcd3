internal import MarbleRaft

/// What a node is told of itself and its cluster when it is started.
package struct MemberSettings: Sendable {
    package var clusterID: String
    /// The members by the node list, with which the cluster is founded.
    package var founders: RaftMembers
    /// Where this node is reached.
    package var endpoint: String
    /// Where clients reach it; empty: at its endpoint.
    package var clientEndpoint = ""
    /// Whether it names a member to join instead of the node list.
    package var isJoining = false
    /// Whether the cluster is known never to have run, so that a majority may begin it.
    package var isNewCluster = false
    /// What this release supports, including the features of its state machine.
    package var features = RaftFeatures.replication
    package var leaseReads = false
    package var leaderPriority: UInt64 = 0
    /// The node's zone; empty for none.
    package var zone: String = ""
    /// The zone in which leaders are preferred; empty for none.
    package var leaderZone: String = ""
    /// Further addresses at which peers reach the node.
    package var addresses: [String] = []

    package init(clusterID: String, founders: RaftMembers, endpoint: String) {
        self.clusterID = clusterID
        self.founders = founders
        self.endpoint = endpoint
    }

    /// The node list.
    var nodeEndpoints: [String] { founders.members.map(\.endpoint) }
}
