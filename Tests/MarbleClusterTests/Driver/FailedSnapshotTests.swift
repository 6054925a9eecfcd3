import MarbleRaft
import Testing

@testable import MarbleCluster
@testable import MarbleReplication

@Suite struct FailedSnapshotTests {
    @Test func `a snapshot that fails is tried again after a pause`() {
        let node = DriverFixture { $0.snapshotDistance = 10 }
        node.hearAppend(1, count: 10, byteCount: 10, commit: 10)
        node.persist()
        node.applyAll()
        #expect(node.ports.snapshots == [10])
        node.driver.snapshotFailed(now: node.now)
        node.hearAppend(11, count: 1, byteCount: 10, commit: 11)
        node.applyAll()
        #expect(node.ports.snapshots == [10])
        node.now = node.now.advanced(by: .seconds(60))
        node.hearAppend(12, count: 1, byteCount: 10, commit: 12)
        node.applyAll()
        #expect(node.ports.snapshots == [10, 12])
    }

    @Test(arguments: [RaftError.Code.noSpace, .storage])
    func `a snapshot that lacks space gets the reserve, although the log has room`(
        code: RaftError.Code
    ) {
        let node = DriverFixture {
            $0.snapshotDistance = 10
            $0.spaceEffect = { _ in .frees }
        }
        func passSeconds(_ count: Int) {
            for _ in 0..<count {
                node.now = node.now.advanced(by: .seconds(1))
                node.driver.recoverSpace(isWritingFiles: false, now: node.now)
            }
        }
        node.hearAppend(1, count: 10, byteCount: 10, commit: 10)
        node.persist()
        node.applyAll()
        passSeconds(1)
        #expect(!node.ports.isReserveReleased)

        let cause = RaftError(.storage, "snapshot", cause: RaftError(code, "write"))
        node.driver.snapshotFailed(cause: cause, now: node.now)
        passSeconds(5)
        #expect(node.ports.isReserveReleased == (code == .noSpace))
        guard code == .noSpace else { return }
        #expect(node.ports.snapshots == [10, 10])
        node.driver.snapshotMade(index: 10, now: node.now)
        passSeconds(1)
        #expect(!node.ports.isReserveReleased)

        node.hearAppend(11, count: 1, byteCount: 10, commit: 11)
        node.persist()
        node.applyAll()
        passSeconds(1)
        #expect(!node.ports.isReserveReleased)
    }
}
