extension RaftMembers.Member {
    /// The incarnation in decimal digits, by which a client can tell this node from another cluster's at the same address.
    package var incarnationText: String? { incarnation.map { String($0) } }
}
