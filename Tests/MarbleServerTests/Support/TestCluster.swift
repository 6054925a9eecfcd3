import Foundation
import Logging
import MarbleArrow
import MarbleCluster
import MarbleFlight
import NIOCore
import NIOPosix
import TestPorts
import Testing

@testable import MarbleServer

/// A cluster in this process, over real sockets and files, with short timeouts.
final class TestCluster: Sendable {
    let nodes: [MarbleNode]
    let clients: [FlightClient]
    private let directory: String

    private init(nodes: [MarbleNode], clients: [FlightClient], directory: String) {
        self.nodes = nodes
        self.clients = clients
        self.directory = directory
    }

    static func with(
        nodeCount: Int = 3, _ body: (TestCluster) async throws -> Void
    ) async throws {
        let cluster = try await start(nodeCount: nodeCount)
        do {
            try await body(cluster)
        } catch {
            await cluster.stop()
            throw error
        }
        await cluster.stop()
    }

    /// Says nothing but what ends a node.
    static let quiet = NodeLogging(level: .critical) {
        StreamLogHandler.standardError(label: $0)
    }

    private static func start(nodeCount: Int) async throws -> TestCluster {
        let directory = FileManager.default.temporaryDirectory
            .appendingPathComponent("marble-test-\(UUID().uuidString)").path
        let endpoints = try (0..<nodeCount).map { _ in try Endpoint(freeEndpoint()) }
        var nodes: [MarbleNode] = []
        for (index, endpoint) in endpoints.enumerated() {
            let configuration = try NodeConfiguration(
                endpoint: endpoint, nodeEndpoints: endpoints, clusterID: "test",
                dataDirectory: "\(directory)/node-\(index + 1)",
                electionTimeout: .milliseconds(1000), heartbeatInterval: .milliseconds(100))
            nodes.append(try MarbleNode(configuration: configuration, logging: quiet))
        }
        for node in nodes { try await node.start() }
        let clients = endpoints.map { endpoint -> FlightClient in
            var configuration = FlightClientConfiguration(host: endpoint.host, port: endpoint.port)
            configuration.connectTimeout = .seconds(60)
            return FlightClient(configuration: configuration)
        }
        return TestCluster(nodes: nodes, clients: clients, directory: directory)
    }

    private func stop() async {
        for client in clients { await client.close() }
        await withTaskGroup(of: Void.self) { tasks in
            for node in nodes { tasks.addTask { await node.stop() } }
        }
        try? FileManager.default.removeItem(atPath: directory)
    }

    /// The numbers, from 0, of the leader and of one follower.
    func leaderAndFollower() async throws -> (leader: Int, follower: Int) {
        let deadline = ContinuousClock.now + .seconds(120)
        while ContinuousClock.now < deadline {
            for index in clients.indices {
                if try await leads(index) { return (index, (index + 1) % clients.count) }
            }
            try await Task.sleep(for: .milliseconds(20))
        }
        throw TestFailure("no leader was elected")
    }

    /// Whether a node reports itself as the leader of the root group.
    func leads(_ node: Int) async throws -> Bool {
        try await action("status", on: node).contains("\"group\":1,\"role\":\"leader\"")
    }

    /// Repeats `body` while it fails with `UNAVAILABLE`, as calls do after a stall of the process. A failed attempt
    /// may have taken effect.
    func retrying<Value>(_ body: () async throws -> Value) async throws -> Value {
        let deadline = ContinuousClock.now + .seconds(120)
        while true {
            do {
                return try await body()
            } catch let error as FlightError where error.code == .unavailable {
                guard ContinuousClock.now < deadline else { throw error }
                try await Task.sleep(for: .milliseconds(20))
            }
        }
    }

    func action(_ type: String, _ body: String = "", on node: Int) async throws -> String {
        let results = try await clients[node].doAction(
            FlightAction(type: type, body: ByteBuffer(string: body)))
        return results.map { String(buffer: $0.body) }.joined()
    }
}

struct TestFailure: Error, CustomStringConvertible {
    let description: String
    init(_ description: String) { self.description = description }
}
