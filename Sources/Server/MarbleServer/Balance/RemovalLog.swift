internal import MarbleCluster

/// Tells the root's leader whether it knows all that has happened to the shards of a lost node.
///
/// Only the leader that selects a shard's copy knows what that copy lacks. It knows every selection if it has led without
/// interruption since the lost node was still a member.
struct RemovalLog: Sendable {
    /// The last term in which this node led and was asked to recover from each node while that was a member.
    private var terms: [RaftNodeID: RaftTerm] = [:]

    /// Records a request, and returns the removed nodes whose shards another leader may have recovered.
    ///
    /// - Parameter removed: the nodes that concern the request, and are no longer members.
    /// - Parameter term: the term in which this node has led since before it read the members; nil if there is none.
    mutating func record(lost: [RaftNodeID], removed: [RaftNodeID], term: RaftTerm?)
        -> [RaftNodeID]
    {
        guard let term else { return removed }
        for id in lost where !removed.contains(id) { terms[id] = term }
        return removed.filter { terms[$0] != term }
    }
}
