import ArgumentParser
import MarbleCluster
import MarbleDB
import MarbleServer

struct RecoverCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "recover",
        abstract:
            "Turns a surviving node into a single-node cluster after a permanent loss of quorum.",
        discussion: """
            The node must be stopped. Without --yes, only reports what the directory contains. \
            Compare all surviving directories and recover the one with the highest term; if \
            terms are equal, choose the one with the highest log entry.
            """)

    @Argument(help: "The node's data directory.")
    var directory: String

    @Flag(help: "Perform the recovery. Writes stored only on other nodes are lost.")
    var yes = false

    func run() throws {
        let found: LostQuorum
        do throws(RaftError) {
            found =
                try yes
                ? LostQuorum.recover(dataDirectory: directory)
                : LostQuorum.inspect(dataDirectory: directory)
        } catch {
            throw ServerError(.dataDirectory, error.message, cause: error)
        }
        // A damaged snapshot was refused above.
        let flaws = (try? StoredDatabase.verify(dataDirectory: directory))?.flaws ?? []
        for flaw in flaws { try StandardOutput.line("damaged: \(flaw)") }
        if !flaws.isEmpty {
            try StandardOutput.line(
                "a single node can't repair these files; copy them from another node's tables directory before you start it"
            )
        }
        for line in found.lines(isRecovered: yes) { try StandardOutput.line(line) }
    }
}

extension LostQuorum {
    fileprivate func lines(isRecovered: Bool) -> [String] {
        let others = members.members.filter { $0.nodeID != nodeID }
            .map { $0.endpoint.isEmpty ? "\($0.nodeID)" : "\($0.nodeID) (\($0.endpoint))" }
        let listed = others.isEmpty ? "none" : others.joined(separator: ", ")
        var lines = [
            "node \(nodeID) of cluster \"\(clusterID)\"; other members: \(listed)",
            "its log ends in term \(lastTerm) at entry \(lastIndex)",
        ]
        if isOutsider {
            return lines + [
                "the node is not a member: it was removed, or had not finished joining; recover another node's directory"
            ]
        } else if isWitness {
            return lines + [
                "the node is a witness and has no tables; recover another node's directory"
            ]
        } else if members[nodeID]?.kind == .learner {
            lines.append("the node is a learner: voters may have more entries")
        }
        if hasForgotten { lines.append("the node previously lost part of its data") }
        lines.append(
            isRecovered
                ? "node \(nodeID) is now the only member. Start it, then add other nodes with marble serve --join, each with an empty data directory. Never start the other members' old directories again."
                : "with --yes, the node becomes a single-node cluster with these entries: the other members are removed, and later entries that only they had are lost. Do this only if the quorum is permanently lost."
        )
        return lines
    }
}
