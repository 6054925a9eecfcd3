internal import MarbleCluster
internal import MarbleFlight
internal import MarbleJSON
internal import NIOCore

/// The actions that list and change the members, and the leader.
struct MemberActions: Sendable {
    let router: LeaderRouter

    /// `members`: `{}` → `{"members": [{"node_id", "endpoint", "kind", "witness"}], "voters", "majority", "copies"}`.
    func members(_ reader: JSONObjectReader) async throws -> ByteBuffer {
        try reader.finish()
        return shown(try await router.raft().members)
    }

    /// `add_member`: `{"endpoint", "witness"}`; the answer has its `node_id`, too.
    func addMember(_ reader: inout JSONObjectReader) async throws -> ByteBuffer {
        let given = try reader.string("endpoint")
        let isWitness = try reader.bool("witness") ?? false
        try reader.finish()
        guard let endpoint = given else { throw reader.missing("endpoint") }
        let nodeID = try await change {
            try await $0.addMember(at: endpoint, isWitness: isWitness)
        }
        return shown(try await router.raft().members, nodeID: nodeID)
    }

    /// `promote_member`: `{"node_id", "dry_run"}`.
    func promoteMember(_ reader: inout JSONObjectReader) async throws -> ByteBuffer {
        let nodeID = try reader.nodeID("node_id")
        return try await changeVoters(.promote(nodeID), &reader) {
            try await $0.promoteMember(nodeID)
        }
    }

    /// `remove_member`: `{"node_id", "dry_run"}`.
    func removeMember(_ reader: inout JSONObjectReader) async throws -> ByteBuffer {
        let nodeID = try reader.nodeID("node_id")
        return try await changeVoters(.remove(nodeID), &reader) {
            try await $0.removeMember(nodeID)
        }
    }

    /// `replace_member`: `{"node_id", "by", "dry_run"}`.
    func replaceMember(_ reader: inout JSONObjectReader) async throws -> ByteBuffer {
        let nodeID = try reader.nodeID("node_id")
        let successor = try reader.nodeID("by")
        return try await changeVoters(.replace(nodeID, by: successor), &reader) {
            try await $0.replaceMember(nodeID, by: successor)
        }
    }

    /// `transfer_leadership`: `{"node_id"}` → `{"leader": {"node_id"}}`.
    func transferLeadership(_ reader: inout JSONObjectReader) async throws -> ByteBuffer {
        let chosen = try reader.count("node_id").map(UInt64.init)
        try reader.finish()
        let raft = try router.raft()
        let members = try await raft.status.members
        if let chosen, !members.contains(where: { $0.nodeID == chosen }) {
            let known = members.map { String($0.nodeID) }.joined(separator: ", ")
            throw FlightError(
                .notFound, "there is no node \(chosen); the members are \(known)")
        }
        let leader: RaftNodeID
        if let chosen {
            // If a third node wins, this throws `notLeader`, and the action is repeated on that node.
            if chosen != router.nodeID { try await raft.transferLeadership(to: chosen) }
            leader = chosen
        } else {
            guard try await !raft.successors.isEmpty || !raft.isLeader else {
                throw FlightError(
                    .failedPrecondition,
                    "no other node is healthy enough to become leader; see marble status")
            }
            guard let successor = try await raft.transferLeadership() else {
                throw FlightError(
                    .unavailable,
                    "node \(router.nodeID) has stepped down, but no other node has been elected yet; check the current leader with marble status"
                )
            }
            leader = successor
        }
        return JSONWriter.object { writer in
            writer.object("leader") { $0.member("node_id", leader) }
        }
    }

    /// Makes a change, or only says what it would lead to if the rest of the action's body asks for that.
    private func changeVoters(
        _ planned: RaftServer.VoterChange, _ reader: inout JSONObjectReader,
        _ make: (RaftServer) async throws -> Void
    ) async throws -> ByteBuffer {
        let isDryRun = try reader.bool("dry_run") ?? false
        try reader.finish()
        if isDryRun { return shown(try await change { try await $0.members(after: planned) }) }
        try await change(make)
        return shown(try await router.raft().members)
    }

    /// A change that is refused wouldn't succeed if it were just tried again, as what is unavailable may.
    private func change<Result: Sendable>(
        _ body: (RaftServer) async throws -> Result
    ) async throws -> Result {
        do {
            return try await body(router.raft())
        } catch let error as RaftError where error.code == .unavailable {
            throw FlightError(.failedPrecondition, error.message, cause: error)
        }
    }

    private func shown(_ all: RaftMembers, nodeID: RaftNodeID? = nil) -> ByteBuffer {
        let members = all.members
        let voterCount = members.count { $0.kind == .voter }
        return JSONWriter.object { writer in
            if let nodeID { writer.member("node_id", nodeID) }
            writer.objects("members", members) { writer, member in
                writer.member("node_id", member.nodeID)
                writer.member("endpoint", member.endpoint)
                writer.member("kind", member.kind.rawValue)
                if member.isWitness { writer.member("witness", true) }
            }
            writer.member("voters", Int64(voterCount))
            writer.member("majority", Int64(voterCount / 2 + 1))
            writer.member(
                "copies", Int64(members.count { $0.kind == .voter && !$0.isWitness }))
        }
    }
}

extension JSONObjectReader {
    fileprivate mutating func nodeID(_ key: String) throws -> RaftNodeID {
        guard let id = try count(key) else { throw missing(key) }
        return RaftNodeID(id)
    }
}
