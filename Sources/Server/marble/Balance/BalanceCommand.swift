import ArgumentParser
import MarbleServer
import NIOCore

/// Shows and controls the placement of shards.
struct BalanceCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "balance",
        abstract:
            "Shows where shards are and how they are moving, and pauses or resumes the moves.",
        discussion: """
            A cluster with more data nodes than shard_replicas places each shard on a subset of \
            its nodes, and moves shards automatically when nodes are added, removed or lost.
            """,
        subcommands: [Status.self, Pause.self, Resume.self], defaultSubcommand: Status.self)

    struct Status: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "status",
            abstract: "Shows the nodes' shares of the shards, and the planned and running moves.",
            discussion: """
                With --wait, exits with code 2 if the timeout expires, or if the remaining moves \
                can't start because balancing is paused.
                """)

        private static let pollInterval = Duration.milliseconds(500)
        private static let unbalanced = ExitCode(2)

        @OptionGroup var cluster: ClusterAddress

        @Flag(help: "Also list every shard.")
        var shards = false

        @Flag(help: "Print JSON instead of tables.")
        var json = false

        @Flag(help: "Wait until the cluster is balanced and all shards are healthy.")
        var wait = false

        @Option(
            help: ArgumentHelp("How long --wait waits (default: no limit).", valueName: "seconds"))
        var timeout: Int?

        @OptionGroup(title: "TLS and credentials") var access: ClientAccess

        func validate() throws {
            guard let timeout else { return }
            guard wait else { throw ValidationError("--timeout requires --wait") }
            guard (1...Int(Int32.max)).contains(timeout) else {
                throw ValidationError("--timeout must be from 1 to \(Int32.max) seconds")
            }
        }

        func run() async throws {
            let client = try access.configuration()
            var watch = try await BalanceWatch(cluster.available(client), client)
            let failure = wait ? try await waitUntilSettled(&watch) : nil
            let report = watch.report
            try StandardOutput.line(
                json
                    ? String(buffer: ByteBuffer(json: report))
                    : report.lines(listingShards: shards).joined(separator: "\n"))
            guard let failure else { return }
            StandardOutput.error("marble: error: \(failure)")
            throw Self.unbalanced
        }

        /// Returns the reason for giving up; nil once the cluster has settled.
        private func waitUntilSettled(_ watch: inout BalanceWatch) async throws -> String? {
            let start = ContinuousClock.now
            var progress = ProgressLog()
            while !watch.report.isSettled {
                if watch.report.isHeldByPause {
                    return "balancing is paused; run marble balance resume"
                }
                if let timeout, ContinuousClock.now - start >= .seconds(timeout) {
                    return "the cluster is not balanced after \(timeout) s"
                }
                progress.show(watch.report.problems.first?.text ?? watch.report.summary)
                try await Task.sleep(for: Self.pollInterval)
                try await watch.refresh()
            }
            return nil
        }
    }

    struct Pause: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "pause",
            abstract: "Stops the cluster from starting moves and splits, including repairs.")
        @OptionGroup var target: MembersCommand.Target
        func run() async throws {
            try await target.run("pause_balance", { _ in }) { _ in
                "balancing is paused: running moves complete, but lost replicas are not rebuilt until you run marble balance resume"
            }
        }
    }

    struct Resume: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "resume",
            abstract: "Lets the cluster start moves and splits again.")
        @OptionGroup var target: MembersCommand.Target
        func run() async throws {
            try await target.run("resume_balance", { _ in }) { _ in "balancing has resumed" }
        }
    }
}
