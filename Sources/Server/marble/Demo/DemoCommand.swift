import ArgumentParser
import Logging
import MarbleEnvironment
import MarbleServer
import ServiceLifecycle
import UnixSignals

struct DemoCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "demo",
        abstract: "Runs a local cluster, one process per node, until Ctrl-C.")

    @Option(help: "The first node's port; the other nodes use the following ports.")
    var port = 5001

    @Option(help: "The number of nodes.")
    var nodes = 3

    @Option(
        name: .customLong("data-dir"),
        help: "Store the data in this directory. By default, the data is deleted on exit.")
    var dataDirectory: String?

    @Flag(help: "Write generated sensor readings, and roll them up in a materialized view.")
    var stream: Bool = false

    func validate() throws {
        guard (1...9).contains(nodes) else {
            throw ValidationError("--nodes must be from 1 to 9")
        }
        guard port >= 1, port + nodes - 1 <= 65535 else {
            throw ValidationError("--port must be from 1 to \(65536 - nodes)")
        }
    }

    func run() async throws {
        OpenFiles.raiseLimit()
        let cluster = try DemoCluster(
            port: port, nodeCount: nodes, dataDirectory: dataDirectory, hasStream: stream)
        var logger = Logger(label: "marble demo")
        logger.logLevel = .error
        do {
            try await ServiceGroup(
                configuration: ServiceGroupConfiguration(
                    services: [
                        .init(
                            service: cluster,
                            successTerminationBehavior: .gracefullyShutdownGroup)
                    ],
                    gracefulShutdownSignals: [.sigint, .sigterm, .sighup],
                    logger: logger)
            ).run()
        } catch let error as ServerError {
            throw error
        } catch let error as ExitCode {
            throw error
        } catch {
            throw ServerError(.process, "the demo failed: \(error)", cause: error)
        }
    }
}
