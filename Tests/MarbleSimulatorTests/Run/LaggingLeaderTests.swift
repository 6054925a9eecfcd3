import MarbleRaft
import MarbleReplication
import NIOCore
import Testing

@testable import MarbleDB
@testable import MarbleEngine
@testable import MarbleSimulator

@Suite struct LaggingLeaderTests {
    @Test func `a record is checked only once the leader has applied its definitions`() throws {
        let world = ShardWorld(seed: 91, hasPartialFailures: true, onTraceLine: nil) {
            ShardProfile(distributed: &$0, plantedBug: nil)
        }
        defer { world.end() }
        world.startFounders()
        world.wait(until: "a node leads") { world.leader != nil }
        let leader: ShardProcess = try #require(world.leader)
        let (engine, driver) = (try leader.runningEngine(), leader.root.driver as RaftDriver)
        let command: ByteBuffer = CommandEncoder.dropTable(name: "t")
        leader.executor.spawn {
            for _ in 0..<500 { _ = try? await engine.pipeline.commit(command) }
        }
        func run(until isReached: () -> Bool) throws {
            let deadline = world.now + .seconds(60)
            while !isReached() {
                try #require(world.now < deadline)
                world.runNextEvent()
            }
        }
        for round in 1...10 as ClosedRange<RaftIndex> {
            try run {
                driver.core.commitIndex > max(driver.appliedIndex, round)
            }
            // Raft refuses a record without a trailer as soon as it has passed the stages.
            var proposal = Proposal([command], preparedAt: driver.core.commitIndex)
            proposal.haveLinks = true
            // Unsafe: a simulation has one thread.
            nonisolated(unsafe) var answeredAt: RaftIndex?
            Proposer(engine.pipeline, term: driver.core.term).submit(
                proposal,
                owner: ProposalResults(count: 1) { _ in answeredAt = engine.node.raft.appliedIndex }
            )
            try run { answeredAt != nil }
            #expect(answeredAt ?? 0 >= proposal.preparedAt)
        }
    }
}
