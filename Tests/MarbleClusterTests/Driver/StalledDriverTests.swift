import MarbleRaft
import Testing

@testable import MarbleReplication

@Suite final class StalledDriverTests: RaftDriverPorts {
    private var now = RaftInstant(nanoseconds: 1_000_000_000)
    private var detector = StallDetector(electionTimeout: .seconds(1))
    private lazy var driver = RaftDriver(
        configuration: .init(
            core: .init(
                nodeID: 1, voters: [1, 2, 3], electionTimeout: .seconds(1), preVote: false, seed: 1),
            snapshotDistance: 10, trailingEntryCount: 0),
        recovered: .init(
            hardState: RaftHardState(), log: RaftLogSummary(), snapshotIndex: 0, appliedIndex: 0),
        ports: self, now: now)

    func write(_ write: RaftLogWrite) {}
    func read(_ read: RaftLogRead) {}
    func send(_ batch: RaftBatch, to peer: RaftNodeID) -> Bool { true }
    func apply(_ entries: [RaftEntry], through: RaftIndex) {}
    func makeSnapshot(index: RaftIndex, term: RaftTerm) {}
    func installSnapshot(from peer: RaftNodeID, index: RaftIndex, term: RaftTerm) {}
    func roleChanged(role: RaftRole, term: RaftTerm, leader: RaftNodeID?) {}

    private func hear(_ body: RaftMessage.Body, from peer: RaftNodeID, isImpaired: Bool = false) {
        let message = RaftMessage(
            from: peer, to: 1, term: driver.core.term, body: body, isImpaired: isImpaired)
        driver.receive(RaftBatch(messages: [message]), now: now)
        driver.flush(now: now)
    }

    @Test(arguments: [true, false])
    func `a leader with a hung disk steps down although nobody catches up`(isNeeded: Bool) throws {
        now = driver.nextDeadline
        driver.tick(now: now)
        driver.flush(now: now)
        driver.logPersisted(sequence: driver.lastWriteSequence, now: now)
        hear(.voteResponse(granted: true), from: 2)
        try #require(driver.core.role == .leader)

        let end = now.advanced(by: .seconds(15))
        while now < end {
            now = now.advanced(by: detector.interval)
            for peer: RaftNodeID in [2, 3] {
                hear(
                    .heartbeatResponse(readSequence: 0, lastIndex: 0, countsForQuorum: true),
                    from: peer, isImpaired: isNeeded && peer == 3)
            }
            detector.step(driver, isFileWaiting: false, now: now)
            driver.tick(now: now)
        }
        #expect((driver.core.role == .leader) == isNeeded)
    }

    @Test(arguments: [RaftError.Code.noSpace, .transport])
    func `a snapshot that does not fit counts as a full disk`(cause: RaftError.Code) {
        driver.noteInstallError(RaftError(.storage, "", cause: RaftError(cause, "")), index: 5)
        detector.step(driver, isFileWaiting: false, now: now)
        #expect(detector.stall?.cause == (cause == .noSpace ? .fullDisk : nil))
        #expect(driver.core.isImpaired == (cause == .noSpace))
    }
}
