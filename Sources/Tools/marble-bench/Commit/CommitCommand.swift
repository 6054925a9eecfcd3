import ArgumentParser

struct CommitCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "commit",
        abstract: "Writes entries, each a record batch of one random value, on do_put streams.",
        discussion: """
            Each client has its own do_put stream to the leader and keeps --in-flight entries \
            outstanding; an entry is complete when its PutResult arrives. Entries go to a new table \
            without a primary key.
            """,
        aliases: ["commit-stream"])

    @Option(help: "The cluster's nodes: HOST:PORT,HOST:PORT,…")
    var endpoints: ServerAddressList

    @Option(help: "Clients, each with a do_put stream.")
    var clients = 64

    @Flag(help: "Write to a partitioned table.")
    var partitioned = false

    @OptionGroup var window: WindowOptions
    @OptionGroup var options: LoadOptions

    func validate() throws {
        try options.validate(streamCount: clients)
    }

    func run() async throws {
        let target = try await CommitTarget(
            cluster: endpoints, valueByteCount: options.payload, isPartitioned: partitioned)
        try await Load.run(
            .entry, at: target.leader, options: options, clients: clients, inFlight: window.inFlight
        ) { load in
            (0..<clients).map { _ in
                StreamClient(load: load, work: target.work, window: window.inFlight)
            }
        }
    }
}
