import ArgumentParser
import MarbleFlight
import NIOCore

struct FlightUnaryCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "flight-unary",
        abstract: "Calls an action repeatedly.")

    @Option(help: "The server: HOST:PORT.")
    var endpoint: ServerAddress

    @OptionGroup var window: WindowOptions
    @OptionGroup var security: SecurityOptions
    @OptionGroup var options: LoadOptions

    func run() async throws {
        let request = FlightData(
            dataHeader: ByteBuffer(string: "benchmark"),
            appMetadata: ByteBuffer(repeating: UInt8(ascii: "v"), count: options.payload))
        try await Load.run(
            .call, at: endpoint, tls: security.tls, options: options, inFlight: window.inFlight
        ) { load in
            (0..<window.inFlight).map { _ in UnaryClient(load: load, request: request) }
        }
    }
}
