import ArgumentParser
import MarbleEnvironment
import MarbleFlight
import MarbleJSON
import MarbleServer
import NIOCore

/// Lists and ends the open transactions of all nodes.
struct TransactionsCommand: AsyncParsableCommand {
    static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "transactions",
        abstract: "Lists open SQL transactions, and rolls them back.",
        discussion: """
            A transaction keeps the table files of its snapshot on the disk until it ends, or has \
            been idle for an hour.
            """,
        subcommands: [List.self, Rollback.self], defaultSubcommand: List.self)

    struct List: AsyncParsableCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            commandName: "list",
            abstract: "Lists the open transactions of all nodes, the oldest first.")

        @OptionGroup var cluster: ClusterAddress

        @OptionGroup(title: "TLS and credentials") var access: ClientAccess

        func run() async throws {
            let (open, failures) = try await TransactionsCommand.fetch(
                from: cluster, access.configuration())
            var rows: [[String]] = [["ID", "NODE", "USER", "CLIENT", "AGE", "IDLE", "CHANGED"]]
            for each in open.sorted(by: { $0.seconds > $1.seconds }) {
                rows.append([
                    String(each.id), String(each.member.nodeID), each.user ?? "-",
                    each.client ?? "-", each.ageText, each.idleText,
                    byteText(each.changedByteCount),
                ])
            }
            for line in TextTable(rows: rows).lines { try StandardOutput.line(line) }
            guard failures.isEmpty else {
                throw ServerError(
                    .unreachable, "the list is incomplete:\n  " + failures.joined(separator: "\n  ")
                )
            }
        }
    }

    struct Rollback: AsyncParsableCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            commandName: "rollback",
            abstract: "Rolls back a transaction, on whichever node it is open.")

        @Argument(help: "The transaction's ID, as the list shows it.")
        var id: UInt64

        @OptionGroup var cluster: ClusterAddress

        @OptionGroup(title: "TLS and credentials") var access: ClientAccess

        func run() async throws {
            let configuration: FlightClientConfiguration = try access.configuration()
            let (open, failures) = try await TransactionsCommand.fetch(from: cluster, configuration)
            guard let member = open.first(where: { $0.id == id })?.member else {
                let problem: String =
                    "transaction \(id) was not found; marble transactions lists the open ones"
                throw ServerError(.process, ([problem] + failures).joined(separator: "\n  "))
            }
            let body: ByteBuffer = JSONWriter.object { $0.member("id", id) }
            _ = try await NodeStatus.act(
                "rollback_transaction", body, at: member.endpoint, configuration)
            try StandardOutput.line("rolled back transaction \(id) on node \(member.nodeID)")
        }
    }

    /// The transactions of the nodes that answer, and why the others didn't.
    private static func fetch(
        from cluster: ClusterAddress, _ configuration: FlightClientConfiguration
    ) async throws -> (open: [OpenTransaction], failures: [String]) {
        let overview: ClusterOverview = try await ClusterOverview.fetch(
            from: cluster.available(configuration), configuration)
        var open: [OpenTransaction] = []
        var failures: [String] = []
        for member in overview.nodes.map(\.member) where !member.isWitness {
            do throws(ServerError) {
                open += try await OpenTransaction.fetch(from: member, configuration)
            } catch {
                failures.append(error.message)
            }
        }
        return (open, failures)
    }
}
