import ArgumentParser
import MarbleCluster
import MarbleFlight
import MarbleJSON
import MarbleServer
import NIOCore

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

    @Option(help: "Any node of the cluster: HOST:PORT.")
    var endpoint = "localhost:5001"

    @OptionGroup(title: "TLS and credentials") var access: ClientAccess

    func run() async throws {
        do {
            let address = try Endpoint(endpoint)
            var configuration = FlightClientConfiguration(host: address.host, port: address.port)
            try access.apply(to: &configuration)
            let body = JSONWriter.object { $0.member("table", table) }
            _ = try await FlightClient.with(configuration) { client in
                try await client.doAction(FlightAction(type: "compact", body: body))
            }
        } catch let error as RaftError {
            throw ServerError(.configuration, error.message, cause: error)
        } catch let error as FlightError {
            throw ServerError(
                .unreachable, "\(endpoint): \(ClientAccess.explain(error.message))", cause: error)
        }
        try StandardOutput.line("the nodes merge the files of \(table)")
    }
}
