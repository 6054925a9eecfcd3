import ArgumentParser
import MarbleFlight
import MarbleJSON
import MarbleServer

struct RecoverCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "recover",
        abstract: "Recovers a cluster, or some of its shards, after a permanent loss of quorum.",
        usage: """
            marble recover --endpoint <endpoint> --lost <ids> [--yes]
            marble recover <directory> [--lost <ids>] [--yes]
            """,
        discussion: """
            Without --yes, only reports what remains and what would be lost.

            If the cluster still has a leader but shards have lost their quorum, specify a \
            running node with --endpoint, and the lost nodes with --lost.

            If the cluster has lost a majority of its voters, stop the surviving nodes and \
            specify a data directory. Compare all surviving directories and recover the one with \
            the highest term; if terms are equal, choose the one with the highest log entry. That \
            node becomes the only voter. If shards are distributed, also specify --lost, so that \
            the other survivors stay members and keep their shards.
            """)

    @Argument(help: "The data directory of a stopped node.")
    var directory: String?

    @OptionGroup var cluster: ClusterAddress

    @Option(
        name: .customLong("lost"),
        help: ArgumentHelp(
            "The IDs of the permanently lost nodes, separated by commas.", valueName: "ids"))
    var lostLists: [String] = []

    @Flag(help: "Perform the recovery. Writes stored only on other nodes are lost.")
    var yes = false

    @Flag(
        help:
            "Recover a directory without --lost, although all rows of the shards that it lacks are lost."
    )
    var discardMissingShards = false

    @OptionGroup(title: "TLS and credentials") var access: ClientAccess

    /// In ascending order; empty without `--lost`.
    private func lost() throws -> [UInt64] {
        let texts = lostLists.flatMap { $0.split(separator: ",", omittingEmptySubsequences: false) }
        let ids = try texts.map { text in
            guard let id = Int64(text.trimmingPrefix(while: \.isWhitespace)), id > 0 else {
                throw ValidationError(
                    "--lost must be node IDs separated by commas, such as 4,5, not \"\(text)\"")
            }
            return UInt64(id)
        }
        return Set(ids).sorted()
    }

    func validate() throws {
        let lost = try lost()
        guard (directory == nil) == cluster.isSpecified else {
            throw ValidationError(
                "specify either the data directory of a stopped node, or a running node with --endpoint"
            )
        }
        guard directory != nil || !lost.isEmpty else {
            throw ValidationError("--endpoint requires --lost with the IDs of the lost nodes")
        }
        guard lost.isEmpty || !discardMissingShards else {
            throw ValidationError("--discard-missing-shards can't be combined with --lost")
        }
    }

    func run() async throws {
        let lost = try lost()
        if let directory {
            let recovery = DirectoryRecovery(
                directory: directory, lost: lost, discardsMissingShards: discardMissingShards)
            return try recovery.run(isConfirmed: yes)
        }
        for line in try await recoverShards(lost: lost).lines { try StandardOutput.line(line) }
    }

    private func recoverShards(lost: [UInt64]) async throws(ServerError) -> ShardRecovery {
        let client = try access.configuration()
        let endpoint = try await cluster.available(client)
        let body = JSONWriter.object { writer in
            writer.key("lost")
            writer.array(lost) { $0.value($1) }
            writer.member("dry_run", !yes)
        }
        do {
            return try await NodeStatus.act(
                "recover_shards", body, at: endpoint, client, timeLimit: .seconds(120),
                as: ShardRecovery.self)
        } catch {
            guard (error.cause as? FlightError)?.reason == .noLeader else { throw error }
            throw ServerError(
                error.code,
                "\(error.message). If a majority of the voters is permanently lost, recover a data directory instead; see marble recover --help",
                cause: error)
        }
    }
}
