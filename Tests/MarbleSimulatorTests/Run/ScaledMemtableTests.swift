import MarbleDB
import MarbleRaft
import MarbleReplication
import Testing

@testable import MarbleSimulator

@Suite struct ScaledMemtableTests {
    @Test func `a new distributed cluster logs its memtable scale once`() {
        let world = ShardWorld(seed: 1, onTraceLine: nil) { ShardProfile(steady: 5, random: &$0) }
        defer { world.end() }
        world.isHealed = true
        world.network.becomeReliable()
        world.startFounders()
        let administrator = ShardOperator(world: world)
        administrator.wantedChangeCount = 0
        administrator.run()
        let goals = PlacementGoals(world: world)
        world.wait(until: "the memtables are scaled") {
            goals.isBalanced && goals.areMemtablesScaled
        }
        let end = world.now + .seconds(3)
        world.wait(until: "the balancer has run again") { world.now > end }
        let scalings: Int = world.checker.log.entries(of: nil).count {
            $0.kind == .command && CommandOperation.all(in: $0.payload) == [.setMemtableScale]
        }
        #expect(scalings == 1)
        #expect(world.violation == nil)
    }
}
