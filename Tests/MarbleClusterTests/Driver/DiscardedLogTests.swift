import MarbleRaft
import Testing

@testable import MarbleReplication

@Suite struct DiscardedLogTests {
    @Test func `a repeated request makes no further snapshot while writes continue`() {
        let node = DriverFixture()
        func apply(from first: RaftIndex) {
            node.hearAppend(first, count: 5, byteCount: 10, commit: first + 4)
            node.persist()
            node.applyAll()
        }
        apply(from: 1)
        node.driver.discardAppliedEntries(through: 5, now: node.now)
        node.driver.snapshotMade(index: 5, now: node.now)
        #expect(node.driver.core.firstIndex == 6)

        apply(from: 6)
        node.driver.discardAppliedEntries(through: 5, now: node.now)
        #expect(node.ports.snapshots == [5])
        node.driver.discardAppliedEntries(through: 6, now: node.now)
        #expect(node.ports.snapshots == [5, 10])
    }
}
