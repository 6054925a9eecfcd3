import ArgumentParser
import MarbleClient
import MarbleFlight
import MarbleJSON

struct StoreCompactCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "compact",
        abstract: "Compacts a table's files on all nodes, discarding overwritten and deleted rows.",
        discussion: """
            Reclaims disk space after large deletes. Every node compacts in the background; the \
            system flight "compactions" shows the progress.
            """)

    @Argument(help: "The table name.")
    var table: String

    @OptionGroup var cluster: ClusterAddress

    @OptionGroup(title: "TLS and credentials") var access: ClientAccess

    func run() async throws {
        let body = JSONWriter.object { $0.member("table", table) }
        _ = try await access.call(cluster) { client in
            try await client.result(of: "compact", body)
        }
        try StandardOutput.line("started compaction of \(table)")
    }
}
