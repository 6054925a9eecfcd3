import Foundation
import Logging
import MarbleCluster
import MarbleEnvironment
import MarbleRaft
import NIOCore
import NIOPosix
import TestPorts
import Testing

/// Nodes in this process, over real sockets and, unless a test has its own file systems, real files.
final class TestCluster {
    let config: RaftClusterConfig
    let root: String
    private(set) var servers: [RaftServer?]
    private(set) var tallies: [Tally]
    private let fileSystems: [any FileSystem]
    /// What a node applies its log to, by its number and its tally.
    var stateMachine: (Int, Tally) -> any RaftStateMachine = { $1 }

    init(
        count: Int, snapshotDistance: UInt64 = 10_000,
        electionTimeout: Duration? = nil, fileSystems: [any FileSystem] = []
    ) throws {
        self.fileSystems = fileSystems
        // Tests keep using the leader that they found, so a slow sync must not depose it. A single node has no rival.
        let electionTimeout = electionTimeout ?? .milliseconds(count == 1 ? 300 : 1500)
        let endpoints = try (0..<count).map { _ in try freeEndpoint() }
        config = RaftClusterConfig(
            clusterID: "test", nodeEndpoints: endpoints,
            electionTimeout: electionTimeout, heartbeatInterval: .milliseconds(50),
            snapshotDistance: snapshotDistance)
        root = NSTemporaryDirectory() + "marble-cluster-\(UUID().uuidString)"
        servers = Array(repeating: nil, count: count)
        tallies = (0..<count).map { _ in Tally() }
    }

    func directory(_ node: Int) -> String { "\(root)/node-\(node)" }

    /// A node that wasn't started.
    func makeServer(
        _ node: Int, config other: RaftClusterConfig? = nil, logStore: (any RaftLogStore)? = nil
    ) -> RaftServer {
        tallies[node] = Tally()
        var logger = Logger(label: "node-\(node)")
        logger.logLevel = .critical
        return RaftServer(
            config: other ?? config,
            transport: ArrowFlightTransport(
                localEndpoint: (other ?? config).nodeEndpoints[node], logger: logger),
            stateMachine: stateMachine(node, tallies[node]),
            fileSystem: fileSystems.isEmpty ? PosixFileSystem() : fileSystems[node],
            dataDirectory: directory(node), logStore: logStore, logger: logger)
    }

    @discardableResult
    func start(
        _ node: Int, config other: RaftClusterConfig? = nil, logStore: (any RaftLogStore)? = nil
    ) async throws -> RaftServer {
        let server = makeServer(node, config: other, logStore: logStore)
        try await server.start()
        servers[node] = server
        return server
    }

    func startAll(config other: RaftClusterConfig? = nil) async throws {
        for node in servers.indices { try await start(node, config: other) }
    }

    func stop(_ node: Int) async {
        await servers[node]?.stop()
        servers[node] = nil
    }

    func stopAll() async {
        for node in servers.indices { await stop(node) }
        try? FileManager.default.removeItem(atPath: root)
    }

    func leader() async throws -> RaftServer {
        try await eventually("a leader") {
            servers.compactMap { $0 }.first { $0.isLeader }
        }
    }

    /// Returns once the leader counts every node: at a cluster's first start that takes word from
    /// all peers.
    func allCount() async throws -> RaftServer {
        try await eventually("the leader counts all nodes") {
            for server in servers.compactMap({ $0 }) where server.isLeader {
                let members = try await server.status.members
                if members.allSatisfy({ $0.kind == .voter && ($0.matchIndex ?? 0) > 0 }) {
                    return server
                }
            }
            return nil
        }
    }

    /// Writes through whoever leads, again and again until it is committed.
    func write(_ text: String) async throws {
        _ = try await eventually("\(text) is committed") { () async -> Bool? in
            guard let leader = servers.compactMap({ $0 }).first(where: { $0.isLeader }) else {
                return nil
            }
            return (try? await leader.propose(ByteBuffer(string: text))) == nil ? nil : true
        }
    }
}

/// Repeats `body` while it fails with an error that a leader change or a stalled node causes.
func retrying<T>(_ what: String, _ body: () async throws -> T) async throws -> T {
    let temporary: [RaftError.Code] = [.notLeader, .outcomeUnknown, .superseded, .unavailable]
    return try await eventually(what) { () async throws -> T? in
        do {
            return try await body()
        } catch let error as RaftError where temporary.contains(error.code) {
            return nil
        }
    }
}

struct DeadlineMissed: Error, CustomStringConvertible {
    var description: String
}

/// Polls until there is a value, for two minutes at most.
func eventually<T>(
    _ what: String, _ body: () async throws -> T?
) async throws -> T {
    let deadline = ContinuousClock.now + .seconds(120)
    while ContinuousClock.now < deadline {
        if let value = try await body() { return value }
        try await Task.sleep(for: .milliseconds(5))
    }
    throw DeadlineMissed(description: "not in time: \(what)")
}
