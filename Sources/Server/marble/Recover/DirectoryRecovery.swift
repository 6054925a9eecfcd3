import MarbleCluster
import MarbleDB
import MarbleServer

/// Makes a stopped node the only voter of its cluster, and reports what that loses.
struct DirectoryRecovery {
    let directory: String
    /// The members to remove; if it is empty, all other members are removed.
    let lost: [RaftNodeID]
    let discardsMissingShards: Bool

    func run(isConfirmed: Bool) throws {
        let found = try Self.reporting { try LostQuorum.inspect(dataDirectory: directory) }
        if !found.isOutsider, !found.isWitness { try check(found, isConfirmed: isConfirmed) }
        if isConfirmed {
            _ = try Self.reporting {
                try LostQuorum.recover(dataDirectory: directory, lost: lost.isEmpty ? nil : lost)
            }
        }
        // A damaged snapshot was refused above.
        let flaws = (try? StoredDatabase.verify(dataDirectory: directory))?.flaws ?? []
        for flaw in flaws { try StandardOutput.line("damaged: \(flaw)") }
        if !flaws.isEmpty {
            try StandardOutput.line(
                "a single node can't repair these files; copy them from another node's tables directory before you start it"
            )
        }
        for line in lines(found, isRecovered: isConfirmed) { try StandardOutput.line(line) }
    }

    private static func reporting(_ body: () throws -> LostQuorum) throws -> LostQuorum {
        do {
            return try body()
        } catch let error as RaftError {
            throw ServerError(.dataDirectory, error.message, cause: error)
        }
    }

    // MARK: Checks

    private func check(_ found: LostQuorum, isConfirmed: Bool) throws(ServerError) {
        func require(_ holds: Bool, _ message: @autoclosure () -> String) throws(ServerError) {
            guard holds else { throw ServerError(.configuration, message()) }
        }
        guard !lost.isEmpty else {
            let missing = missingShards(found)
            return try require(
                !isConfirmed || missing.isEmpty || discardsMissingShards,
                "node \(found.nodeID) doesn't have \(missing.listed(as: "shard")), whose rows would be lost. Specify the lost nodes with --lost to keep the other survivors and their shards, or accept the loss with --discard-missing-shards"
            )
        }
        try require(
            found.members.shardPool?.placements != nil,
            "--lost applies only to a cluster with distributed shards; node \(found.nodeID) has all data, so omit it"
        )
        try require(
            !lost.contains(found.nodeID),
            "--lost lists node \(found.nodeID), which owns this directory; recover a surviving node's directory"
        )
        let unknown = lost.filter { found.members[$0] == nil }
        try require(
            unknown.isEmpty,
            "--lost: \(unknown.listed(as: "node", "is", "are")) not among the members, which are \(found.members.members.map(\.nodeID).listed(as: "node"))"
        )
        let membership = found.members.membership
        let keepsQuorum = [membership.voters, membership.outgoingVoters].allSatisfy { voters in
            voters.isEmpty || 2 * voters.count { !lost.contains($0) } > voters.count
        }
        try require(
            !keepsQuorum,
            "the remaining voters are a majority, so the directory needs no recovery. Start the surviving nodes, then run marble recover --endpoint HOST:PORT --lost \(lost.map { String($0) }.joined(separator: ","))"
        )
    }

    private func survivors(_ found: LostQuorum) -> [RaftMembers.Member] {
        found.members.members.filter {
            lost.isEmpty ? $0.nodeID == found.nodeID : !lost.contains($0.nodeID)
        }
    }

    /// The shards of which no survivor is known to have a copy.
    private func missingShards(_ found: LostQuorum) -> [Int] {
        let placements = found.members.shardPool?.placements ?? []
        let nodes = survivors(found).filter { !$0.isWitness }.map(\.nodeID)
        return placements.indices.filter {
            !(placements[$0].replicas + placements[$0].outgoing).contains(where: nodes.contains)
        }
    }

    // MARK: The report

    private func lines(_ found: LostQuorum, isRecovered: Bool) -> [String] {
        let others = found.members.members.filter { $0.nodeID != found.nodeID }
            .map { $0.endpoint.isEmpty ? "\($0.nodeID)" : "\($0.nodeID) (\($0.endpoint))" }
        let listed = others.isEmpty ? "none" : others.joined(separator: ", ")
        var lines = [
            "node \(found.nodeID) of cluster \"\(found.clusterID)\"; other members: \(listed)",
            "its log ends in term \(found.lastTerm) at entry \(found.lastIndex)",
        ]
        if found.isOutsider {
            return lines + [
                "the node is not a member: it was removed, or had not finished joining; recover another node's directory"
            ]
        } else if found.isWitness {
            return lines + [
                "the node is a witness and has no tables; recover another node's directory"
            ]
        } else if found.members[found.nodeID]?.kind == .learner {
            lines.append("the node is a learner: voters may have more entries")
        }
        if found.hasForgotten { lines.append("the node previously lost part of its data") }
        return lines + shardLines(found) + [outcome(found, isRecovered: isRecovered)]
    }

    private func shardLines(_ found: LostQuorum) -> [String] {
        guard let placements = found.members.shardPool?.placements else { return [] }
        let missing = missingShards(found)
        let nodes = survivors(found).map(\.nodeID)
        let minority = placements.indices.filter { shard in
            let replicas = placements[shard].replicas
            return !missing.contains(shard)
                && 2 * replicas.count(where: nodes.contains) <= replicas.count
        }
        var lines: [String] = []
        if !minority.isEmpty {
            lines.append(
                "\(minority.listed(as: "shard", "continues", "continue")) from the best remaining copy; writes that this copy has missed are lost"
            )
        }
        if !missing.isEmpty {
            lines.append(
                "DATA LOSS: \(lost.isEmpty ? "this node has no" : "no surviving node has a") copy of \(missing.listed(as: "shard")), so all rows stored there are lost; restore them from a backup"
            )
        }
        return lines
    }

    private func outcome(_ found: LostQuorum, isRecovered: Bool) -> String {
        guard !lost.isEmpty else {
            if isRecovered {
                return
                    "node \(found.nodeID) is now the only member. Start it, then add other nodes with marble serve --join, each with an empty data directory. Never start the other members' old directories again."
            }
            let consent =
                missingShards(found).isEmpty
                ? "with --yes"
                : "to keep other surviving nodes and their shards, specify the lost nodes with --lost. Otherwise, with --yes and --discard-missing-shards"
            return
                "\(consent), the node becomes a single-node cluster with these entries: the other members are removed, and later entries that only they had are lost. Do this only if the quorum is permanently lost."
        }
        let removed = "\(lost.listed(as: "node", "is", "are")) removed"
        return isRecovered
            ? "node \(found.nodeID) is now the only voter, and \(removed). Start it, then start the other survivors with their data directories, and promote some of them with marble members promote. Never start a removed node's directory again."
            : "with --yes, the node becomes the only voter with these entries, \(removed), and the other members become learners. Stop all survivors first, and recover only the one whose log ends latest. Do this only if the quorum is permanently lost."
    }
}
