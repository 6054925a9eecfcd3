import ArgumentParser
import MarbleConnector

/// What all `marble ingest` commands share.
struct SourceOptions: ParsableArguments {
    @Option(help: "The source's name, under which the cluster stores its position.")
    var name: String

    @Flag(
        help:
            "Remove the source, with its position and any replication slot, and exit. Its tables remain."
    )
    var remove: Bool = false

    @OptionGroup var cluster: ClusterAddress
    @OptionGroup(title: "TLS and credentials for MarbleDB") var access: ClientAccess

    func validate() throws {
        guard !name.isEmpty else { throw ValidationError("--name is empty") }
    }

    /// Runs a source until a signal arrives, or removes it.
    func run(isFinite: Bool = false, _ source: () throws -> any Connector) async throws {
        try await ConnectorProcess(
            name: name, role: .source, cluster: cluster, access: access, isFinite: isFinite
        )
        .run(removes: remove, source)
        guard remove else { return }
        try StandardOutput.line("the source \"\(name)\" is removed; its tables remain")
    }
}
