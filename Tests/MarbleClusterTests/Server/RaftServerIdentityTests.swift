import Foundation
import MarbleCluster
import MarbleRaft
import TestPorts
import Testing

@Suite("RaftServer: who is a member, and who has forgotten", .serialized, .timeLimit(.minutes(5)))
struct RaftServerIdentityTests {
    /// Writes until each of three nodes has all of `count` commands.
    private func filledCluster(_ count: Int) async throws -> TestCluster {
        let cluster = try TestCluster(count: 3)
        try await cluster.startAll()
        for number in 0..<count { try await cluster.write("\(number)") }
        _ = try await cluster.allCount()
        return cluster
    }

    private func expectRejoined(_ node: Int, of cluster: TestCluster, count: Int) async throws {
        _ = try await eventually("node \(node) has everything again") {
            cluster.tallies[node].commands.count == count ? true : nil
        }
        _ = try await eventually("the node votes again") {
            let kind = try await cluster.leader().status.members[node].kind
            return kind == .voter && cluster.servers[node]?.learnerReason == nil ? true : nil
        }
    }

    @Test func `a cluster moves to other addresses`() async throws {
        let cluster = try await filledCluster(5)
        for node in 0..<3 { await cluster.stop(node) }
        var moved = cluster.config
        moved.nodeEndpoints = try (0..<3).map { _ in try freeEndpoint() }
        try await cluster.startAll(config: moved)
        try await cluster.write("after")
        let leader = try await cluster.leader()
        #expect(moved.nodeEndpoints.contains(try #require(leader.leader?.endpoint)))
        #expect(cluster.tallies[0].commands.count <= 6)
        await cluster.stopAll()
    }

    @Test func `a node that moves alone is found by those that have the old list`() async throws {
        let cluster = try await filledCluster(5)
        await cluster.stop(0)
        var moved = cluster.config
        moved.nodeEndpoints[0] = try freeEndpoint()
        try await cluster.start(0, config: moved)
        try await cluster.write("after")
        _ = try await eventually("the node that moved has everything") {
            cluster.tallies[0].commands.count == 6 ? true : nil
        }
        // It may vote again once it has heard from the others.
        let member = try await eventually("the leader knows where the voter is") {
            let member = try await cluster.leader().status.members[0]
            return member.kind == .voter && member.endpoint == moved.nodeEndpoints[0]
                ? member : nil
        }
        #expect(member.nodeID == 1)
        await cluster.stopAll()
    }

    @Test func `a member isn't started with a list of its own alone`() async throws {
        let cluster = try await filledCluster(1)
        await cluster.stop(0)
        var alone = cluster.config
        alone.nodeEndpoints = [cluster.config.nodeEndpoints[0]]
        let error = await #expect(throws: RaftError.self) {
            try await cluster.start(0, config: alone)
        }
        #expect(error?.code == .foreignData)
        await cluster.stopAll()
    }

    @Test func `a node without its log is filled again and rejoins`() async throws {
        let cluster = try await filledCluster(10)
        let follower = try #require(cluster.servers.firstIndex { $0?.isLeader == false })
        await cluster.stop(follower)
        try FileManager.default.removeItem(atPath: cluster.directory(follower) + "/log")
        try await cluster.start(follower)
        try await expectRejoined(follower, of: cluster, count: 10)
        await cluster.stop(follower)
        try await cluster.start(follower)
        try await expectRejoined(follower, of: cluster, count: 10)
        await cluster.stopAll()
    }

    @Test func `a directory that was put back from a copy is filled again and rejoins`()
        async throws
    {
        let cluster = try await filledCluster(3)
        let follower = try #require(cluster.servers.firstIndex { $0?.isLeader == false })
        let (directory, copy) = (cluster.directory(follower), cluster.root + "/copy")
        await cluster.stop(follower)
        try FileManager.default.copyItem(atPath: directory, toPath: copy)
        try await cluster.start(follower)
        for number in 3..<12 { try await cluster.write("\(number)") }
        _ = try await eventually("the follower has acknowledged them") {
            cluster.tallies[follower].commands.count == 12 ? true : nil
        }
        await cluster.stop(follower)
        try FileManager.default.removeItem(atPath: directory)
        try FileManager.default.moveItem(atPath: copy, toPath: directory)
        try await cluster.start(follower)
        try await expectRejoined(follower, of: cluster, count: 12)
        await cluster.stopAll()
    }

    @Test func `a memory log that starts anew is filled again`() async throws {
        let cluster = try TestCluster(count: 3)
        for node in 0..<3 { try await cluster.start(node, logStore: MemoryRaftLog()) }
        try await cluster.write("one")
        _ = try await cluster.allCount()
        let follower = try #require(cluster.servers.firstIndex { $0?.isLeader == false })
        await cluster.stop(follower)
        try await cluster.start(follower, logStore: MemoryRaftLog())
        try await expectRejoined(follower, of: cluster, count: 1)
        await cluster.stopAll()
    }
}
