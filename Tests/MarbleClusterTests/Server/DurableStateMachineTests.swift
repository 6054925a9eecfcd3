import Foundation
import MarbleCluster
import MarbleRaft
import MarbleReplication
import NIOConcurrencyHelpers
import NIOCore
import Testing

/// What a `DurableTally` keeps from one process to the next, and what was asked of it.
private final class TallyDisk: Sendable {
    struct Content {
        var commands: [String] = []
        var index: RaftIndex = 0
        /// Whether what is applied is saved.
        var isSaving = true
        var appliedCount = 0
        var snapshotCount = 0
        var restoreCount = 0
    }

    let content = NIOLockedValueBox(Content())
    var current: Content { content.withLockedValue { $0 } }
}

private final class DurableTally: RaftDurableStateMachine {
    private final class Commands: RaftSnapshotSource {
        var rest: ArraySlice<String>
        init(_ commands: [String]) { rest = commands[...] }
        func next() -> ByteBuffer? { rest.popFirst().map { ByteBuffer(string: $0) } }
    }

    private let tally: Tally
    private let disk: TallyDisk

    init(_ tally: Tally, on disk: TallyDisk) {
        (self.tally, self.disk) = (tally, disk)
        try? tally.restore(from: Commands(disk.current.commands), index: disk.current.index)
    }

    var lastApplied: RaftIndex { tally.lastApplied }

    var durableIndex: RaftIndex {
        disk.content.withLockedValue {
            if $0.isSaving { ($0.commands, $0.index) = (tally.commands, tally.lastApplied) }
            return $0.index
        }
    }

    func apply(_ entries: [RaftEntry]) -> [ByteBuffer] {
        disk.content.withLockedValue { $0.appliedCount += entries.count }
        return tally.apply(entries)
    }

    func snapshot() throws -> any RaftSnapshotCapture {
        disk.content.withLockedValue { $0.snapshotCount += 1 }
        return try tally.snapshot()
    }

    func restore(from snapshot: any RaftSnapshotSource, index: RaftIndex) throws {
        disk.content.withLockedValue { $0.restoreCount += 1 }
        try tally.restore(from: snapshot, index: index)
    }
}

@Suite("A state machine that is durable by itself", .serialized)
struct DurableStateMachineTests {
    private let disks = (0..<3).map { _ in TallyDisk() }
    private let commands = (0..<60).map { "command \($0)" }

    private func cluster(of count: Int) throws -> TestCluster {
        let cluster = try TestCluster(count: count, snapshotDistance: 10)
        cluster.stateMachine = { [disks] in DurableTally($1, on: disks[$0]) }
        return cluster
    }

    /// Writes until the logs of all nodes that run have lost their first entries.
    private func fill(_ cluster: TestCluster) async throws {
        for command in commands { try await cluster.write(command) }
        for case let server? in cluster.servers {
            _ = try await eventually("the log's prefix is gone") {
                try await server.status.firstIndex > 20 ? true : nil
            }
        }
    }

    /// A read expires if the new leader's first sync is slow, and is then repeated.
    private func waitForReplay(_ cluster: TestCluster) async throws {
        _ = try await eventually("a read succeeds") { () -> RaftIndex? in
            do {
                return try await cluster.leader().readIndex()
            } catch let error as RaftError where error.code == .unavailable {
                return nil
            }
        }
    }

    @Test func `its log is cut without snapshots, and a start applies only what it lacks`()
        async throws
    {
        let cluster = try cluster(of: 1)
        try await cluster.startAll()
        try await fill(cluster)
        _ = try await eventually("all is saved") {
            disks[0].current.commands == commands ? true : nil
        }
        disks[0].content.withLockedValue { $0.isSaving = false }
        let unsaved = (0..<30).map { "unsaved \($0)" }
        for command in unsaved { try await cluster.write(command) }
        await cluster.stop(0)

        disks[0].content.withLockedValue { $0.appliedCount = 0 }
        try await cluster.start(0)
        try await waitForReplay(cluster)
        #expect(cluster.tallies[0].commands == commands + unsaved)
        #expect(disks[0].current.appliedCount == unsaved.count)
        #expect(disks[0].current.snapshotCount == 0)
        #expect(disks[0].current.restoreCount == 0)
        await cluster.stopAll()
    }

    @Test func `a member that was away gets a snapshot that is made for it`() async throws {
        let cluster = try cluster(of: 3)
        try await cluster.startAll()
        let leader = try await cluster.allCount()
        let away = try #require(cluster.servers.firstIndex { $0 !== leader })
        await cluster.stop(away)
        try await fill(cluster)

        try await cluster.start(away)
        _ = try await eventually("it has caught up") {
            cluster.tallies[away].commands == commands ? true : nil
        }
        #expect(disks[away].current.restoreCount == 1)
        _ = try await eventually("later checkpoints have replaced the snapshots") {
            try await cluster.write(UUID().uuidString)
            let files = try (0..<3).flatMap {
                try FileManager.default.contentsOfDirectory(
                    atPath: cluster.directory($0) + "/snapshots")
            }
            return files.allSatisfy { $0 == "checkpoints" } ? true : nil
        }
        await cluster.stopAll()
    }

    @Test func `a node whose state has lost what it called durable doesn't start`() async throws {
        let cluster = try cluster(of: 1)
        try await cluster.startAll()
        try await fill(cluster)
        await cluster.stop(0)
        disks[0].content.withLockedValue { $0 = TallyDisk.Content() }
        let error = await #expect(throws: RaftError.self) { try await cluster.start(0) }
        #expect(error?.message.contains("had reported being durable up to at least entry") == true)
        await cluster.stopAll()
    }

    @Test func `its directory can be recovered after a lost quorum`() async throws {
        let cluster = try cluster(of: 3)
        try await cluster.startAll()
        try await fill(cluster)
        try await cluster.servers[0]?.readIndex()
        for node in 0..<3 { await cluster.stop(node) }
        _ = try LostQuorum.recover(dataDirectory: cluster.directory(0))
        try await cluster.start(0)
        try await cluster.write("alone")
        #expect(cluster.tallies[0].commands == commands + ["alone"])
        await cluster.stopAll()
    }

    @Test func `a state that was in memory goes on from its last snapshot`() async throws {
        let cluster = try cluster(of: 1)
        let durable = cluster.stateMachine
        cluster.stateMachine = { $1 }
        try await cluster.startAll()
        try await fill(cluster)
        await cluster.stop(0)
        cluster.stateMachine = durable
        try await cluster.start(0)
        try await waitForReplay(cluster)
        #expect(cluster.tallies[0].commands == commands)
        await cluster.stopAll()
    }

    @Test func `a node that stops doesn't wait for a snapshot to be written`() async throws {
        final class Endless: RaftStateMachine, RaftSnapshotCapture {
            let lastApplied: RaftIndex = 0
            let isWriting = NIOLockedValueBox(false)
            func apply(_ entries: [RaftEntry]) -> [ByteBuffer] { entries.map(\.payload) }
            func snapshot() -> any RaftSnapshotCapture { self }
            func restore(from snapshot: any RaftSnapshotSource, index: RaftIndex) {}
            func write(to sink: (ByteBuffer) throws -> Void) throws {
                isWriting.withLockedValue { $0 = true }
                for _ in 0..<6000 {
                    try sink(ByteBuffer(string: "more"))
                    Thread.sleep(forTimeInterval: 0.01)
                }
                isWriting.withLockedValue { $0 = false }
            }
        }
        let (cluster, endless) = (try cluster(of: 1), Endless())
        cluster.stateMachine = { _, _ in endless }
        try await cluster.startAll()
        for command in commands.prefix(12) { try await cluster.write(command) }
        _ = try await eventually("it is written") {
            endless.isWriting.withLockedValue { $0 } ? true : nil
        }
        await cluster.stopAll()
        #expect(endless.isWriting.withLockedValue { $0 })
    }

    @Test func `it is given no entry before this node's own log has that`() {
        let fixture = DriverFixture { $0.isStateDurable = true }
        fixture.hearAppend(1, count: 3, byteCount: 8, commit: 3)
        #expect(fixture.ports.applying == nil)
        fixture.persist()
        #expect(fixture.ports.applying?.count == 3)
    }

    @Test func `a checkpoint is at the entry that it has called durable`() {
        let fixture = DriverFixture {
            $0.isStateDurable = true
            $0.snapshotDistance = 3
        }
        for first in [1, 4, 7] as [RaftIndex] {
            fixture.hearAppend(first, count: 3, byteCount: 8, commit: first + 2)
            fixture.persist()
            fixture.applyAll()
        }
        fixture.driver.stateIsDurable(through: 2, now: fixture.now)
        #expect(fixture.ports.checkpoints == [])
        fixture.driver.stateIsDurable(through: 8, now: fixture.now)
        #expect(fixture.ports.checkpoints == [8])
        #expect(fixture.ports.snapshots == [])
    }
}
