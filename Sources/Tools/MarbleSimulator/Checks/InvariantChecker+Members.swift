internal import MarbleRaft
internal import MarbleReplication

/// What nodes say of the group's members, against the committed entries that have them.
extension InvariantChecker {
    /// A snapshot of the state at `index` says who belonged to the group by then; nil for its founders.
    mutating func snapshots(_ node: RaftNodeID, _ members: RaftMembers?, at index: RaftIndex) {
        let expected = committedMembers.last { $0.index <= index }?.fingerprint
        guard members.map(Self.fingerprint) != expected else { return }
        fail(
            .members,
            """
            node \(node)'s snapshot at index \(index) has a different membership than \
            the log at that index: \(members?.membership.description ?? "the founders")
            """
        )
    }

    /// A node takes a change of the members for complete.
    mutating func settles(_ node: RaftNodeID, _ members: RaftMembers) {
        let fingerprint = Self.fingerprint(members)
        guard !committedMembers.contains(where: { $0.fingerprint == fingerprint }) else { return }
        fail(
            .members,
            """
            node \(node) treats an uncommitted membership change as complete: \
            \(members.membership.description)
            """
        )
    }

    /// A node's driver and its core have a last entry with members.
    mutating func follows(_ node: RaftNodeID, _ members: RaftMembership, core: RaftMembership) {
        guard members != core else { return }
        fail(
            .members,
            "node \(node) has the members \(members.description), but its core uses \(core.description)"
        )
    }

    private static func fingerprint(_ members: RaftMembers) -> UInt64 {
        var hash = Fingerprint()
        hash.add(members.payload)
        return hash.value
    }
}

extension RaftMembership {
    fileprivate var description: String {
        "voters \(voters), learners \(learners), outgoing \(outgoingVoters)"
    }
}
