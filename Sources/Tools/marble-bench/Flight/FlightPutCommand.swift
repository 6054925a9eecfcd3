import ArgumentParser
import MarbleFlight

struct FlightPutCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "flight-put",
        abstract: "Sends record batches of numbers on one do_put, each of which is acknowledged.")

    @Option(help: "The server: HOST:PORT.")
    var endpoint: ServerAddress

    @OptionGroup var window: WindowOptions
    @OptionGroup var security: SecurityOptions
    @OptionGroup var options: LoadOptions

    func run() async throws {
        let table = SampleTable.numbers
        let work = StreamClient.Work(
            method: .doPut, opening: [table.opening(path: "benchmark")],
            messages: [table.numbers(byteCount: options.payload)])
        try await Load.run(
            .message, at: endpoint, tls: security.tls, options: options, inFlight: window.inFlight
        ) { load in
            [StreamClient(load: load, work: work, window: window.inFlight)]
        }
    }
}
