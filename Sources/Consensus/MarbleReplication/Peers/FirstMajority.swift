internal import MarbleRaft

/// The data directories with which a cluster has begun that didn't wait for all of its nodes.
///
/// Any two majorities share a node. So if a cluster was begun twice, the two have that node with different directories.
package struct FirstMajority: Sendable, Equatable, Codable {
    /// In the order of the node list; 0 for a node that wasn't there.
    private(set) var incarnations: [UInt64]

    init(incarnations: [UInt64]) { self.incarnations = incarnations }

    init(nodeCount: Int, incarnation: (RaftNodeID) -> UInt64?) {
        incarnations = (0..<nodeCount).map { incarnation(RaftNodeID($0 + 1)) ?? 0 }
    }

    /// Nil for a node that wasn't there.
    subscript(nodeID: RaftNodeID) -> UInt64? {
        guard nodeID >= 1, nodeID <= incarnations.count else { return nil }
        let incarnation = incarnations[Int(nodeID) - 1]
        return incarnation == 0 ? nil : incarnation
    }

    /// The nodes that were there.
    var nodeIDs: [RaftNodeID] {
        incarnations.indices.filter { incarnations[$0] != 0 }.map { RaftNodeID($0 + 1) }
    }

    /// With the nodes of another one as well: several nodes may begin the same cluster at once, each with those that it reaches.
    func merging(_ other: FirstMajority) -> FirstMajority {
        FirstMajority(nodeCount: incarnations.count) { self[$0] ?? other[$0] }
    }

    /// Whether a node was there with another directory than `incarnation` gives for it.
    func contradicts(_ incarnation: (RaftNodeID) -> UInt64?) -> Bool {
        nodeIDs.contains { nodeID in incarnation(nodeID).map { $0 != self[nodeID] } ?? false }
    }
}
