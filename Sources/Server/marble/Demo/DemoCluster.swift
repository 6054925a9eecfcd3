import Foundation
import MarbleConnector
import MarbleServer
import ServiceLifecycle

/// Several `marble serve` processes on this machine, from start to end.
struct DemoCluster: Service {
    private static let clusterID = "demo"
    private static let startTimeLimit = Duration.seconds(30)
    private static let stopTimeLimit = Duration.seconds(15)
    private static let pollInterval = Duration.milliseconds(50)
    private static let example: String = """
        Create a materialized view. It follows each change of its table within about a second:

            CREATE TABLE visits (page text);
            INSERT INTO visits VALUES ('/'), ('/docs'), ('/docs');
            CREATE MATERIALIZED VIEW popular AS SELECT page, count(*) FROM visits GROUP BY page;
            SELECT * FROM popular ORDER BY page;

        For a generated stream of rows, start the demo with --stream (make demo ARGS=--stream).
        """

    private let directory: String
    private let isTemporary: Bool
    private let nodes: [NodeProcess]
    private let stream: DemoStream?

    init(port: Int, nodeCount: Int, dataDirectory: String?, hasStream: Bool) throws(ServerError) {
        isTemporary = dataDirectory == nil
        let parent = FileManager.default.temporaryDirectory
        let url =
            dataDirectory.map { URL(fileURLWithPath: $0) }
            ?? parent.appendingPathComponent("marble-demo-\(UUID().uuidString)")
        directory = url.path
        // The printed commands must use the launcher of the Python wheel, which locates DuckDB.
        let invoked = CommandLine.arguments[0]
        let executable = invoked.hasPrefix("/") ? invoked : Bundle.main.executablePath ?? invoked
        let endpoints = (0..<nodeCount).map { "localhost:\(port + $0)" }
        stream = hasStream ? DemoStream(endpoints: endpoints) : nil
        nodes = endpoints.enumerated().map { index, endpoint in
            NodeProcess(
                number: index + 1, endpoint: endpoint, executable: executable,
                arguments: [
                    "serve", "--endpoint", endpoint,
                    "--nodes", endpoints.joined(separator: ","),
                    "--cluster-id", Self.clusterID,
                    "--data-dir", url.appendingPathComponent("node-\(index + 1)").path,
                    "--log-level", "notice", "--connector-hosts",
                    PermittedHosts.loopback.joined(separator: ","),
                    "--secrets-dir", url.appendingPathComponent("secrets").path,
                ],
                logPath: url.appendingPathComponent("node-\(index + 1).log").path)
        }
        do {
            try FileManager.default.createDirectory(
                at: url.appendingPathComponent("secrets"), withIntermediateDirectories: true)
        } catch {
            throw ServerError(
                .dataDirectory,
                "the directory \(url.path) can't be created: \(error.localizedDescription)",
                cause: error)
        }
    }

    func run() async throws {
        do {
            try await cancelWhenGracefulShutdown { try await runUntilEnd() }
        } catch is CancellationError {
            // That is how the demo is stopped.
        } catch {
            await end()
            throw error
        }
        await end()
    }

    private func runUntilEnd() async throws {
        for node in nodes { try node.start() }
        try await waitUntilReady()
        let leader = try await waitUntilServing()
        do {
            try await stream?.create()
        } catch {
            try Task.checkCancellation()
            throw error
        }
        try announce(leader: leader)
        try await withThrowingTaskGroup(of: Void.self) { group in
            if let stream { group.addTask { await stream.run() } }
            try await supervise()
        }
    }

    private func poll(
        within limit: Duration, _ condition: () async throws -> Bool
    ) async throws -> Bool {
        let deadline = ContinuousClock.now + limit
        while ContinuousClock.now < deadline {
            if try await condition() { return true }
            try await Task.sleep(for: Self.pollInterval)
        }
        return false
    }

    private func waitUntilReady() async throws {
        let allReady = try await poll(within: Self.startTimeLimit) {
            for node in nodes {
                if let ending = node.ending { throw Self.startFailure(node, ending) }
            }
            return nodes.allSatisfy(\.isReady)
        }
        guard !allReady, let late = nodes.first(where: { !$0.isReady }) else { return }
        throw Self.startFailure(late, "not ready within \(Self.startTimeLimit)")
    }

    private static func startFailure(_ node: NodeProcess, _ how: String) -> ServerError {
        ServerError(
            .process,
            """
            node \(node.number) (\(node.endpoint)) didn't start (\(how)); its log ends with:
            \(node.logTail())
            If a port is in use, choose another first port with marble demo --port PORT.
            """)
    }

    /// Returns the leader's endpoint once all nodes can be written to and read from.
    private func waitUntilServing() async throws -> String {
        var leader: String?
        let found = try await poll(within: Self.startTimeLimit) {
            for node in nodes {
                let status = try? await NodeStatus.fetch(from: node.endpoint)
                guard let status, status.isReady else { return false }
                leader = status.leader?.endpoint
            }
            return leader != nil
        }
        guard found, let leader else {
            throw ServerError(
                .process,
                "the nodes weren't ready to serve within \(Self.startTimeLimit);"
                    + " see the logs in \(directory)")
        }
        return leader
    }

    private func announce(leader: String) throws {
        let list = nodes.map { node in
            node.endpoint == leader ? "\(node.endpoint) (leader)" : node.endpoint
        }.joined(separator: ", ")
        let first: NodeProcess = nodes[0]
        try StandardOutput.line(
            """
            cluster \(Self.clusterID) is up: \(list)
            data and logs: \(directory)\(isTemporary ? " (removed on exit)" : "")

            In a second terminal, connect with either of these:

              psql postgresql://\(first.endpoint)/marble
              \(first.commandLine(["sql", "--endpoint", first.endpoint]))

            \(stream == nil ? Self.example : DemoStream.example)

            http://\(first.endpoint) draws the pipeline, and plots the views.
            Press Ctrl-C to stop.
            """)
    }

    /// Prints how to restart each node that exits, until none is left.
    private func supervise() async throws {
        var ended: Set<Int> = []
        while true {
            for node in nodes where !ended.contains(node.number) {
                guard let ending = node.ending else { continue }
                ended.insert(node.number)
                StandardOutput.error(
                    "marble: node \(node.number) (\(node.endpoint)) exited with \(ending); its log"
                        + " is \(node.logPath). Start it again with:\n  \(node.commandLine(node.arguments))"
                )
            }
            guard ended.count < nodes.count else {
                throw ServerError(.process, "all nodes have exited; see the logs in \(directory)")
            }
            try await Task.sleep(for: Self.pollInterval)
        }
    }

    private func end() async {
        for node in nodes { node.send(signal: SIGTERM) }
        let deadline = ContinuousClock.now + Self.stopTimeLimit
        // The task may be cancelled already, and then `Task.sleep` returns at once: so this waits by a
        // dispatch queue.
        while nodes.contains(where: \.isRunning), ContinuousClock.now < deadline {
            await withCheckedContinuation { continuation in
                DispatchQueue.global().asyncAfter(deadline: .now() + .milliseconds(50)) {
                    continuation.resume()
                }
            }
        }
        for node in nodes { node.send(signal: SIGKILL) }
        if isTemporary { try? FileManager.default.removeItem(atPath: directory) }
    }
}
