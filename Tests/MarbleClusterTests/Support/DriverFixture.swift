import MarbleRaft
import NIOConcurrencyHelpers
import NIOCore

@testable import MarbleCluster
@testable import MarbleReplication

/// The driver of node 1 of three, over ports that only keep what they are given: a test says what the
/// disk, the state machine and the peers do.
final class DriverFixture {
    final class Ports: RaftDriverPorts {
        var writes: [RaftLogWrite] = []
        var reads: [RaftLogRead] = []
        var sent: [(message: RaftMessage, entries: [RaftEntry])] = []
        var batches: [RaftBatch] = []
        var applying: [RaftEntry]?
        var snapshots: [RaftIndex] = []
        var checkpoints: [RaftIndex] = []
        var skippedShards: ShardSet?
        var isReserveReleased = false

        func write(_ write: RaftLogWrite) { writes.append(write) }
        func read(_ read: RaftLogRead) { reads.append(read) }
        func send(_ batch: RaftBatch, to peer: RaftNodeID) -> Bool {
            for message in batch.messages { sent.append((message, batch.entries)) }
            batches.append(batch)
            return true
        }
        func apply(_ entries: [RaftEntry], through: RaftIndex) { applying = entries }
        func makeSnapshot(index: RaftIndex, term: RaftTerm) { snapshots.append(index) }
        func makeCheckpoint(_ checkpoint: RaftCheckpoint) {
            checkpoints.append(checkpoint.name.index)
        }
        func installSnapshot(from peer: RaftNodeID, index: RaftIndex, term: RaftTerm) {}
        func setReserveReleased(_ isReleased: Bool) { isReserveReleased = isReleased }
        func roleChanged(role: RaftRole, term: RaftTerm, leader: RaftNodeID?) {}
    }

    final class Owner: RaftProposalOwner {
        private let state = NIOLockedValueBox<(applied: Int, refused: [RaftError])>((0, []))

        var appliedCount: Int { state.withLockedValue { $0.applied } }
        var refusals: [RaftError] { state.withLockedValue { $0.refused } }

        func proposalsApplied(_ results: [RaftProposalResult]) {
            state.withLockedValue { $0.applied += results.count }
        }
        func proposalsFailed(_ tokens: [UInt64], _ error: RaftError) {
            state.withLockedValue { $0.refused += tokens.map { _ in error } }
        }
    }

    let ports = Ports()
    let owner = Owner()
    let driver: RaftDriver
    var now = RaftInstant(nanoseconds: 1_000_000_000)
    private var lastToken: UInt64 = 0

    /// - Parameter recoveredCount: how many entries of term 1 the log has at the start.
    init(
        recoveredCount: RaftIndex = 0,
        _ configure: (inout RaftDriver.Configuration) -> Void = { _ in }
    ) {
        var configuration = RaftDriver.Configuration(
            core: RaftCoreConfiguration(
                nodeID: 1, voters: [1, 2, 3], electionTimeout: .milliseconds(1000),
                heartbeatInterval: .milliseconds(100), preVote: false, checkQuorum: false, seed: 1),
            snapshotDistance: 1_000_000, trailingEntryCount: 0)
        configure(&configuration)
        let runs = recoveredCount > 0 ? [RaftTermRun(firstIndex: 1, term: 1)] : []
        driver = RaftDriver(
            configuration: configuration,
            recovered: RaftDriver.Recovered(
                hardState: RaftHardState(term: runs.last?.term ?? 0),
                log: RaftLogSummary(termRuns: runs, lastIndex: recoveredCount), snapshotIndex: 0,
                appliedIndex: 0),
            ports: ports, now: now)
    }

    func flush() { driver.flush(now: now) }

    func hear(_ body: RaftMessage.Body, from peer: RaftNodeID = 2, entries: [RaftEntry] = []) {
        let message = RaftMessage(
            from: peer, to: 1, term: max(driver.core.term, 1), body: body)
        driver.receive(RaftBatch(messages: [message], entries: entries), now: now)
        flush()
    }

    /// The leader sends entries with payloads of so many bytes, from `first` on, all of term 1.
    func hearAppend(_ first: RaftIndex, count: Int, byteCount: Int, commit: RaftIndex = 0) {
        let entries = (0..<UInt64(count)).map { offset in
            RaftEntry(
                index: first + offset, term: 1, kind: .command,
                payload: ByteBuffer(repeating: 7, count: byteCount))
        }
        let last = first + UInt64(count) - 1
        hear(
            .appendRequest(
                RaftAppend(
                    previousIndex: first - 1, previousTerm: first == 1 ? 0 : 1,
                    termRuns: [RaftTermRun(firstIndex: first, term: 1)], lastIndex: last,
                    commitIndex: commit)),
            entries: entries)
    }

    /// Node 1 leads, with the vote of node 2. Its disk has its term.
    func lead() {
        now = driver.nextDeadline
        driver.tick(now: now)
        flush()
        persist()
        hear(.voteResponse(granted: true))
    }

    /// The disk has everything that was written so far.
    func persist() {
        driver.logPersisted(sequence: ports.writes.last?.sequence ?? 0, now: now)
        flush()
    }

    func accept(through index: RaftIndex, from peer: RaftNodeID) {
        hear(
            .appendResponse(
                RaftAppendResponse(outcome: .accepted(matchIndex: index), countsForQuorum: true)),
            from: peer)
    }

    func propose(byteCount: Int) {
        lastToken += 1
        driver.propose(
            [ByteBuffer(repeating: 7, count: byteCount)], owner: owner, firstToken: lastToken,
            now: now)
        flush()
    }

    /// Applies whatever the driver asks for, until it asks for nothing more.
    func applyAll() {
        while let entries = ports.applying {
            ports.applying = nil
            driver.applied(outcomes: entries.map { _ in ByteBuffer() }, now: now)
            flush()
        }
    }
}
