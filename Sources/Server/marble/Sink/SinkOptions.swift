import ArgumentParser
import MarbleConnector
import MarbleSink

/// What all `marble sink` commands share.
struct SinkOptions: ParsableArguments {
    @Option(help: "The table or materialized view to deliver.")
    var table: String?

    @Option(help: "The sink's name, under which the cluster retains its changes.")
    var name: String

    @Option(
        help: ArgumentHelp(
            "The columns that identify a row, separated by commas (default: the primary key, or the view's key).",
            valueName: "columns"))
    var key: String?

    @Flag(help: "Deliver a new snapshot of all rows, and continue from there.")
    var recopy: Bool = false

    @Flag(help: "Deliver what is committed, and exit.")
    var once: Bool = false

    @Flag(
        help: "Remove the sink, release its retained changes, and exit. The delivered rows remain.")
    var remove: Bool = false

    @OptionGroup var cluster: ClusterAddress
    @OptionGroup(title: "TLS and credentials for MarbleDB") var access: ClientAccess

    func validate() throws {
        guard !name.isEmpty else { throw ValidationError("--name is empty") }
        guard table != nil || remove else { throw ValidationError("--table is required") }
        guard !remove || !(recopy || once) else {
            throw ValidationError("--remove excludes --recopy and --once")
        }
    }

    var request: SinkRequest {
        let columns = key?.split(separator: ",").map { String($0.trimmingPrefix(" ")) }
        return SinkRequest(
            name: name, table: table ?? "", key: columns, recopies: recopy, follows: !once)
    }

    /// Runs a sink until a signal arrives, or removes it.
    func run(_ destination: () throws -> any SinkDestination) async throws {
        try await ConnectorProcess(
            name: name, role: .sink, cluster: cluster, access: access, isFinite: once
        )
        .run(removes: remove) {
            Sink(request, to: try destination(), log: ConnectorProcess.log)
        }
        if remove {
            try StandardOutput.line("the sink \"\(name)\" is removed; the delivered rows remain")
        }
    }
}
