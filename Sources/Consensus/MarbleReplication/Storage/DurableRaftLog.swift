package import MarbleEnvironment
internal import MarbleLog
public import MarbleRaft
internal import NIOConcurrencyHelpers
internal import NIOCore

/// The production log store, which keeps all of a node's groups in one log on disk. Pending changes
/// become durable with one write and one sync (group commit). `docs/formats/log.md` describes the
/// format.
public final class DurableRaftLog: RaftLogStore, @unchecked Sendable {
    // Unchecked: `RaftLogStore` promises that one thread at a time calls.
    private let log: ReplicatedLog
    private let zeros: SerialWorker<Void>?
    /// The bytes at the log's end that were cut off when it was opened: a write that a crash had left unfinished, or
    /// a damaged one, which looks the same.
    package let cutByteCount: Int

    /// Opens the log in a directory, creating it if necessary.
    ///
    /// - Throws: `RaftError` with code `.storage` if the log is corrupt anywhere except in an
    ///   unsynced tail. The message identifies the file and position.
    public convenience init(directory: String) throws(RaftError) {
        try self.init(
            fileSystem: PosixFileSystem(), directory: directory, fillsSegments: true)
    }

    /// - Parameters:
    ///   - identity: whose log it is; segments of another identity are refused.
    ///   - covered: for each group, the last entry that a durable snapshot covers. What the entries up to there
    ///     carry is checked when they are read.
    ///   - fillsSegments: other threads reserve spares, write zeros ahead of the log, and free deleted segments, which makes its syncs faster.
    package init(
        fileSystem: any FileSystem, directory: String, identity: UInt64 = 0,
        segmentByteCount: Int = 64 << 20, covered: [RaftGroupID: RaftIndex] = [:],
        fillsSegments: Bool = false
    ) throws(RaftError) {
        let (filler, reclaimer, zeros) =
            fillsSegments ? Self.makeFiller(fileSystem) : (nil, nil, nil)
        self.zeros = zeros
        func open() throws(LogError) -> ReplicatedLog {
            try ReplicatedLog.open(
                fileSystem: fileSystem,
                configuration: LogConfiguration(
                    directory: directory, identity: identity, segmentByteCount: segmentByteCount),
                covered: covered, filler: filler, reclaimer: reclaimer,
                startAllocation: fillsSegments ? AllocationThread.start : nil)
        }
        do throws(LogError) {
            log = try Self.confirmingMediaError(open)
            cutByteCount = log.recovery.cutByteCount
            log.forgetRecovery()
        } catch {
            zeros?.stop()
            throw Self.failure(error)
        }
    }

    /// A log that is unreadable twice is damaged. One failed read must not cost the node its vote.
    private static func confirmingMediaError(_ open: () throws(LogError) -> ReplicatedLog)
        throws(LogError) -> ReplicatedLog
    {
        do throws(LogError) { return try open() } catch {
            guard error.cause?.isMediaError == true else { throw error }
        }
        do throws(LogError) { return try open() } catch {
            guard error.cause?.isMediaError == true else { throw error }
            throw LogError(.damaged, error.message)
        }
    }

    /// The entry after which a group's entries begin in a log that isn't open; 0 for a damaged one, which has none to use.
    package static func baseIndex(
        of group: RaftGroupID, fileSystem: any FileSystem, directory: String, identity: UInt64 = 0,
        segmentByteCount: Int = 64 << 20
    ) throws(RaftError) -> RaftIndex {
        do throws(RaftError) {
            let log = try DurableRaftLog(
                fileSystem: fileSystem, directory: directory, identity: identity,
                segmentByteCount: segmentByteCount, covered: [group: .max])
            let base = try log.recovery(group: group).baseIndex
            try log.close()
            return base
        } catch {
            guard isDamage(error) else { throw error }
            return 0
        }
    }

    /// Empties a damaged log that isn't open. Its files stay, under other names.
    package static func setAside(fileSystem: any FileSystem, directory: String) throws(RaftError) {
        do { try ReplicatedLog.setAside(fileSystem: fileSystem, directory: directory) } catch {
            throw failure(error)
        }
    }

    deinit { zeros?.stop() }

    private static func makeFiller(
        _ fileSystem: any FileSystem
    ) -> (SegmentFiller, SegmentReclaimer, SerialWorker<Void>) {
        // Weak: the worker holds the filler and the reclaimer.
        let worker = NIOLockedValueBox(WeakWorker())
        let wake: @Sendable () -> Void = { worker.withLockedValue { $0.worker }?.submit(()) }
        let filler = SegmentFiller(fileSystem: fileSystem, wake: wake)
        let reclaimer = SegmentReclaimer(wake: wake)
        let zeros = SerialWorker<Void>(
            name: "marble-zeros", priority: .background, retryInterval: Self.fillInterval
        ) { _ in
            let hasReclaimed: Bool = reclaimer.reclaimStep()
            return filler.fillSlice() || hasReclaimed
        }
        worker.withLockedValue { $0.worker = zeros }
        return (filler, reclaimer, zeros)
    }

    private struct WeakWorker: Sendable {
        weak var worker: SerialWorker<Void>?
    }

    /// Between two slices: about 50 MiB/s, and most of the disk's time is the log's.
    private static let fillInterval: Duration = .milliseconds(5)

    public func recovery(group: RaftGroupID) throws(RaftError) -> RaftLogRecovery {
        guard let state = log.state(of: group) else { return RaftLogRecovery() }
        return RaftLogRecovery(
            term: state.term, votedFor: state.votedFor, baseIndex: state.baseIndex,
            baseTerm: state.baseTerm,
            termRuns: state.termRuns.map { RaftTermRun(firstIndex: $0.firstIndex, term: $0.term) },
            lastIndex: state.lastIndex)
    }

    public func setHardState(group: RaftGroupID, _ state: RaftHardState) throws(RaftError) {
        do {
            try log.setHardState(group: group, term: state.term, votedFor: state.votedFor)
        } catch { throw Self.failure(error) }
    }

    public func append(group: RaftGroupID, _ entries: [RaftEntry]) throws(RaftError) {
        do {
            for entry in entries {
                try entry.payload.withUnsafeReadableBytes { (bytes) throws(LogError) in
                    try log.appendEntry(
                        group: group, index: entry.index, term: entry.term,
                        kind: entry.kindCode, payload: bytes)
                }
            }
        } catch { throw Self.failure(error) }
    }

    public func truncateSuffix(group: RaftGroupID, from index: RaftIndex) throws(RaftError) {
        guard let state = log.state(of: group), index <= state.lastIndex else { return }
        do { try log.truncateSuffix(group: group, from: index) } catch { throw Self.failure(error) }
    }

    public func compactPrefix(
        group: RaftGroupID, through index: RaftIndex, term: RaftTerm
    ) throws(RaftError) {
        if let state = log.state(of: group), index <= state.baseIndex { return }
        do {
            try log.compactPrefix(group: group, throughIndex: index, term: term)
        } catch { throw Self.failure(error) }
    }

    public func sync() throws(RaftError) {
        do { try log.sync() } catch { throw Self.failure(error) }
    }

    public var isSpaceLow: Bool { log.isSpaceLow }

    public var isSyncShort: Bool { log.isSyncShort }

    public func reserveSpace() throws(RaftError) {
        do { try log.reserveSpace() } catch { throw Self.failure(error) }
    }

    public func close() throws(RaftError) {
        defer { zeros?.stop() }
        do { try log.close() } catch { throw Self.failure(error) }
    }

    public func entries(
        group: RaftGroupID, from first: RaftIndex, through last: RaftIndex, byteCountMax: Int
    ) throws(RaftError) -> [RaftEntry] {
        var entries: [RaftEntry] = []
        var unknown: (kind: UInt8, index: RaftIndex)?
        do {
            try log.read(
                group: group, from: first, through: last, byteCountMax: byteCountMax
            ) { index, term, kind, payload in
                let entry = RaftEntry(
                    index: index, term: term, kindCode: kind, payload: ByteBuffer(bytes: payload))
                if let entry { entries.append(entry) } else { unknown = unknown ?? (kind, index) }
            }
        } catch { throw Self.failure(error) }
        if let unknown {
            throw RaftError(
                .storage,
                "the log has an entry of kind \(unknown.kind) at index \(unknown.index), which this version doesn't know; run the version that wrote it"
            )
        }
        return entries
    }

    /// Throws if one of the log's files isn't there any more.
    package func checkFiles() throws(RaftError) {
        do { try log.checkFiles() } catch { throw Self.failure(error) }
    }

    /// A segment file, as far as it is durable.
    package struct Segment: Sendable {
        fileprivate let durable: DurableSegment

        package var number: UInt64 { durable.number }
        package var byteCount: Int { durable.byteCount }

        /// Reads it from the disk, on any thread. The damage counts only if the log still has the segment afterward.
        package func damage() throws(RaftError) -> RaftError? {
            do { try durable.verify() } catch {
                guard error.code == .damaged else { throw DurableRaftLog.failure(error) }
                return DurableRaftLog.failure(error)
            }
            return nil
        }
    }

    package var segments: [Segment] { log.durableSegments.map { Segment(durable: $0) } }

    /// Takes one step toward removing a damaged segment, and returns whether it is gone. Throws while a live entry is unreadable.
    package func evacuate(through number: UInt64) throws(RaftError) -> Bool {
        do { return try log.evacuate(through: number) } catch { throw Self.failure(error) }
    }

    /// Bytes that the log takes on the disk.
    package var byteCount: Int { Int(log.byteCount) }

    /// Whether an error says that durable bytes have changed.
    package static func isDamage(_ error: RaftError) -> Bool {
        (error.cause as? LogError)?.code == .damaged
    }

    private static func failure(_ error: LogError) -> RaftError {
        // Opening or removing a segment can notice the loss of the directory before `checkFiles` does.
        if let cause = error.cause, cause.code == .notFound,
            cause.operation == .rename || cause.operation == .syncDirectory
        {
            return Self.failure(
                LogError(.damaged, "the log's files are missing (\(cause.message))"))
        }
        var failure = RaftError(
            error.code == .noSpace ? .noSpace : .storage, error.message, cause: error)
        if error.code == .damaged { failure.damage = .log }
        return failure
    }
}
