internal import Foundation
public import MarbleRaft
package import NIOCore

/// The membership of a Raft group: its voters and learners, and their endpoints.
public struct RaftMembers: Sendable, Equatable, Codable {
    /// A member's role in its group.
    #if hasAttribute(nonexhaustive)
        @nonexhaustive(warn)
    #endif
    public enum Kind: String, Sendable, Codable {
        /// Votes in elections and counts toward the commit quorum.
        case voter
        /// Receives all entries but doesn't count toward any quorum.
        case learner
        /// An outgoing voter that a membership change in progress is removing.
        case leaving
    }

    /// One member.
    public struct Member: Sendable, Equatable, Codable {
        /// The member's ID, which is never reused within the group.
        public var nodeID: RaftNodeID
        /// The `host:port` that the member's peers connect to.
        public var endpoint: String
        /// The member's role.
        public var kind: Kind
        /// Whether the member is a witness, which stores the log but no state. This never changes.
        public var isWitness: Bool
        /// Which data directory is the member's; nil before a leader that had met it changed the members.
        var incarnation: UInt64?

        /// Creates a member.
        public init(
            nodeID: RaftNodeID, endpoint: String, kind: Kind, isWitness: Bool = false
        ) {
            self.nodeID = nodeID
            self.endpoint = endpoint
            self.kind = kind
            self.isWitness = isWitness
        }

        /// Returns whether two members have the same ID, endpoint, kind and witness status.
        public static func == (first: Member, second: Member) -> Bool {
            (first.nodeID, first.endpoint, first.kind, first.isWitness)
                == (second.nodeID, second.endpoint, second.kind, second.isWitness)
        }

        private enum CodingKeys: String, CodingKey {
            case nodeID = "node_id"
            case endpoint, kind, incarnation
            case isWitness = "witness"
        }

        /// Decodes a member.
        public init(from decoder: any Decoder) throws {
            let values = try decoder.container(keyedBy: CodingKeys.self)
            self.init(
                nodeID: try values.decode(RaftNodeID.self, forKey: .nodeID),
                endpoint: try values.decode(String.self, forKey: .endpoint),
                kind: try values.decode(Kind.self, forKey: .kind),
                isWitness: try values.decodeIfPresent(Bool.self, forKey: .isWitness) ?? false)
            incarnation = try values.decodeIfPresent(UInt64.self, forKey: .incarnation)
        }

        /// Encodes the member.
        public func encode(to encoder: any Encoder) throws {
            var values = encoder.container(keyedBy: CodingKeys.self)
            try values.encode(nodeID, forKey: .nodeID)
            try values.encode(endpoint, forKey: .endpoint)
            try values.encode(kind, forKey: .kind)
            if isWitness { try values.encode(true, forKey: .isWitness) }
            try values.encodeIfPresent(incarnation, forKey: .incarnation)
        }
    }

    /// The members in the order of their IDs.
    public private(set) var members: [Member]
    /// The voters of the old configuration during a membership change (joint consensus).
    public private(set) var outgoingVoters: [RaftNodeID]
    /// The last ID that was assigned to a member, even if that member has since been removed.
    public private(set) var lastNodeID: RaftNodeID
    /// Of the root: the cluster's shards, if it has any.
    package var shardPool: ShardPool?
    /// Of a shard: the root's commit index at which these were the root's members.
    var rootIndex: RaftIndex?

    private enum CodingKeys: String, CodingKey {
        case members
        case outgoingVoters = "outgoing_voters"
        case lastNodeID = "last_node_id"
        case shardPool = "shards"
        case rootIndex = "root_index"
    }

    /// Creates a group's initial membership, in which all members are voters with IDs starting at
    /// 1.
    public init(founding endpoints: [String]) {
        members = endpoints.enumerated().map { position, endpoint in
            Member(nodeID: RaftNodeID(position) + 1, endpoint: endpoint, kind: .voter)
        }
        outgoingVoters = []
        lastNodeID = RaftNodeID(endpoints.count)
    }

    /// Members that are known by their IDs alone.
    package init(_ membership: RaftMembership) {
        members = membership.members.map { id in
            let kind: Kind =
                membership.voters.contains(id)
                ? .voter : membership.learners.contains(id) ? .learner : .leaving
            return Member(
                nodeID: id, endpoint: "", kind: kind, isWitness: membership.witnesses.contains(id))
        }
        outgoingVoters = membership.outgoingVoters
        lastNodeID = members.last?.nodeID ?? 0
    }

    /// The member with an ID.
    public subscript(nodeID: RaftNodeID) -> Member? { members.first { $0.nodeID == nodeID } }

    /// Whether a node has belonged to the group and doesn't any more. Nodes that these members don't know yet haven't.
    package func hasRemoved(_ nodeID: RaftNodeID) -> Bool {
        nodeID <= lastNodeID && self[nodeID] == nil
    }

    /// Whether a shard has lost a majority of its replicas, because they are no longer members.
    package func hasLost(_ placement: ShardPlacement) -> Bool {
        2 * placement.replicas.count { self[$0] != nil } <= placement.replicas.count
    }

    /// What consensus needs to know.
    package var membership: RaftMembership {
        func ids(_ kind: Kind) -> [RaftNodeID] {
            members.filter { $0.kind == kind }.map(\.nodeID)
        }
        return RaftMembership(
            voters: ids(.voter), learners: ids(.learner), outgoingVoters: outgoingVoters,
            witnesses: members.filter(\.isWitness).map(\.nodeID))
    }

    // MARK: Changes

    /// Returns the membership with a new learner, which is assigned the next ID.
    public func adding(_ endpoint: String, isWitness: Bool = false) -> RaftMembers {
        var next = self
        next.lastNodeID += 1
        next.members.append(
            Member(
                nodeID: next.lastNodeID, endpoint: endpoint, kind: .learner, isWitness: isWitness))
        return next
    }

    /// Returns the membership with a member's kind or endpoint changed.
    public func changing(
        _ nodeID: RaftNodeID, to kind: Kind? = nil, endpoint: String? = nil
    ) -> RaftMembers {
        var next = self
        for position in next.members.indices where next.members[position].nodeID == nodeID {
            next.members[position].kind = kind ?? next.members[position].kind
            next.members[position].endpoint = endpoint ?? next.members[position].endpoint
        }
        return next
    }

    /// With an incarnation for each member that has none yet, where one is known.
    func identified(by incarnation: (RaftNodeID) -> UInt64?) -> RaftMembers {
        var next = self
        for (position, member) in members.enumerated() where member.incarnation == nil {
            next.members[position].incarnation = incarnation(member.nodeID)
        }
        return next
    }

    /// Returns the membership without the given member.
    public func removing(_ nodeID: RaftNodeID) -> RaftMembers {
        var next = self
        next.members.removeAll { $0.nodeID == nodeID }
        return next
    }

    /// One member alone, as a voter. The others may have taken in members that it has never heard of: so many IDs count
    /// as given, and whoever has one as removed.
    package func keeping(_ nodeID: RaftNodeID, endpoint: String) -> RaftMembers {
        var next = self
        next.members = [Member(nodeID: nodeID, endpoint: endpoint, kind: .voter)]
        next.outgoingVoters = []
        next.lastNodeID = max(lastNodeID, nodeID) + Self.unheardCountMax
        return next
    }

    /// Like `keeping`, but the members that aren't lost stay, as learners.
    package func keeping(_ nodeID: RaftNodeID, endpoint: String, losing lost: [RaftNodeID])
        -> RaftMembers
    {
        var next = keeping(nodeID, endpoint: endpoint)
        for var member in members where member.nodeID != nodeID && !lost.contains(member.nodeID) {
            member.kind = .learner
            next.members.append(member)
        }
        next.members.sort { $0.nodeID < $1.nodeID }
        return next
    }

    private static let unheardCountMax: RaftNodeID = 100

    /// The joint membership on the way to `target`, where voters change.
    func step(to target: RaftMembers) -> RaftMembers {
        let joint = membership.step(to: target.membership)
        guard joint.isJoint else { return target }
        var next = target
        next.outgoingVoters = joint.outgoingVoters
        let leaving = members.filter { old in
            old.kind == .voter && !target.members.contains { $0.nodeID == old.nodeID }
        }
        for var member in leaving {
            member.kind = .leaving
            next.members.append(member)
        }
        next.members.sort { $0.nodeID < $1.nodeID }
        return next
    }

    /// What a joint membership leads to.
    var settled: RaftMembers {
        var next = self
        next.outgoingVoters = []
        next.members.removeAll { $0.kind == .leaving }
        return next
    }

    // MARK: Bytes

    /// The payload of the log's entry that has these members: JSON, as `docs/formats/raft-wire.md` has it.
    package var payload: ByteBuffer {
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
        // Texts and numbers always have a representation.
        return ByteBuffer(bytes: (try? encoder.encode(self)) ?? Data())
    }

    /// Nil for bytes that aren't a group's members.
    package init?(payload: ByteBuffer) {
        guard payload.readableBytes <= 1 << 20,
            let decoded = try? JSONDecoder().decode(
                RaftMembers.self, from: Data(payload.readableBytesView)),
            decoded.membership.isWellFormed, decoded.shardPool?.isWellFormed ?? true
        else { return nil }
        self = decoded
    }
}
