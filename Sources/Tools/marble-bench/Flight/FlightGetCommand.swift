import ArgumentParser
import MarbleFlight
import NIOCore

struct FlightGetCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "flight-get",
        abstract:
            "Reads record batches of numbers from one unbounded do_get, and validates each batch.")

    @Option(help: "The server: HOST:PORT.")
    var endpoint: ServerAddress

    @OptionGroup var security: SecurityOptions
    @OptionGroup var options: LoadOptions

    func run() async throws {
        let ticket = FlightTicket(ByteBuffer(string: "\(options.payload)"))
        try await Load.run(.message, at: endpoint, tls: security.tls, options: options) { load in
            [GetClient(load: load, ticket: ticket)]
        }
    }
}
