import ArgumentParser
import MarbleFlight
import NIOCore

struct FlightStreamCommand: AsyncParsableCommand {
    /// What a message carries its payload in.
    enum Body: String, ExpressibleByArgument, CaseIterable {
        case metadata, batch
    }

    static let configuration = CommandConfiguration(
        commandName: "flight-stream",
        abstract: "Sends messages on one do_exchange, each of which is acknowledged.")

    @Option(help: "The server: HOST:PORT.")
    var endpoint: ServerAddress

    @Option(help: "Application metadata only, or a record batch of one value.")
    var body = Body.metadata

    @OptionGroup var window: WindowOptions
    @OptionGroup var security: SecurityOptions
    @OptionGroup var options: LoadOptions

    func run() async throws {
        let work = work
        try await Load.run(
            .message, at: endpoint, tls: security.tls, options: options, inFlight: window.inFlight
        ) { load in
            [StreamClient(load: load, work: work, window: window.inFlight)]
        }
    }

    private var work: StreamClient.Work {
        let payload = [UInt8](repeating: UInt8(ascii: "v"), count: options.payload)
        switch body {
        case .metadata:
            return StreamClient.Work(
                method: .doExchange, opening: [],
                messages: [FlightData(appMetadata: ByteBuffer(bytes: payload))])
        case .batch:
            let table = SampleTable.binary
            return StreamClient.Work(
                method: .doExchange, opening: [table.opening(path: "benchmark")],
                messages: [table.oneRow(value: payload)])
        }
    }
}
