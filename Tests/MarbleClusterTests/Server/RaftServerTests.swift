import Foundation
import Logging
import MarbleCluster
import MarbleRaft
import NIOCore
import ServiceLifecycle
import Testing

@Suite("RaftServer", .serialized)
struct RaftServerTests {
    /// Commits a command through the current leader. `Tally` ignores the duplicates that retries cause.
    private static func commit(
        _ command: String, on servers: [RaftServer]
    ) async throws -> ByteBuffer {
        try await retrying("\(command) is committed") { () async throws -> ByteBuffer in
            let leader = servers.first { $0.isLeader } ?? servers[0]
            return try await leader.propose(ByteBuffer(string: command)).outcome
        }
    }

    /// Waits until no running node can catch up a member from its log, whichever of them leads.
    private func waitForCompaction(of cluster: TestCluster) async throws {
        _ = try await eventually("the logs are compacted") { () async throws -> Bool? in
            for server in cluster.servers.compactMap({ $0 }) {
                guard try await server.status.firstIndex > 40 else { return nil }
            }
            return true
        }
    }

    @Test func `a single node commits by itself`() async throws {
        let cluster = try TestCluster(count: 1)
        try await cluster.startAll()
        let leader = try await cluster.leader()
        let outcome = try await Self.commit("one", on: [leader])
        #expect(String(buffer: outcome) == "1")
        #expect(cluster.tallies[0].commands == ["one"])
        await cluster.stopAll()
    }

    @Test func `three nodes apply the same commands in the same order`() async throws {
        let cluster = try TestCluster(count: 3)
        try await cluster.startAll()
        let leader = try await cluster.allCount()
        let servers = cluster.servers.compactMap { $0 }
        try await withThrowingTaskGroup(of: Void.self) { group in
            for number in 0..<200 {
                group.addTask { _ = try await Self.commit("command \(number)", on: servers) }
            }
            try await group.waitForAll()
        }
        for (node, server) in servers.enumerated() {
            _ = try await retrying("node \(node) reads") { try await server.readIndex() }
            #expect(cluster.tallies[node].commands == cluster.tallies[0].commands)
            #expect(cluster.tallies[node].commands.count == 200)
        }
        #expect((leader.metrics.counter("messages_sent")?.value ?? 0) > 0)
        #expect((leader.metrics.counter("messages_received")?.value ?? 0) > 0)
        await cluster.stopAll()
    }

    @Test func `a follower refuses a proposal and names the leader`() async throws {
        let cluster = try TestCluster(count: 3)
        try await cluster.startAll()
        let (error, leader) = try await eventually("a refusal that names a leader") {
            () async throws -> (RaftError, RaftServer)? in
            let leader = try await cluster.allCount()
            guard let follower = cluster.servers.compactMap({ $0 }).first(where: { $0 !== leader })
            else { return nil }
            let before = try await follower.status
            guard before.leader?.endpoint == leader.transport.localEndpoint else { return nil }
            var refusal: RaftError?
            do {
                _ = try await follower.propose(ByteBuffer(string: "misplaced"))
            } catch let error as RaftError {
                refusal = error
            }
            // A term has one leader, but a follower forgets it when its election timeout expires.
            guard try await follower.status.term == before.term else { return nil }
            let error: RaftError = try #require(refusal)
            return error.leader == nil ? nil : (error, leader)
        }
        #expect(error.code == .notLeader)
        #expect(error.leader == leader.transport.localEndpoint)
        await cluster.stopAll()
    }

    @Test func `what is acknowledged survives the stop of all nodes`() async throws {
        let cluster = try TestCluster(count: 3)
        try await cluster.startAll()
        for number in 0..<20 { try await cluster.write("\(number)") }
        for node in 0..<3 { await cluster.stop(node) }
        try await cluster.startAll()
        for node in 0..<3 {
            _ = try await eventually("node \(node) has everything") {
                cluster.tallies[node].commands.count == 20 ? true : nil
            }
            #expect(cluster.tallies[node].commands == (0..<20).map(String.init))
        }
        await cluster.stopAll()
    }

    @Test func `a stopping leader hands leadership over`() async throws {
        let cluster = try TestCluster(count: 3)
        try await cluster.startAll()
        // A stall of one election timeout aborts a transfer. Waiting for a successor instead would prove nothing,
        // because the other nodes elect one anyway.
        var isHandedOver = false
        for _ in 0..<3 {
            let leader = try await cluster.allCount()
            let nodeID = try #require(cluster.config.nodeID(of: leader.transport.localEndpoint))
            await cluster.stop(Int(nodeID) - 1)
            for other in cluster.servers.compactMap({ $0 }) {
                let known = try await other.status.leader
                if let known, known.nodeID != nodeID { isHandedOver = true }
            }
            if isHandedOver { break }
            try await cluster.start(Int(nodeID) - 1)
        }
        #expect(isHandedOver)
        await cluster.stopAll()
    }

    @Test func `a server in a service group ends when another service fails`() async throws {
        struct Failure: Error {}
        struct Other: Service {
            let server: RaftServer
            func run() async throws {
                _ = try await eventually("the server leads") { server.isLeader ? true : nil }
                throw Failure()
            }
        }
        let cluster = try TestCluster(count: 1)
        let server = cluster.makeServer(0)
        var logger = Logger(label: "group")
        logger.logLevel = .critical
        let group = ServiceGroup(services: [server, Other(server: server)], logger: logger)
        await #expect(throws: Failure.self) { try await group.run() }
        // The data directory is free again, so the server has stopped.
        try await cluster.startAll()
        await cluster.stopAll()
    }

    @Test func `a member that the log can't catch up gets a snapshot`() async throws {
        let cluster = try TestCluster(count: 3, snapshotDistance: 20)
        try await cluster.startAll()
        try await cluster.write("first")
        _ = try await cluster.allCount()
        let lagging = try await eventually("a follower") {
            cluster.servers.firstIndex { $0?.isLeader == false }
        }
        await cluster.stop(lagging)
        for number in 0..<100 { try await cluster.write("\(number)") }
        try await waitForCompaction(of: cluster)
        let firstTerm = try await cluster.leader().status.term
        let server = try await cluster.start(lagging)
        _ = try await eventually("the member has everything") {
            cluster.tallies[lagging].commands.count == 101 ? true : nil
        }
        // The counter follows the state.
        let installed = try await eventually("the snapshot is counted") {
            let count = cluster.servers[lagging]?.metrics.counter("snapshots_installed")?.value
            return count == 0 ? nil : count
        }
        // One snapshot per leader: a new leader may have compacted its log beyond the previous leader's snapshot.
        let lastTerm = try await server.status.term
        let leaderCount = max(Int(lastTerm) - Int(firstTerm), 0) + 1
        #expect(Int(installed) <= leaderCount)
        await cluster.stopAll()
    }

    @Test func `a snapshot that can't be restored is tried after pauses, and health says why`()
        async throws
    {
        let cluster = try TestCluster(
            count: 3, snapshotDistance: 20, electionTimeout: .milliseconds(300))
        try await cluster.startAll()
        _ = try await cluster.allCount()
        await cluster.stop(2)
        for number in 0..<100 { try await cluster.write("\(number)") }
        try await waitForCompaction(of: cluster)
        cluster.stateMachine = { _, tally in
            tally.refuseSnapshots(true)
            return tally
        }
        let server = try await cluster.start(2)
        let tally = cluster.tallies[2]
        let refusals = try await eventually("seven attempts") {
            tally.refusals.count >= 7 ? tally.refusals : nil
        }
        #expect(refusals[6] - refusals[5] >= cluster.config.electionTimeout * 2)
        _ = try await eventually("health names the cause") {
            "\(server.health[.state] ?? .healthy)".contains("Unreadable") ? true : nil
        }
        tally.refuseSnapshots(false)
        _ = try await eventually("the member has everything") {
            tally.commands.count == 100 ? true : nil
        }
        await cluster.stopAll()
    }

    @Test func `a member whose directory was lost catches up but doesn't vote`() async throws {
        let cluster = try TestCluster(count: 3)
        try await cluster.startAll()
        // Both remaining nodes must be voters, or they can't elect a leader after a stall.
        _ = try await cluster.allCount()
        for number in 0..<10 { try await cluster.write("\(number)") }
        let wiped = try await eventually("a follower") {
            cluster.servers.firstIndex { $0?.isLeader == false }
        }
        await cluster.stop(wiped)
        try FileManager.default.removeItem(atPath: cluster.directory(wiped))
        try await cluster.start(wiped)
        _ = try await eventually("the member has everything") {
            cluster.tallies[wiped].commands.count == 10 ? true : nil
        }
        let kind = try await eventually("the leader knows the learner") {
            () async throws -> RaftStatus.MemberKind? in
            let status = try await cluster.leader().status
            let member = status.members[wiped]
            return status.role == .leader && (member.matchIndex ?? 0) > 0 ? member.kind : nil
        }
        #expect(kind == .learner)
        await cluster.stopAll()
    }

    @Test func `a directory of another cluster is refused`() async throws {
        let cluster = try TestCluster(count: 1)
        try await cluster.startAll()
        await cluster.stop(0)
        var other = cluster.config
        other.clusterID = "other"
        let error = await #expect(throws: RaftError.self) {
            try await cluster.start(0, config: other)
        }
        #expect(error?.code == .foreignData)
        #expect(error?.message.contains("\"test\"") == true)
        await cluster.stopAll()
    }
}
