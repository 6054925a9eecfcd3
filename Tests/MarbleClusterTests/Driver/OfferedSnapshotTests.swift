import MarbleRaft
import NIOCore
import Testing

@testable import MarbleCluster
@testable import MarbleReplication

@Suite("The log behind an offered snapshot")
struct OfferedSnapshotTests {
    /// A disk, a state machine and a second member that do everything at once; the third member only
    /// says what it is told to.
    private final class Ports: RaftDriverPorts {
        var writes: [RaftLogWrite] = []
        var sent: [RaftMessage] = []
        var applies: [Int] = []
        var snapshots: [RaftIndex] = []
        var compactedThrough: RaftIndex = 0
        var snapshotByteCount: Int?
        var isWritingFiles = false
        var replayByteCountMax: UInt64 = .max
        var isSnapshotDelayed: Bool = false
        var finishesSnapshots: Bool = true

        func write(_ write: RaftLogWrite) {
            writes.append(write)
            compactedThrough = max(compactedThrough, write.compactThrough?.firstIndex ?? 0)
        }
        func read(_ read: RaftLogRead) {}
        func send(_ batch: RaftBatch, to peer: RaftNodeID) -> Bool {
            sent += batch.messages
            return true
        }
        func apply(_ entries: [RaftEntry], through: RaftIndex) { applies.append(entries.count) }
        func makeSnapshot(index: RaftIndex, term: RaftTerm) { snapshots.append(index) }
        func installSnapshot(from peer: RaftNodeID, index: RaftIndex, term: RaftTerm) {}
        func roleChanged(role: RaftRole, term: RaftTerm, leader: RaftNodeID?) {}
    }

    private final class Owner: RaftProposalOwner {
        func proposalsApplied(_ results: [RaftProposalResult]) {}
        func proposalsFailed(_ tokens: [UInt64], _ error: RaftError) {}
    }

    /// Node 1 leads node 2; node 3 has nothing.
    private final class Leader {
        let ports = Ports()
        let driver: RaftDriver
        private let owner = Owner()
        private(set) var now = RaftInstant(nanoseconds: 1_000_000_000)

        init(
            offeredByteCountMax: UInt64 = 0,
            _ configure: (inout RaftDriver.Configuration) -> Void = { _ in }
        ) {
            var configuration = RaftDriver.Configuration(
                core: RaftCoreConfiguration(
                    nodeID: 1, voters: [1, 2, 3], preVote: false, seed: 1),
                snapshotDistance: 10, trailingEntryCount: 0)
            configuration.offeredByteCountMax = offeredByteCountMax
            configure(&configuration)
            driver = RaftDriver(
                configuration: configuration,
                recovered: RaftDriver.Recovered(
                    hardState: RaftHardState(), log: RaftLogSummary(), snapshotIndex: 0,
                    appliedIndex: 0),
                ports: ports, now: now)
            now = driver.nextDeadline
            driver.tick(now: now)
            settle()
            hear(.voteResponse(granted: true), from: 2)
        }

        func hear(_ body: RaftMessage.Body, from peer: RaftNodeID) {
            let message = RaftMessage(from: peer, to: 1, term: driver.core.term, body: body)
            driver.receive(RaftBatch(messages: [message]), now: now)
            settle()
        }

        func write(count: Int) {
            for _ in 0..<count {
                driver.propose(
                    [ByteBuffer(repeating: 1, count: 100)], owner: owner, firstToken: 0, now: now)
                settle()
            }
        }

        func maintain() {
            driver.maintain(now: now)
            settle()
        }

        /// Everything that is under way ends.
        private func settle() {
            driver.flush(now: now)
            while true {
                if !ports.writes.isEmpty {
                    for write in ports.writes.filter({ $0.sequence > 0 }) {
                        driver.logPersisted(sequence: write.sequence, now: now)
                    }
                    ports.writes = []
                } else if !ports.applies.isEmpty {
                    let outcomes = Array(
                        repeating: ByteBuffer(), count: ports.applies.removeFirst())
                    driver.applied(outcomes: outcomes, now: now)
                } else if !ports.snapshots.isEmpty, ports.finishesSnapshots {
                    driver.snapshotMade(
                        index: ports.snapshots.removeFirst(), byteCount: 50, now: now)
                } else if !ports.sent.isEmpty {
                    answer(ports.sent.removeFirst())
                } else {
                    return
                }
                driver.flush(now: now)
            }
        }

        private func answer(_ message: RaftMessage) {
            guard message.to == 2, case .appendRequest(let append) = message.body else { return }
            let response = RaftAppendResponse(
                outcome: .accepted(matchIndex: append.lastIndex), countsForQuorum: true)
            driver.receive(
                RaftBatch(messages: [
                    RaftMessage(
                        from: 2, to: 1, term: message.term, body: .appendResponse(response))
                ]), now: now)
        }
    }

    private func leaderThatOffers(byteCountMax: UInt64) -> (Leader, offered: RaftIndex) {
        let leader = Leader(offeredByteCountMax: byteCountMax)
        leader.write(count: 25)
        #expect(leader.ports.compactedThrough >= 10, "nothing is kept while nobody needs it")
        leader.hear(
            .heartbeatResponse(readSequence: 0, lastIndex: 0, countsForQuorum: true), from: 3)
        return (leader, leader.driver.core.offeredSnapshotIndex ?? 0)
    }

    @Test func `it stays while a member installs the snapshot`() {
        let (leader, offered) = leaderThatOffers(byteCountMax: 1 << 20)
        #expect(offered > 0)
        leader.write(count: 100)
        #expect(leader.ports.compactedThrough == offered)
        #expect(leader.driver.offeredIndices == [offered])
        leader.hear(.snapshotResponse(installed: true, index: offered), from: 3)
        leader.hear(
            .appendResponse(
                RaftAppendResponse(
                    outcome: .accepted(matchIndex: leader.driver.core.lastIndex),
                    countsForQuorum: true)), from: 3)
        leader.write(count: 20)
        #expect(leader.ports.compactedThrough > offered + 80, "it goes when it isn't needed")
    }

    @Test func `each member's snapshot stays, also when another's has waited too long`() throws {
        let leader = Leader(offeredByteCountMax: 8000) { $0.core.learners = [4] }
        for member: RaftNodeID in [3, 4] {
            leader.write(count: 40)
            leader.hear(
                .heartbeatResponse(readSequence: 0, lastIndex: 0, countsForQuorum: true),
                from: member)
        }
        let offered = leader.driver.offeredIndices
        try #require(Set(offered).count == 2)
        leader.write(count: 55)
        #expect(leader.driver.offeredIndices == [offered[1]])
        #expect(leader.ports.compactedThrough == offered[1])
    }

    @Test func `a member that needs a snapshot doesn't get a vote`() throws {
        let (leader, offered) = leaderThatOffers(byteCountMax: 1 << 20)
        func check() throws(RaftError) {
            try MemberChange.checkCaughtUp(3, leader.driver, now: leader.now)
        }
        #expect(throws: RaftError.self) { try check() }
        leader.hear(.snapshotResponse(installed: true, index: offered), from: 3)
        leader.hear(
            .appendResponse(
                RaftAppendResponse(
                    outcome: .accepted(matchIndex: leader.driver.core.lastIndex),
                    countsForQuorum: true)), from: 3)
        try check()
    }

    @Test func `it goes when it has become too large`() {
        let (leader, offered) = leaderThatOffers(byteCountMax: 3000)
        leader.write(count: 20)
        #expect(leader.ports.compactedThrough == offered)
        leader.write(count: 40)
        #expect(leader.ports.compactedThrough > offered + 20)
    }

    @Test func `entries before a snapshot are kept by their number and by their bytes`() {
        let leader = Leader { configuration in
            configuration.trailingEntryCount = 1000
            configuration.trailingByteCountMax = 3200
        }
        leader.write(count: 30)
        #expect(leader.ports.compactedThrough == 0)
        leader.write(count: 200)
        // 32 entries of 100 bytes, and up to 10 since the last snapshot.
        let keptCount = leader.driver.core.lastIndex - leader.ports.compactedThrough
        #expect((32...46).contains(keptCount), "\(keptCount) are kept")
    }

    @Test func `a snapshot is due after many bytes, however few the entries are`() {
        let leader = Leader { configuration in
            configuration.snapshotDistance = 1000
            configuration.snapshotByteDistance = 2000
        }
        leader.write(count: 19)
        #expect(leader.ports.compactedThrough == 0)
        leader.write(count: 3)
        #expect(leader.ports.compactedThrough >= 20)
    }

    @Test func `while nothing is written, a snapshot is made of the little that was`() {
        let leader = Leader {
            $0.snapshotDistance = 1000
            $0.quietSnapshotByteDistance = 500
        }
        leader.maintain()
        leader.write(count: 4)
        leader.maintain()
        leader.maintain()
        #expect(leader.ports.compactedThrough == 0, "so little isn't worth one")
        leader.write(count: 2)
        leader.maintain()
        #expect(leader.ports.compactedThrough == 0, "more may follow")
        leader.ports.snapshotByteCount = 2000
        leader.maintain()
        #expect(leader.ports.compactedThrough == 0, "it would be much larger")
        leader.ports.snapshotByteCount = 1000
        leader.maintain()
        #expect(leader.ports.compactedThrough >= 6)
    }

    @Test(arguments: [4, 30])
    func `an idle node discards the log of a burst`(entryCount: Int) {
        let leader = Leader {
            $0.trailingEntryCount = 1000
            $0.quietSnapshotByteDistance = 2000
        }
        leader.ports.snapshotByteCount = 0
        leader.write(count: entryCount)
        for _ in 1..<IdleLog.stepCount { leader.maintain() }
        #expect(leader.ports.compactedThrough == 0)
        leader.maintain()
        let isBurst = entryCount == 30
        #expect(leader.ports.compactedThrough == (isBurst ? leader.driver.core.lastIndex : 0))
        #expect(leader.driver.isReleasingLog == isBurst)
    }

    @Test func `a snapshot waits until what it would hold is in files`() {
        let leader = Leader { $0.snapshotByteCountSmall = 1600 }
        leader.ports.snapshotByteCount = 2000
        leader.write(count: 30)
        #expect(leader.ports.compactedThrough == 0)
        leader.ports.snapshotByteCount = 0
        leader.write(count: 1)
        #expect(leader.ports.compactedThrough >= 30)
    }

    @Test func `a large snapshot is postponed while files are being written, but not for ever`() {
        let leader = Leader {
            $0.snapshotByteCountSmall = 1600
            $0.snapshotByteDistance = 3000
        }
        (leader.ports.snapshotByteCount, leader.ports.isWritingFiles) = (5000, true)
        leader.write(count: 115)
        #expect(leader.ports.compactedThrough == 0)
        leader.write(count: 6)
        #expect(leader.ports.compactedThrough >= 115)
    }

    enum SnapshotEnd: CaseIterable { case durable, failed, delayed }

    @Test(arguments: SnapshotEnd.allCases)
    func `nothing is applied beyond the replay limit while a snapshot is written`(end: SnapshotEnd)
    {
        let leader = Leader { $0.snapshotDistance = 1000 }
        let (driver, ports) = (leader.driver, leader.ports)
        (ports.replayByteCountMax, ports.finishesSnapshots) = (2000, false)
        let start = driver.appliedIndex
        leader.write(count: 30)
        #expect(ports.snapshots == [start + 10])
        #expect(driver.appliedIndex == start + 20)
        switch end {
        case .durable: driver.snapshotMade(index: start + 10, now: leader.now)
        case .failed: driver.snapshotFailed(now: leader.now)
        case .delayed: ports.isSnapshotDelayed = true
        }
        leader.maintain()
        leader.write(count: 30)
        #expect(driver.appliedIndex == start + (end == .durable ? 30 : 60))
    }

    @Test func `the replay limit ignores what was applied while a shard prevented snapshots`() {
        let leader = Leader { $0.snapshotDistance = 1000 }
        let (driver, ports) = (leader.driver, leader.ports)
        (ports.replayByteCountMax, ports.finishesSnapshots) = (2000, false)
        let start = driver.appliedIndex
        driver.custody.miss(RaftLink(shard: 0, index: 1, term: 1), at: start + 1)
        leader.write(count: 30)
        #expect(ports.snapshots.isEmpty)
        driver.custody.forgetMisses(of: driver.custody.missedShards)
        leader.write(count: 10)
        #expect(ports.snapshots.count == 1)
        #expect(driver.appliedIndex == start + 40)
    }

    @Test func `a snapshot doesn't wait for files while the log gets much longer`() {
        let leader = Leader {
            $0.snapshotByteCountSmall = 1600
            $0.snapshotByteDistance = 3000
        }
        leader.ports.snapshotByteCount = 5000
        leader.write(count: 55)
        #expect(leader.ports.compactedThrough == 0)
        leader.write(count: 6)
        #expect(leader.ports.compactedThrough >= 55)
    }
}
