import ArgumentParser
import MarbleServer

struct StatusCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "status",
        abstract: "Shows the status of every node in a cluster.",
        discussion: """
            Gets the member list from one node, then queries each member. Exits with code 0 if \
            the cluster has a leader, a majority is ready and every shard is available, 2 if not, \
            and 1 if the first node cannot be queried.
            """)

    /// The exit code for a cluster that is known, but not well.
    private static let unhealthy = ExitCode(2)

    @OptionGroup var cluster: ClusterAddress

    @Flag(help: "Print JSON instead of a table.")
    var json = false

    @OptionGroup(title: "TLS and credentials") var access: ClientAccess

    func run() async throws {
        let client = try access.configuration()
        let overview = try await ClusterOverview.fetch(from: cluster.available(client), client)
        try StandardOutput.line(json ? overview.json : overview.table)
        guard overview.assessment.isHealthy else { throw Self.unhealthy }
    }
}
