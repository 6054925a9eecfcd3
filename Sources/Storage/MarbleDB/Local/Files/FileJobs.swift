import MarbleReplication
import MarbleStore
import Synchronization

/// The jobs that write tables' files. Merges and the deferred rows of journals may take long, and each have a thread of
/// their own, so that they don't hold up the writing of sealed memory.
final class FileJobs: Sendable {
    private let sealer: JobQueue
    private let merger: JobQueue
    private let journaler: JobQueue
    private let pace: Mutex<WritePace>
    private let pausedTime = Mutex(Duration.zero)
    let failure: FilesFailure

    /// More bytes than this in merges that wait, and writers are slowed, too: reads get slower with each run.
    private static let mergeByteCountMax = 16 << 30

    /// - Parameters:
    ///   - memoryByteCountMax: see `MemoryBudget.unflushedByteCountMax`.
    ///   - hasThreads: whether jobs run on threads of their own, not only in `runAll`.
    init(memoryByteCountMax: Int, hasThreads: Bool) {
        let failure = FilesFailure()
        self.failure = failure
        let merger: JobQueue = JobQueue(threadName: hasThreads ? "marble-merge" : nil) {
            failure.set($0, of: .merging)
        }
        self.merger = merger
        sealer = JobQueue(threadName: hasThreads ? "marble-seal" : nil) {
            failure.set($0, of: .sealing)
            for merge in merger.openJobs { merge.releaseFlushedRows() }
        }
        journaler = JobQueue(threadName: hasThreads ? "marble-journal" : nil) {
            failure.set($0, of: .journaling)
        }
        pace = Mutex(WritePace(limitByteCount: memoryByteCountMax))
    }

    /// Changes how many bytes all memtables may have, sealed or not.
    func setMemoryLimit(byteCount: Int) {
        pace.withLock { $0.limitByteCount = byteCount }
    }

    func setReplayLimit(byteCount: Int) {
        pace.withLock { $0.replayByteCountMax = byteCount }
    }

    /// Notes the size of the memtables that aren't sealed.
    func noteUnsealed(byteCount: Int) {
        pace.withLock { $0.unsealedByteCount = byteCount }
    }

    func run(_ jobs: [RunJob], of table: String, id: UInt64) {
        for job in jobs {
            let queue: JobQueue = job.isDeferred ? journaler : job.isMerge ? merger : sealer
            queue.run(job, of: table, id: id)
        }
    }

    /// Gives up the jobs of the tables whose IDs are selected.
    func cancel(ofTables isSelected: (UInt64) -> Bool) {
        sealer.cancel { _, id in isSelected(id) }
        merger.cancel { _, id in isSelected(id) }
        journaler.cancel { _, id in isSelected(id) }
    }

    /// Gives up the selected jobs among those that damage has stopped, and the merges that wait for them.
    func cancelDamaged(where isSelected: (RunJob, _ tableID: UInt64) -> Bool) {
        journaler.cancel { job, id in job.damage != nil && isSelected(job, id) }
        var cancelled: [RunJob] = []
        merger.cancel { job, id in
            guard
                cancelled.contains(where: job.waits(for:))
                    || job.damage != nil && isSelected(job, id)
            else { return false }
            cancelled.append(job)
            return true
        }
    }

    /// Runs all jobs here, in the place of the threads. True if there were any.
    func runAll(merges: Bool) -> Bool {
        let hasSealed = [sealer.runAll(), journaler.runAll()].contains(true)
        // A merge waits for files that aren't written yet.
        guard merges, sealer.byteCount == 0 else { return hasSealed }
        return merger.runAll() || hasSealed
    }

    /// Runs the jobs that a snapshot or a split would wait for: all but the merges that no other merge needs. Throws if one
    /// fails, because without threads the wait would never end.
    func runAwaited(merges allMerges: Bool = false) throws(StoreError) {
        var isChained: Bool { allMerges ? !merger.openJobs.isEmpty : hasChainedMerges }
        _ = runAll(merges: isChained)
        guard isChained || isJournaling || !sealer.openJobs.isEmpty else { return }
        throw failure.current ?? StoreError(.inputOutput, "a table's files can't be written")
    }

    private var hasChainedMerges: Bool {
        let merges: [RunJob] = merger.openJobs
        return merges.contains { merges.contains(where: $0.waits(for:)) }
    }

    /// Whether a snapshot may have to wait for more than the flushes, whose backlog is limited.
    var delaysSnapshots: Bool { failure.current != nil || isJournaling || hasChainedMerges }

    /// Gives up all jobs, those that are yet to come as well, and ends the threads.
    func close() {
        sealer.close()
        merger.close()
        journaler.close()
    }

    /// How many bytes of rows wait in memory for their files.
    var sealedByteCount: Int { sealer.byteCount }

    /// How many bytes wait to be merged.
    var mergedByteCount: Int { merger.byteCount }

    /// Whether deferred rows of journals are yet to be written.
    var isJournaling: Bool { !journaler.openJobs.isEmpty }

    /// The table IDs of the segments that have such rows, even if the rows have expired.
    var journalingTableIDs: Set<UInt64> { journaler.openTableIDs }

    /// The damage that has stopped such jobs.
    var journalingDamage: [StoreError] { journaler.openJobs.compactMap(\.damage) }

    /// How long writers have waited since the process started.
    var writePauses: Duration { pausedTime.withLock { $0 } }

    /// How much waits for files: above 1, writers are throttled.
    var backlog: Double {
        withPressingByteCount { pace, waiting in
            Double(waiting) / Double(max(pace.startByteCount, 1))
        }
    }

    /// How long a write of so many bytes is to wait. The result is added to `writePauses`.
    func pause(beforeApplying byteCount: Int) -> Duration {
        let (written, time) = sealer.takeWritten()
        let pause: Duration = withPressingByteCount { pace, waiting in
            pace.wrote(written, in: time)
            return pace.pause(beforeApplying: byteCount, waitingByteCount: waiting)
        }
        if pause > .zero { pausedTime.withLock { $0 += pause } }
        return pause
    }

    /// Calls `body` with what waits for files, and what is merged too late, as if that took memory as well.
    private func withPressingByteCount<Value: Sendable>(_ body: (inout WritePace, Int) -> Value)
        -> Value
    {
        // A merge that runs doesn't end sooner if writers wait.
        let merged = min(Double(merger.waitingByteCount) / Double(Self.mergeByteCountMax), 1)
        let sealed: Int = sealedByteCount
        return pace.withLock { pace in
            let waiting: Int = pace.waitingByteCount(sealedByteCount: sealed)
            return body(&pace, max(waiting, Int(merged * Double(pace.endByteCount))))
        }
    }

    /// What is being done, what waits, and what was done last.
    var descriptions: [CompactionDescription] {
        sealer.descriptions + merger.descriptions + journaler.descriptions
    }
}

/// A job of writing files, for those who look at the storage.
package struct CompactionDescription: Sendable {
    package enum State: String, Sendable {
        case waiting, running, done
    }

    package var table: String
    /// The run whose files are written.
    package var runID: UInt64
    /// The runs that they are merged of; empty for rows from memory.
    package var mergedRunIDs: [UInt64]
    package var byteCount: Int
    package var state: State
    /// How long it has taken; nil while it waits.
    package var duration: Duration?
}

/// Runs jobs one after the other, on a thread of its own that the first one starts. A job that fails, as on a full disk,
/// is tried again after a while.
private final class JobQueue: Sendable {
    private struct Item {
        var job: RunJob
        var table: String
        var tableID: UInt64
        var began: ContinuousClock.Instant?

        func description(isDone: Bool) -> CompactionDescription {
            let (runID, mergedRunIDs, byteCount) = job.description
            return CompactionDescription(
                table: table, runID: runID, mergedRunIDs: mergedRunIDs, byteCount: byteCount,
                state: isDone ? .done : began == nil ? .waiting : .running,
                duration: began.map { .now - $0 })
        }
    }

    private struct Jobs {
        var open: [Item] = []
        var done: [CompactionDescription] = []
        var writtenByteCount = 0
        var writtenTime = Duration.zero
        var isClosed = false

        /// The position of the job to run. The flushes of one store keep their order, and a merge follows its inputs.
        ///
        /// A table's shards are sealed together, but a move waits for only one of them, which therefore goes first.
        func next(skipping damaged: [RunJob]) -> Int? {
            func isRunnable(_ item: Item) -> Bool {
                !damaged.contains { item.job === $0 || item.job.waits(for: $0) }
            }
            // A split chains a merge to each pending one. Snapshots and moves wait only for the first of each pair.
            if let chained = open.first(where: { $0.job.isChained && isRunnable($0) }),
                let input = open.firstIndex(where: { chained.job.waits(for: $0.job) })
            {
                return input
            }
            // A snapshot waits for one job after the other, and needs the later ones too.
            let urgent = open.last { $0.job.isUrgent && isRunnable($0) }?.job
            return open.firstIndex { isRunnable($0) && urgent?.sharesStore(with: $0.job) != false }
        }
    }

    private static let doneCountMax = 50

    private let threadName: String?
    /// Is told after each job whether files can be written.
    private let noteState: @Sendable (StoreError?) -> Void
    private let worker = Mutex<SerialWorker<Void>?>(nil)
    private let jobs = Mutex(Jobs())

    init(threadName: String?, noteState: @escaping @Sendable (StoreError?) -> Void) {
        self.threadName = threadName
        self.noteState = noteState
    }

    deinit { close() }

    func close() {
        let open = jobs.withLock { jobs in
            defer { (jobs.open, jobs.isClosed) = ([], true) }
            return jobs.open
        }
        for item in open { item.job.cancel() }
        worker.withLock { $0 }?.stop()
    }

    func cancel(where isSelected: (RunJob, _ tableID: UInt64) -> Bool) {
        let cancelled: [Item] = jobs.withLock { $0.open }.filter { isSelected($0.job, $0.tableID) }
        let identities = Set(cancelled.map { ObjectIdentifier($0.job) })
        let isEmpty: Bool = jobs.withLock { jobs in
            jobs.open.removeAll { identities.contains(ObjectIdentifier($0.job)) }
            return jobs.open.isEmpty
        }
        for item in cancelled { item.job.cancel() }
        if isEmpty { noteState(nil) }
    }

    func run(_ job: RunJob, of table: String, id: UInt64) {
        let isClosed = jobs.withLock { jobs in
            if !jobs.isClosed { jobs.open.append(Item(job: job, table: table, tableID: id)) }
            return jobs.isClosed
        }
        if isClosed { return job.cancel() }
        guard let threadName else { return }
        worker.withLock { worker in
            if worker == nil {
                worker = SerialWorker(
                    name: threadName, priority: .background, retryInterval: .seconds(1)
                ) {
                    [weak self] _ in
                    guard let self else { return false }
                    _ = runAll()
                    return jobs.withLock { !$0.open.isEmpty }
                }
            }
            worker?.submit(())
        }
    }

    /// Runs jobs until one fails; those that need damaged files don't hold up the others. True if there were any.
    func runAll() -> Bool {
        var hasRun = false
        var damaged: [RunJob] = []
        while true {
            let job = jobs.withLock { jobs -> RunJob? in
                guard let next = jobs.next(skipping: damaged) else { return nil }
                jobs.open[next].began = .now
                return jobs.open[next].job
            }
            guard let job else { return hasRun }
            hasRun = true
            noteFailure(nil, except: damaged)
            do throws(StoreError) { try job.run() } catch {
                guard error.code == .damaged else {
                    noteFailure(error, except: damaged)
                    // The failure of a job that was cancelled meanwhile would never be cleared.
                    if jobs.withLock({ $0.open.contains { $0.job === job } }) { noteState(error) }
                    return true
                }
                job.noteFailure(error)
                damaged.append(job)
                continue
            }
            noteState(nil)
            jobs.withLock { jobs in
                // The job may have been cancelled.
                guard let place = jobs.open.firstIndex(where: { $0.job === job }) else { return }
                let item = jobs.open.remove(at: place)
                let description = item.description(isDone: true)
                jobs.done.append(description)
                if jobs.done.count > Self.doneCountMax { jobs.done.removeFirst() }
                jobs.writtenByteCount += description.byteCount
                jobs.writtenTime += description.duration ?? .zero
            }
        }
    }

    /// Tells the jobs what keeps them from being done: one that fails holds up those behind it.
    private func noteFailure(_ error: StoreError?, except damaged: [RunJob]) {
        for item in jobs.withLock({ $0.open }) where !damaged.contains(where: { $0 === item.job }) {
            item.job.noteFailure(error)
        }
    }

    var openTableIDs: Set<UInt64> { jobs.withLock { Set($0.open.map(\.tableID)) } }

    var openJobs: [RunJob] { jobs.withLock { $0.open.map(\.job) } }

    var byteCount: Int { jobs.withLock { $0.open.reduce(0) { $0 + $1.job.byteCount } } }

    /// The same without the job that runs.
    var waitingByteCount: Int {
        jobs.withLock {
            $0.open.filter { $0.began == nil }.reduce(0) { $0 + $1.job.byteCount }
        }
    }

    /// How many bytes were written since the last call, and how long that took.
    func takeWritten() -> (byteCount: Int, time: Duration) {
        jobs.withLock { jobs in
            defer { (jobs.writtenByteCount, jobs.writtenTime) = (0, .zero) }
            return (jobs.writtenByteCount, jobs.writtenTime)
        }
    }

    var descriptions: [CompactionDescription] {
        jobs.withLock { jobs in jobs.done + jobs.open.map { $0.description(isDone: false) } }
    }
}
