import Foundation
import MarbleCluster
import NIOCore
import Testing

private struct KeyValues: ReplicatedState, Equatable {
    enum Command: Codable {
        case set(String, to: String)
        case remove(String)
    }
    var values: [String: String] = [:]

    mutating func apply(_ command: Command) -> String? {
        switch command {
        case .set(let key, let value): values.updateValue(value, forKey: key)
        case .remove(let key): values.removeValue(forKey: key)
        }
    }
}

/// The same data as `KeyValues`, of a program that can only remove.
private struct OlderKeyValues: ReplicatedState {
    enum Command: Codable { case remove(String) }
    var values: [String: String] = [:]

    mutating func apply(_ command: Command) -> String? {
        guard case .remove(let key) = command else { return nil }
        return values.removeValue(forKey: key)
    }
}

/// Three nodes in this process, without sockets.
private final class Replicas: Sendable {
    static let endpoints = ["a:1", "b:1", "c:1"]
    let network = RaftMemoryNetwork()
    private let directory = FileManager.default.temporaryDirectory
        .appendingPathComponent("marble-test-\(UUID().uuidString)").path

    func node(_ endpoint: String, snapshotDistance: UInt64 = 10_000) -> Replica<KeyValues> {
        Replica(
            KeyValues(),
            config: RaftClusterConfig(
                clusterID: "test", nodeEndpoints: Self.endpoints,
                electionTimeout: .milliseconds(500), heartbeatInterval: .milliseconds(50),
                snapshotDistance: snapshotDistance),
            transport: network.transport(at: endpoint), endpoint: endpoint,
            directory: "\(directory)/\(endpoint)")
    }

    func with(
        snapshotDistance: UInt64 = 10_000, _ body: ([Replica<KeyValues>]) async throws -> Void
    ) async throws {
        defer { try? FileManager.default.removeItem(atPath: directory) }
        let nodes = Self.endpoints.map { node($0, snapshotDistance: snapshotDistance) }
        do {
            for node in nodes { try await node.start() }
            try await body(nodes)
        } catch {
            await stop(nodes)
            throw error
        }
        await stop(nodes)
    }

    func stop(_ nodes: [Replica<KeyValues>]) async {
        await withTaskGroup(of: Void.self) { tasks in
            for node in nodes { tasks.addTask { await node.stop() } }
        }
    }
}

/// Repeats a command that may be repeated, or a read, until a cluster whose process is busy has taken it.
private func eventually<Value>(_ body: () async throws -> Value) async throws -> Value {
    let deadline = ContinuousClock.now + .seconds(120)
    while true {
        do {
            return try await body()
        } catch is RaftError where ContinuousClock.now < deadline {
            try await Task.sleep(for: .milliseconds(10))
        }
    }
}

private func wait(until isTrue: () async throws -> Bool) async throws {
    let deadline = ContinuousClock.now + .seconds(120)
    while try await !isTrue() {
        try #require(ContinuousClock.now < deadline)
        try await Task.sleep(for: .milliseconds(10))
    }
}

@Suite(.serialized) struct ReplicaTests {
    @Test func `every node takes commands, and reads what others have proposed`() async throws {
        try await Replicas().with { nodes in
            for (number, node) in nodes.enumerated() {
                let before = try await eventually {
                    try await node.propose(.set("key", to: "\(number)"))
                }
                // Its own value, if it had to be repeated.
                #expect([number == 0 ? nil : "\(number - 1)", "\(number)"].contains(before))
                for other in nodes {
                    let value = try await eventually { try await other.read { $0.values["key"] } }
                    #expect(value == "\(number)")
                }
            }
        }
    }

    @Test func `bytes that are no command change nothing, on any node`() async throws {
        try await Replicas().with { nodes in
            _ = try await eventually { try await nodes[0].propose(.set("key", to: "1")) }
            for garbage in [[], [1], [1, 0, 0, 0, 0, 0x7B], Array("garbage".utf8)] as [[UInt8]] {
                let result = try await eventually {
                    let leader = nodes.first { $0.server.isLeader } ?? nodes[0]
                    return try await leader.server.propose(ByteBuffer(bytes: garbage))
                }
                #expect(result.outcome.readableBytes == 0)
            }
            for node in nodes {
                let values = try await eventually { try await node.read { $0.values } }
                #expect(values == ["key": "1"])
            }
        }
    }

    @Test func `a node that was cut off gets what it has missed`() async throws {
        let replicas = Replicas()
        try await replicas.with { nodes in
            _ = try await eventually { try await nodes[0].propose(.set("key", to: "1")) }
            // A new node may vote only after it has heard from all others.
            try await wait {
                guard let leader = nodes.first(where: \.server.isLeader) else { return false }
                return try await leader.server.status.members.allSatisfy {
                    $0.kind == .voter && ($0.matchIndex ?? 0) > 0
                }
            }
            let leader = nodes.firstIndex { $0.server.isLeader } ?? 0
            replicas.network.cutOff(Replicas.endpoints[leader])
            let other = nodes[(leader + 1) % 3]
            try await wait {
                other.server.leader.map { $0.endpoint != Replicas.endpoints[leader] } ?? false
            }
            _ = try await eventually { try await other.propose(.set("key", to: "2")) }
            replicas.network.reconnect(Replicas.endpoints[leader])
            try await wait { nodes[leader].state.values["key"] == "2" }
        }
    }

    @Test func `a program that doesn't know a command stops before it, and a later one goes on`()
        async throws
    {
        let directory = FileManager.default.temporaryDirectory
            .appendingPathComponent("marble-test-\(UUID().uuidString)").path
        defer { try? FileManager.default.removeItem(atPath: directory) }
        let config = RaftClusterConfig(clusterID: "test", nodeEndpoints: ["a:1"])
        func run<State: ReplicatedState>(
            _ state: State, _ body: (Replica<State>) async throws -> Void
        ) async throws {
            let node = Replica(
                state, config: config, transport: RaftMemoryNetwork().transport(at: "a:1"),
                endpoint: "a:1", directory: directory)
            try await node.start()
            try await body(node)
            await node.stop()
        }
        try await run(KeyValues()) { _ = try await $0.propose(.set("key", to: "1")) }
        try await run(OlderKeyValues()) { node in
            let failure = try #require(await node.server.waitForEnd())
            #expect(failure.code == .malformed)
            #expect(failure.message.contains("run the same version as the other nodes"))
            #expect(node.state.values.isEmpty)
        }
        try await run(KeyValues()) { node in
            let value = try await node.read { $0.values["key"] }
            #expect(value == "1")
        }
    }

    @Test func `a node that starts again has the state, also from a snapshot`() async throws {
        let replicas = Replicas()
        try await replicas.with(snapshotDistance: 5) { nodes in
            for number in 0..<30 {
                _ = try await eventually { try await nodes[1].propose(.set("\(number)", to: "x")) }
            }
            await nodes[2].stop()
            for number in 30..<60 {
                _ = try await eventually { try await nodes[1].propose(.set("\(number)", to: "x")) }
            }
            let again = replicas.node("c:1", snapshotDistance: 5)
            try await again.start()
            let count = try await eventually { try await again.read { $0.values.count } }
            await again.stop()
            #expect(count == 60)
        }
    }
}
