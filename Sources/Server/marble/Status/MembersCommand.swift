import ArgumentParser
import MarbleJSON
import MarbleServer

/// Shows and changes who belongs to a cluster.
struct MembersCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "members",
        abstract: "Lists, adds, promotes, removes and replaces cluster members.",
        discussion: """
            To replace a failed node, start a new node with marble serve --join, then run marble \
            members replace with the IDs of both nodes.
            """,
        subcommands: [List.self, Add.self, Promote.self, Remove.self, Replace.self, Transfer.self],
        defaultSubcommand: List.self)

    /// Which cluster, and how it is asked.
    struct Target: ParsableArguments {
        @OptionGroup var cluster: ClusterAddress

        @OptionGroup(title: "TLS and credentials") var access: ClientAccess

        /// Runs an action, and prints the members that it answers with.
        func run(
            _ action: String, _ body: (inout JSONWriter) -> Void = { _ in },
            _ line: (JSONValue) -> String? = { _ in nil }
        ) async throws {
            let configuration = try access.configuration()
            let answer = try await NodeStatus.act(
                action, JSONWriter.object(body), at: cluster.available(configuration), configuration
            )
            if let line = line(answer) { try StandardOutput.line(line) }
            try Self.showMembers(answer)
        }

        private static func showMembers(_ answer: JSONValue) throws {
            guard let members = answer["members"]?.arrayValue else { return }
            var rows = [["NODE", "ENDPOINT", "KIND"]]
            for member in members {
                rows.append([
                    member["node_id"]?.integerValue.map(String.init) ?? "-",
                    member["endpoint"]?.stringValue ?? "-", Self.part(of: member),
                ])
            }
            for line in TextTable(rows: rows).lines { try StandardOutput.line(line) }
            if let voters = answer["voters"]?.integerValue,
                let majority = answer["majority"]?.integerValue
            {
                try StandardOutput.line(
                    "\(Self.quorum(majority, of: voters)); marble status shows their health")
                if let copies = answer["copies"]?.integerValue, copies < voters {
                    try StandardOutput.line(
                        "A witness has no tables: \(copies == 1 ? "only one voter keeps" : "\(copies) voters keep") the data"
                    )
                }
            }
        }

        /// Says what a change of the voters does to the quorum, then makes it.
        ///
        /// - Parameter removed: the node that the change removes, if any.
        func change(
            _ action: String, removing removed: Int64? = nil, _ body: (inout JSONWriter) -> Void
        ) async throws {
            let dryRun = JSONWriter.object {
                body(&$0)
                $0.member("dry_run", true)
            }
            // Earlier releases have no dry run; and if the change is refused, it says why.
            let configuration = try access.configuration()
            if let planned = try? await NodeStatus.act(
                action, dryRun, at: cluster.available(configuration), configuration),
                let voters = planned["voters"]?.integerValue,
                let majority = planned["majority"]?.integerValue
            {
                let overview: ClusterOverview? = try? await ClusterOverview.fetch(
                    from: cluster.available(configuration), configuration)
                let margin: String =
                    overview.map { Self.margin(of: planned, majority: majority, $0.assessment) }
                    ?? "their health is unknown"
                try StandardOutput.line(
                    "this leads to \(Self.quorum(majority, of: voters)): \(margin)")
            }
            guard let removed,
                let watch = try? await BalanceWatch(
                    cluster.available(configuration), configuration),
                watch.report.isDistributed
            else { return try await run(action, body) }
            let drain = NodeDrain(nodeID: removed, action: action, body: JSONWriter.object(body))
            try Self.showMembers(try await drain.run(watch))
        }

        /// How many of a planned membership's voters may fail, in addition to those that don't work now.
        private static func margin(
            of planned: JSONValue, majority: Int64, _ assessment: ClusterAssessment
        ) -> String {
            let members: [JSONValue] = planned["members"]?.arrayValue ?? []
            let voters: [Int64] = members.filter { $0["kind"]?.stringValue == "voter" }
                .compactMap { $0["node_id"]?.integerValue }
            let failed: [Int64] = voters.filter { !assessment.canVote(UInt64(clamping: $0)) }
            let spareCount: Int64 = Int64(voters.count - failed.count) - majority
            let text: String = spareCount > 0 ? "\(spareCount) may fail" : "none may fail"
            guard !failed.isEmpty else { return text }
            return "\(text), because \(failed.listed(as: "node", "is", "are")) not healthy"
        }

        private static func quorum(_ majority: Int64, of voters: Int64) -> String {
            voters == 1 ? "1 voter" : "\(voters) voters, of which \(majority) are needed"
        }

        private static func part(of member: JSONValue) -> String {
            let kind = member["kind"]?.stringValue ?? "-"
            guard member["witness"]?.booleanValue == true else { return kind }
            return kind == "voter" ? "witness" : "\(kind) (witness)"
        }
    }

    struct List: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "list",
            abstract: "Lists the members.")
        @OptionGroup var target: Target
        func run() async throws { try await target.run("members") }
    }

    struct Add: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "add",
            abstract: "Adds a node as a non-voting learner.",
            discussion: "marble serve --join does this automatically when the node starts.")
        @Argument(help: "The new node's endpoint: HOST:PORT.") var newEndpoint: String
        @Flag(help: "Add a witness, which stores no tables.") var witness = false
        @OptionGroup var target: Target
        func run() async throws {
            try await target.run(
                "add_member",
                {
                    $0.member("endpoint", newEndpoint)
                    if witness { $0.member("witness", true) }
                },
                { $0["node_id"]?.integerValue.map { "added as node \($0)" } })
        }
    }

    struct Promote: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "promote",
            abstract: "Promotes a learner that has caught up to a voter.")
        @Argument(help: "The node's ID.") var node: Int64
        @OptionGroup var target: Target
        func run() async throws {
            try await target.change("promote_member") { $0.member("node_id", node) }
        }
    }

    struct Remove: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "remove",
            abstract: "Permanently removes a node, which then shuts down.",
            discussion: """
                If shards are distributed, the command first waits until the node's shards have \
                moved to other nodes. If it is interrupted, the moves continue; repeat it to \
                complete the removal.
                """)
        @Argument(help: "The node's ID.") var node: Int64
        @OptionGroup var target: Target
        func run() async throws {
            try await target.change("remove_member", removing: node) { $0.member("node_id", node) }
        }
    }

    struct Replace: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "replace",
            abstract: "Promotes a learner and removes another node in one step.")
        @Argument(help: "The ID of the node to remove.") var node: Int64
        @Argument(help: "The ID of the learner that replaces it.") var successor: Int64
        @OptionGroup var target: Target
        func run() async throws {
            try await target.change("replace_member", removing: node) {
                $0.member("node_id", node)
                $0.member("by", successor)
            }
        }
    }

    struct Transfer: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "transfer",
            abstract: "Transfers leadership to another node.")
        @Argument(
            help: "The ID of the new leader; by default, the most up-to-date node.")
        var node: Int64?
        @OptionGroup var target: Target
        func run() async throws {
            try await target.run(
                "transfer_leadership", { if let node { $0.member("node_id", node) } },
                { $0["leader"]?["node_id"]?.integerValue.map { "node \($0) leads" } })
        }
    }
}
