internal import DequeModule
package import MarbleRaft
internal import NIOCore

/// What groups hand to the node's log.
package enum LogJob: Sendable {
    case write(RaftGroupID, RaftLogWrite, any LogWriterClient)
    case read(RaftGroupID, RaftLogRead, any LogWriterClient)
    case call(@Sendable (any RaftLogStore) -> Void)
    /// Releases the disk reserve, or takes it back.
    case releaseReserve(Bool)
    /// Makes compactions durable without waiting for the next entry, so that their segments are deleted.
    case freeSegments
    case close
}

/// A group that uses the log; called on the thread that runs its jobs.
package protocol LogWriterClient: AnyObject, Sendable {
    /// The write `sequence`, and all before it, are durable, except for entries after `lastIndex`, which
    /// wait for space. When they are durable, the same sequence is reported again.
    func logPersisted(sequence: UInt64, through lastIndex: RaftIndex)
    func logRead(_ read: RaftLogRead, _ result: Result<[RaftEntry], RaftError>)
    /// The disk is full, or has space again. What was handed over waits and isn't lost.
    func logSpaceChanged(isLow: Bool)
    /// The log failed: nothing that isn't acknowledged yet ever will be.
    func logFailed(_ error: RaftError)
}

/// Carries out what groups hand to the node's log, with one sync for all that has gathered.
///
/// On a full disk only entries wait. Terms, votes, truncations and compactions are carried out at once,
/// from what the log keeps reserved, and overtake the entries that were handed over before them. This is
/// safe because a vote says nothing of how much of the voter's log is durable, and no entry is
/// acknowledged before it is; a truncation or compaction drops what it concerns of the entries that
/// wait, as it would have from the log. Entries keep their order.
///
/// It is synchronous: the log's thread runs it in production, an event in the simulator.
package final class LogJobRunner: @unchecked Sendable {
    // Unchecked: one thread at a time runs jobs.

    private struct Group {
        let number: RaftGroupID
        let client: any LogWriterClient
        /// Entries that found no space.
        var waiting: Deque<RaftEntry> = []
        /// The last write that is to be acknowledged; 0 for none.
        var sequence: UInt64 = 0
        var reported: (sequence: UInt64, lastIndex: RaftIndex) = (0, .max)

        /// What is in the log of all that was handed over.
        var lastIndexWritten: RaftIndex { waiting.first.map { $0.index - 1 } ?? .max }
    }

    private let store: any RaftLogStore
    private let meter: SyncMeter?
    /// For reads and calls. The drivers time their writes.
    private let watch: DiskWatch
    private var reserve: DiskReserve?
    /// Payload bytes that were appended since the reserve was last updated.
    private var unreservedByteCount = 0
    private var failure: RaftError?
    private var groups: [Group] = []
    private var needsSync = false
    /// Payload bytes that were appended since the last sync.
    private var unsyncedByteCount = 0
    /// After so many there is a sync, though more has gathered: whoever waits for the first of many bytes shouldn't wait for
    /// the last ones.
    private static let unsyncedByteCountMax = 4 << 20
    private var isSpaceLow = false
    private var wasReportedLow = false
    private var isClosed = false

    init(
        store: any RaftLogStore, meter: SyncMeter?, reserve: DiskReserve? = nil,
        watch: DiskWatch? = nil
    ) {
        self.watch = watch ?? DiskWatch()
        self.reserve = reserve
        self.store = store
        self.meter = meter
    }

    package convenience init(store: any RaftLogStore) { self.init(store: store, meter: nil) }

    /// Carries out jobs in order, makes them durable, and tells the clients.
    /// - Returns: whether something waits for space, so that this is to be called again after a while.
    package func run(_ jobs: [LogJob]) -> Bool {
        for job in jobs {
            take(job)
            guard unsyncedByteCount >= Self.unsyncedByteCountMax, !isSpaceLow else { continue }
            sync()
            acknowledge()
        }
        guard !isClosed else {
            // They hold the writer, which holds this runner.
            groups = []
            return false
        }
        // What found no space behind other entries may have some once those are written.
        repeat { sync() } while appendWaiting()
        acknowledge()
        reportSpace()
        return isSpaceLow && failure == nil
    }

    private func take(_ job: LogJob) {
        switch job {
        case .write(let number, let write, let client):
            let group = position(of: client, number)
            guard failure == nil else { return }
            do throws(RaftError) { try carryOut(write, group) } catch { fail(error) }
        case .read(let number, let read, let client):
            _ = position(of: client, number)
            let result: Result<[RaftEntry], RaftError> = watch.run {
                Result { () throws(RaftError) in
                    try store.entries(
                        group: number, from: read.first, through: read.last,
                        byteCountMax: read.byteCountMax)
                }
            }
            // A node whose durable entries have changed must not lead, vote, or serve any of them.
            if case .failure(let error) = result, DurableRaftLog.isDamage(error) { fail(error) }
            client.logRead(read, result)
        case .call(let body):
            watch.run { body(store) }
        case .releaseReserve(let isReleased):
            reserve?.setReleased(isReleased)
        case .freeSegments:
            guard failure == nil, !needsSync, !isClosed else { return }
            do throws(RaftError) { try store.sync() } catch {
                if error.code != .noSpace { fail(error) }
            }
        case .close:
            isClosed = true
            do throws(RaftError) { try store.close() } catch { fail(error) }
        }
    }

    private func position(of client: any LogWriterClient, _ number: RaftGroupID) -> Int {
        if let position = groups.firstIndex(where: { $0.client === client }) { return position }
        groups.append(Group(number: number, client: client))
        // Space may have been low before anybody could hear of it.
        if wasReportedLow { client.logSpaceChanged(isLow: true) }
        return groups.count - 1
    }

    private func carryOut(_ write: RaftLogWrite, _ group: Int) throws(RaftError) {
        let number = groups[group].number
        // The term first: a write that a crash cuts short must not leave entries of a term that
        // the node doesn't know.
        if let state = write.hardState { try store.setHardState(group: number, state) }
        if let index = write.truncateFrom {
            groups[group].waiting.removeAll { $0.index >= index }
            try store.truncateSuffix(group: number, from: index)
        }
        if let point = write.compactThrough {
            groups[group].waiting.removeAll { $0.index <= point.firstIndex }
            try store.compactPrefix(group: number, through: point.firstIndex, term: point.term)
            // The sync removes the segments that nobody needs any more.
            if isSpaceLow { needsSync = true }
        }
        if groups[group].waiting.isEmpty {
            try append(write.entries, group)
        } else {
            groups[group].waiting.append(contentsOf: write.entries)
        }
        guard write.sequence != 0 else { return }
        needsSync = true
        groups[group].sequence = write.sequence
    }

    /// Appends the entries that there is space for; the others wait.
    private func append(_ entries: [RaftEntry], _ group: Int) throws(RaftError) {
        guard !entries.isEmpty else { return }
        let number = groups[group].number
        do {
            try store.append(group: number, entries)
            let byteCount = entries.reduce(0) { $0 + $1.payload.readableBytes }
            unsyncedByteCount += byteCount
            unreservedByteCount += byteCount
        } catch {
            guard error.code == .noSpace else { throw error }
            let lastIndex = try store.recovery(group: number).lastIndex
            groups[group].waiting = Deque(entries.drop { $0.index <= lastIndex })
            isSpaceLow = true
        }
    }

    private func sync() {
        guard needsSync, failure == nil else { return }
        do throws(RaftError) {
            let began = meter?.now
            try store.sync()
            needsSync = false
            unsyncedByteCount = 0
            if let began { meter?.synced(since: began) }
        } catch {
            if error.code == .noSpace { isSpaceLow = true } else { fail(error) }
        }
    }

    /// Tries to get space, and appends what waits for it. True when some of it is to be synced now.
    private func appendWaiting() -> Bool {
        guard isSpaceLow, !needsSync, failure == nil else { return false }
        do throws(RaftError) {
            try store.reserveSpace()
            for group in groups.indices {
                let entries = Array(groups[group].waiting)
                groups[group].waiting = []
                try append(entries, group)
                if groups[group].waiting.count < entries.count { needsSync = true }
            }
        } catch {
            if error.code != .noSpace { fail(error) }
        }
        return needsSync
    }

    /// One acknowledgement for each group: the newest of its writes stands for all.
    private func acknowledge() {
        guard failure == nil, !needsSync else { return }
        for position in groups.indices {
            let group = groups[position]
            let state = (sequence: group.sequence, lastIndex: group.lastIndexWritten)
            guard state.sequence != 0, state != group.reported else { continue }
            groups[position].reported = state
            group.client.logPersisted(sequence: state.sequence, through: state.lastIndex)
        }
    }

    private func reportSpace() {
        guard failure == nil else { return }
        reserve?.update(afterAppending: unreservedByteCount)
        unreservedByteCount = 0
        isSpaceLow =
            store.isSpaceLow || needsSync || reserve?.isShort == true
            || groups.contains { !$0.waiting.isEmpty }
        guard isSpaceLow != wasReportedLow else { return }
        wasReportedLow = isSpaceLow
        for group in groups { group.client.logSpaceChanged(isLow: isSpaceLow) }
    }

    private func fail(_ error: RaftError) {
        guard failure == nil else { return }
        failure = error
        for position in groups.indices {
            groups[position].waiting = []
            groups[position].client.logFailed(error)
        }
    }
}
