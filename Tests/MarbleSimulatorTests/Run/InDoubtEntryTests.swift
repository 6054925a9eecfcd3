import MarbleEngine
import MarbleRaft
import MarbleReplication
import NIOCore
import Testing

@testable import MarbleDB
@testable import MarbleSimulator

/// A leader that has given up on a proposal may still commit it, so it can't check later writes until then.
@Suite struct InDoubtEntryTests {
    /// Nil if the command was applied.
    private func commit(
        _ command: ByteBuffer? = nil, on leader: ShardProcess, meanwhile: () -> Void = {}
    ) throws -> RaftError.Code? {
        let engine: Engine = try leader.runningEngine()
        // Unsafe: a simulation has one thread.
        nonisolated(unsafe) var code: RaftError.Code?
        nonisolated(unsafe) var isAnswered: Bool = false
        leader.executor.spawn {
            do {
                try await engine.pipeline.commit(
                    command ?? engine.node.database.commands.unpinCommand(index: 0))
            } catch {
                code = (error as? RaftError)?.code
            }
            isAnswered = true
        }
        meanwhile()
        leader.world.wait(until: "the command is answered") { isAnswered }
        return code
    }

    private let world = ShardWorld(seed: 91, hasPartialFailures: true, onTraceLine: nil) {
        ShardProfile(distributed: &$0, plantedBug: nil)
    }

    /// Returns a leader whose followers can't write, and whose last entry is in doubt.
    private func leaderInDoubt() throws -> ShardProcess {
        world.startFounders()
        world.wait(until: "a node leads") { world.leader != nil }
        let leader: ShardProcess = try #require(world.leader)
        #expect(try commit(on: leader) == nil)

        for machine in world.machines where machine.id != leader.id { machine.diskState = .hung }
        #expect(try commit(on: leader) == .outcomeUnknown)
        return leader
    }

    @Test(arguments: [
        CommandEncoder.truncateTable(id: 1),
        CommandEncoder.transaction(
            [], rowCount: 0, condition: nil, truncations: [.init(tableID: 1, newID: nil)]),
    ])
    func `a command that frees space has the reserves released while it waits`(command: ByteBuffer)
        throws
    {
        defer { world.end() }
        let leader: ShardProcess = try leaderInDoubt()
        let node: NodeContext = try leader.runningEngine().node
        let index: RaftIndex = leader.root.driver.core.lastIndex
        let code: RaftError.Code? = try commit(command, on: leader) {
            let end = node.runtime.now + node.electionTimeout * 9
            world.wait(until: "other writes would have failed") { node.runtime.now > end }
            #expect(leader.root.driver.core.lastIndex == index + 1)
            for machine in world.machines { machine.diskState = .healthy }
        }
        #expect(code == nil)
        let later: [ByteBuffer] = world.checker.log.entries(of: nil).dropFirst(Int(index)).map(
            \.payload)
        #expect(later.first.map(Database.spaceEffect) == .frees)
        #expect(later.first != command && later.contains(command))
        #expect(world.violation == nil)
    }

    @Test func `no write is proposed until the entries in doubt are applied`() throws {
        defer { world.end() }
        let leader: ShardProcess = try leaderInDoubt()
        let index: RaftIndex = leader.root.driver.core.lastIndex
        #expect(try commit(on: leader) == .outcomeUnknown)
        #expect(leader.root.driver.core.lastIndex == index)
        // Followers with full disks need this entry to free space.
        #expect(try commit(CommandEncoder.dropTable(name: "t"), on: leader) == .outcomeUnknown)
        #expect(leader.root.driver.core.lastIndex == index + 1)

        for machine in world.machines { machine.diskState = .healthy }
        #expect(try commit(on: leader) == nil)
        #expect(leader.root.driver.appliedIndex > index)
        #expect(world.violation == nil)
    }
}
