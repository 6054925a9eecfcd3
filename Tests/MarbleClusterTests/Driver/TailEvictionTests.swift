import MarbleRaft
import Testing

@testable import MarbleReplication

@Suite struct TailEvictionTests {
    @Test func `a leader keeps in memory what a peer lacks, and little else`() {
        let fixture = DriverFixture { $0.tailByteCountMax = 320_000 }
        fixture.lead()
        fixture.accept(through: 1, from: 2)
        for _ in 0..<100 { fixture.propose(byteCount: 1000) }
        fixture.persist()
        fixture.accept(through: 101, from: 2)
        fixture.applyAll()
        #expect(fixture.owner.appliedCount == 100)
        #expect(fixture.driver.tail.firstIndex == 1)
        fixture.accept(through: 50, from: 3)
        #expect(fixture.driver.tail.firstIndex == 51)
        fixture.accept(through: 101, from: 3)
        #expect((1...10_000).contains(fixture.driver.tail.byteCount))
        #expect(fixture.ports.reads.isEmpty)
    }

    @Test func `a new leader does not take a peer for current that lacks evicted entries`() {
        let fixture = DriverFixture { $0.tailByteCountMax = 320_000 }
        fixture.hearAppend(1, count: 100, byteCount: 1000, commit: 100)
        fixture.persist()
        fixture.applyAll()
        fixture.lead()
        fixture.accept(through: 20, from: 3)
        fixture.accept(through: 99, from: 2)
        #expect(fixture.driver.unacknowledgedByteCount(of: 3) > 80_000)
        #expect((1000...2000).contains(fixture.driver.unacknowledgedByteCount(of: 2)))
    }

    @Test func `a follower keeps in memory what it has not applied`() {
        let fixture = DriverFixture { $0.tailByteCountMax = 320_000 }
        fixture.hearAppend(1, count: 100, byteCount: 1000, commit: 30)
        fixture.persist()
        fixture.applyAll()
        #expect(fixture.driver.tail.firstIndex == 31)
    }
}
