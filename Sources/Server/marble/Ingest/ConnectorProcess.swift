import Foundation
import MarbleCluster
import MarbleConnector
import MarbleFlight
import MarbleServer
import MarbleSink
import UnixSignals

/// Runs a source or sink as a command.
struct ConnectorProcess {
    let name: String
    let role: ConnectorRole
    let cluster: ClusterAddress
    let access: ClientAccess
    /// Whether it exits by itself when its work is done, so that a signal leaves the work unfinished.
    let isFinite: Bool

    /// A library may block for longer. Exiting is safe at any time.
    private static let stopPatience: Duration = .seconds(8)
    private static let interruption: String =
        "interrupted before the work was complete; run the command again"

    static func log(_ line: String) { StandardOutput.error(ClientAccess.explain(line)) }

    /// Runs the connector until it finishes or a signal arrives, or removes it.
    func run(removes: Bool, _ connector: () throws -> any Connector) async throws {
        _ = try (cluster.endpoints(), access.configuration())
        let nodes = SourceNodes(cluster, access: access, discoversMembers: role == .sink)
        do {
            let runner = ConnectorRunner(
                try connector(), name: name, role: role, node: { try await nodes.next() },
                log: Self.log)
            if removes { try await runner.remove() } else { try await follow(runner) }
        } catch {
            throw ServerError(
                .process, ClientAccess.explain(ConnectorError(classifying: error).description),
                cause: error)
        }
    }

    private func follow(_ runner: ConnectorRunner) async throws {
        let signals: UnixSignalsSequence = await UnixSignalsSequence(trapping: .sigint, .sigterm)
        let work: Task<Void, any Error> = Task { try await runner.run() }
        let patience: Duration = Self.stopPatience + (role == .sink ? Sink.gracePeriod : .zero)
        let stopper: Task<Void, any Error> = Task {
            for await _ in signals { break }
            work.cancel()
            try await Task.sleep(for: patience)
            if isFinite { Self.log("marble: error: \(Self.interruption)") }
            _exit(isFinite ? 1 : 0)
        }
        defer { stopper.cancel() }
        try await work.value
        if isFinite, work.isCancelled { throw ConnectorError(Self.interruption) }
    }
}
