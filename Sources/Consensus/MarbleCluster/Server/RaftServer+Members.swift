public import MarbleRaft
internal import NIOCore

/// Who belongs to the group. Changes are made on its leader, and return once they are committed.
///
/// All throw `RaftError`: `.notLeader`; `.unavailable` with the reason when the group would lose its majority, the member
/// isn't known, hasn't caught up or doesn't answer; `.outcomeUnknown` when the change may or may not take effect.
extension RaftServer {
    /// The membership according to this node's log.
    public var members: RaftMembers {
        get async throws {
            guard let group else { throw RaftGroup.notRunning }
            return try await group.eventLoop.submit {
                guard let driver = group.driver else { throw RaftGroup.notRunning }
                return driver.members
            }.get()
        }
    }

    /// Adds a learner: a node that receives all entries but doesn't vote yet. The node joins when
    /// it is started with `joining`.
    ///
    /// - Parameters:
    ///   - endpoint: The `host:port` that its peers connect to.
    ///   - isWitness: Whether the node is a witness, which stores the log but no state.
    /// - Returns: The new member's ID.
    @discardableResult
    public func addMember(
        at endpoint: String, isWitness: Bool = false
    ) async throws -> RaftNodeID {
        _ = try Endpoint(endpoint)
        return try await memberChange.add(endpoint, isWitness: isWitness).1
    }

    /// Promotes a learner that has caught up to a voter.
    public func promoteMember(_ nodeID: RaftNodeID) async throws {
        _ = try await memberChange.promote(nodeID)
    }

    /// Removes a member permanently. Its ID is never reused, and the node stops when it learns of
    /// its removal.
    public func removeMember(_ nodeID: RaftNodeID) async throws {
        let change = try memberChange
        try await handOver(from: nodeID) { try await change.remove(nodeID, onlyChecks: true) }
        try await change.remove(nodeID)
    }

    /// Atomically promotes a member to a voter and removes the member that it replaces.
    public func replaceMember(_ nodeID: RaftNodeID, by successor: RaftNodeID) async throws {
        let change = try memberChange
        try await handOver(from: nodeID) {
            try await change.replace(nodeID, by: successor, onlyChecks: true)
        }
        try await change.replace(nodeID, by: successor)
    }

    /// A change of the voters.
    package enum VoterChange: Sendable {
        case promote(RaftNodeID)
        case remove(RaftNodeID)
        case replace(RaftNodeID, by: RaftNodeID)
    }

    /// The members as a change would leave them. Throws as that would, and changes nothing.
    package func members(after change: VoterChange) async throws -> RaftMembers {
        switch change {
        case .promote(let nodeID): try await memberChange.promote(nodeID, onlyChecks: true)
        case .remove(let nodeID): try await memberChange.remove(nodeID, onlyChecks: true)
        case .replace(let nodeID, let successor):
            try await memberChange.replace(nodeID, by: successor, onlyChecks: true)
        }
    }

    /// A leader that is to go hands over first, so that clients needn't wait for an election.
    ///
    /// - Parameter check: throws if the change would be refused: then this node goes on leading.
    private func handOver(
        from nodeID: RaftNodeID, after check: () async throws -> RaftMembers
    ) async throws {
        guard isLeader, nodeID == peers?.nodeID, try await !successors.isEmpty else { return }
        _ = try await check()
        try await transferLeadership()
        throw RaftError(
            .notLeader,
            "this node transferred leadership because it is being removed; send the request to the new leader",
            leader: leader?.endpoint)
    }

    private var memberChange: MemberChange {
        get throws {
            guard let group, let peers else { throw RaftGroup.notRunning }
            return MemberChange(group: group, peers: peers)
        }
    }
}
