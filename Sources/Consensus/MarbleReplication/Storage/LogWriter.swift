package import CoreMetrics
package import MarbleEnvironment
internal import MarbleRaft
internal import NIOConcurrencyHelpers
internal import NIOCore

/// The node's log thread: writes and syncs once for all that has gathered from all groups.
package final class LogWriter: Sendable {
    private let worker: SerialWorker<LogJob>
    private let store: any RaftLogStore
    private let pace: NIOLockedValueBox<SyncPace>
    private let clock: any MonotonicClock

    /// Writes of more bytes or entries are left to the thread: while it writes and syncs, the loop
    /// takes in what comes after them.
    private static let promptByteCountMax: Int = 64 << 10
    private static let promptEntryCountMax: Int = 64

    /// - Parameter syncTimer: is told how long each sync took.
    package init(
        store: any RaftLogStore, reserve: DiskReserve? = nil, watch: DiskWatch? = nil,
        clock: any MonotonicClock = SystemMonotonicClock(),
        syncTimer: CoreMetrics.Timer = CoreMetrics.Timer(
            label: "log_sync_duration", dimensions: [], factory: NOOPMetricsHandler.instance)
    ) {
        let pace = NIOLockedValueBox(SyncPace())
        let runner = LogJobRunner(
            store: store,
            meter: SyncMeter(clock: clock, pace: pace, duration: syncTimer), reserve: reserve,
            watch: watch)
        worker = SerialWorker(name: "marble-log") { runner.run($0) }
        self.store = store
        self.pace = pace
        self.clock = clock
    }

    /// False once the writer is stopping: the job won't be done.
    @discardableResult
    package func submit(_ job: LogJob) -> Bool { worker.submit(job) }

    /// Whether a write is small, the log thread idle, and the disk fast: then waiting for the disk
    /// takes less time than the way to the log thread and back.
    package func isPrompt(_ write: RaftLogWrite) -> Bool {
        guard write.sequence != 0, write.compactThrough == nil, write.truncateFrom == nil,
            write.entries.count <= Self.promptEntryCountMax,
            write.entries.reduce(0, { $0 + $1.payload.readableBytes }) <= Self.promptByteCountMax,
            worker.isIdle
        else { return false }
        let now = clock.nowNanoseconds()
        return pace.withLockedValue { $0.isFast(nowNanoseconds: now) }
    }

    /// Whether the log thread has nothing to do.
    package var isIdle: Bool { worker.isIdle }

    /// Carries out prompt writes on the caller's thread, with one sync, and acknowledges them there;
    /// hands them to the log thread when that has something to do by now, or the sync wouldn't be short.
    package func runPromptly(_ jobs: [LogJob]) {
        if worker.runHere(jobs, if: { store.isSyncShort }) { return }
        for job in jobs { worker.submit(job) }
    }

    /// Carries out what was submitted, closes the store, and ends the thread. Blocks.
    package func stopAndJoin() {
        worker.submit(.close)
        worker.stop()
        worker.join()
    }
}

/// Takes the time that syncs need.
struct SyncMeter: Sendable {
    let clock: any MonotonicClock
    let pace: NIOLockedValueBox<SyncPace>
    let duration: CoreMetrics.Timer

    var now: UInt64 { clock.nowNanoseconds() }

    func synced(since began: UInt64) {
        let ended = now
        pace.withLockedValue { $0.synced(from: began, to: ended) }
        duration.recordNanoseconds(Int64(clamping: ended &- began))
    }
}
