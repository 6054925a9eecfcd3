package import MarbleRaft
package import NIOCore

/// An entry of the log that says who belongs to the group from there on; 0 for the group's foundation.
package struct MembersEntry: Sendable, Equatable {
    package var index: RaftIndex
    package var members: RaftMembers
}

/// Who belongs to the group.
extension RaftDriver {
    /// The members by the last entry of this node's log that says so, committed or not.
    package var members: RaftMembers { memberEntries[memberEntries.count - 1].members }

    /// Those by the last entry that was applied, for a snapshot; nil for those with which the group was founded.
    package var appliedMembers: RaftMembers? { members(at: appliedIndex) }

    /// The same for the index of a snapshot that the driver has asked for.
    package func members(at index: RaftIndex) -> RaftMembers? {
        memberEntries.last { $0.index <= index && $0.index > 0 }?.members
    }

    /// The file of a snapshot without content, at an entry of this log; nil if the members by then aren't known.
    package func emptySnapshot(_ wanted: SnapshotStore.Name) -> ByteBuffer? {
        let name: SnapshotStore.Name =
            wanted == .newest ? .init(index: core.snapshotIndex, term: core.snapshotTerm) : wanted
        guard name.index >= max(memberEntries[0].index, 1), core.term(at: name.index) == name.term
        else { return nil }
        var encoder = SnapshotFileEncoder(
            name, members: members(at: name.index)?.payload ?? ByteBuffer())
        var file: ByteBuffer = encoder.header
        file.writeImmutableBuffer(encoder.end())
        return file
    }

    /// The members by the last entry that is known to be committed.
    package var committedMembers: RaftMembers {
        (memberEntries.last { $0.index <= core.commitIndex } ?? memberEntries[0]).members
    }

    /// Begins a change of the members. It is complete once `members` is `target` and `areMembersSettled`.
    package func changeMembers(
        to target: RaftMembers, now: RaftInstant
    ) -> RaftMembershipRejection? {
        self.now = now
        switch core.changeMembership(to: target.membership) {
        case .failure(let rejection): return rejection
        case .success(let entry):
            append(entry.membership.isJoint ? members.step(to: target) : target, at: entry)
            return nil
        }
    }

    /// What a member has told this node, if it leads, that it has on its disk.
    package func acknowledgement(of member: RaftNodeID) -> RaftAcknowledgement {
        guard let progress = core.progress(of: member) else { return RaftAcknowledgement() }
        return RaftAcknowledgement(term: core.term, index: progress.matchIndex)
    }

    /// Whether no change of the members is under way.
    package var areMembersSettled: Bool {
        !core.membership.isJoint && core.membershipIndex <= core.commitIndex
    }

    /// Puts a members' entry of this leader at the end of the log.
    func append(_ members: RaftMembers, at entry: RaftMembershipEntry) {
        proposals.truncated(from: entry.index)
        if tail.endIndex != entry.index { makeTailEnd(at: entry.index) }
        tail.append(
            RaftEntry(index: entry.index, term: core.term, kind: .noop, payload: members.payload))
        memberEntries.append(MembersEntry(index: entry.index, members: members))
    }

    /// Makes room for messages to a node.
    func open(_ peer: RaftNodeID) {
        if peer != core.nodeID { outboxes.open(peer) }
    }

    /// Tells the ports of changed members, and forgets those that nobody needs any more.
    func announceMembers() {
        let oldestNeeded = configuration.retainsUnreleasedEntries ? snapshotIndex : appliedIndex
        while memberEntries.count > 1, memberEntries[1].index <= oldestNeeded {
            memberEntries.removeFirst()
        }
        guard !areMembersUnchanged else { return }
        let isSettled = areMembersSettled
        areMembersUnchanged = isSettled
        guard members != announcedMembers || isSettled != areAnnouncedMembersSettled else {
            return
        }
        (announcedMembers, areAnnouncedMembersSettled) = (members, isSettled)
        for member in members.members { open(member.nodeID) }
        ports.membersChanged(members, isSettled: isSettled)
    }
}
