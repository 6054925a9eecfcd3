import ArgumentParser

struct LatencyCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "latency",
        abstract: "Writes entries at a given rate on do_put streams (open loop).",
        discussion: """
            Entries are sent when they are due, whether or not earlier ones are complete, and their \
            latency is measured from the scheduled time, which avoids coordinated omission.
            """)

    @Option(help: "The cluster's nodes: HOST:PORT,HOST:PORT,…")
    var endpoints: ServerAddressList

    @Option(help: "Entries per second, on a fixed schedule.")
    var rate: Double

    @Option(help: "Clients, each with a do_put stream, that send in turns.")
    var clients = 4

    @Flag(help: "Write to a partitioned table.")
    var partitioned = false

    @OptionGroup var options: LoadOptions

    func validate() throws {
        try options.validate(streamCount: clients)
        guard rate > 0, rate <= 1e7 else {
            throw ValidationError("--rate must be greater than 0 and at most 10000000")
        }
    }

    func run() async throws {
        let target = try await CommitTarget(
            cluster: endpoints, valueByteCount: options.payload, isPartitioned: partitioned)
        try await Load.run(
            .entry, at: target.leader, options: options, clients: clients, ratePerSecond: rate
        ) { load in
            let streams = (0..<clients).map { _ in
                StreamClient(load: load, work: target.work, window: 0)
            }
            return [OpenLoop(load: load, streams: streams, ratePerSecond: rate)]
        }
    }
}
