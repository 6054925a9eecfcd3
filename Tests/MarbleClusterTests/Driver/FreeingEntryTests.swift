import MarbleRaft
import NIOConcurrencyHelpers
import NIOCore
import Testing

@testable import MarbleReplication

@Suite struct FreeingEntryTests {
    private let examined = NIOLockedValueBox<[String]>([])

    private func follower(recoveredCount: RaftIndex) -> DriverFixture {
        let node = DriverFixture(recoveredCount: recoveredCount) {
            $0.spaceEffect = { [examined] command in
                examined.withLockedValue { $0.append(String(buffer: command)) }
                return String(buffer: command) == "delete" ? .frees : .consumes
            }
        }
        node.driver.isSpaceLow = true
        return node
    }

    private func entry(_ command: String, isLinked: Bool) -> RaftEntry {
        let bytes = ByteBuffer(string: command)
        let payload = isLinked ? RaftLinks(rootTerm: 1, links: []).appended(to: bytes) : bytes
        var entry = RaftEntry(index: 1, term: 1, kind: .command, payload: payload)
        entry.hasLinks = isLinked
        return entry
    }

    private func append(after index: RaftIndex) -> RaftMessage.Body {
        .appendRequest(
            RaftAppend(
                previousIndex: index, previousTerm: index == 0 ? 0 : 1,
                termRuns: index == 0 ? [RaftTermRun(firstIndex: 1, term: 1)] : [], lastIndex: 1,
                commitIndex: 1))
    }

    @Test(arguments: ["delete", "insert"], [false, true])
    func `a new entry is examined once, before it is durable`(command: String, isLinked: Bool) {
        let node = follower(recoveredCount: 0)
        node.hear(append(after: 0), entries: [entry(command, isLinked: isLinked)])
        #expect(examined.withLockedValue { $0 } == [command])
        node.driver.recoverSpace(isWritingFiles: false, now: node.now)
        #expect(node.ports.isReserveReleased == (command == "delete"))

        node.persist()
        node.applyAll()
        #expect(node.driver.appliedIndex == 1)
        #expect(examined.withLockedValue { $0 } == [command])
    }

    @Test(arguments: ["delete", "insert"], [false, true])
    func `an entry from before a restart is examined when it is applied`(
        command: String, isLinked: Bool
    ) throws {
        let node = follower(recoveredCount: 1)
        node.hear(append(after: 1))
        let read = try #require(node.ports.reads.last)
        node.driver.logRead(read, entries: [entry(command, isLinked: isLinked)], now: node.now)
        node.applyAll()
        #expect(node.driver.appliedIndex == 1)
        node.driver.recoverSpace(isWritingFiles: false, now: node.now)
        #expect(node.ports.isReserveReleased == (command == "delete"))
    }
}
