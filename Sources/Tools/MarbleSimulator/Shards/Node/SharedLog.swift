internal import MarbleRaft
internal import MarbleReplication

/// The log thread of a node with several groups. One event writes and syncs all queued jobs, and a later one reports them.
final class SharedLog {
    let store: any RaftLogStore
    private let runner: LogJobRunner
    private var jobs: [LogJob] = []
    private var isBusy = false
    private var isRetryScheduled: Bool = false
    private(set) var isSpaceLow: Bool = false

    init(_ store: any RaftLogStore) {
        self.store = store
        runner = LogJobRunner(store: store)
    }

    func submit(_ job: LogJob, in process: ShardProcess) {
        jobs.append(job)
        if !isBusy { scheduleRun(in: process) }
    }

    private func scheduleRetry(in process: ShardProcess) {
        guard !exchange(&isRetryScheduled, with: true) else { return }
        process.world.after(DiskState.pollInterval, in: process) { [self] in
            isRetryScheduled = false
            if !isBusy { scheduleRun(in: process) }
        }
    }

    private func scheduleRun(in process: ShardProcess) {
        let world = process.world
        isBusy = true
        // A job that arrives during a slow sync needs the next one.
        let countMax: Int =
            if case .delayed = process.machine.diskState { jobs.count } else { .max }
        process.onDisk(within: world.profile.base.diskDelayMax) { [self] in
            let batch: [LogJob] = Array(jobs.prefix(countMax))
            jobs.removeFirst(batch.count)
            isSpaceLow = runner.run(batch)
            if isSpaceLow { scheduleRetry(in: process) }
            world.within(.microseconds(100), in: process) { [self] in
                for replica in process.replicas { replica.takeLogReports() }
                isBusy = false
                if !jobs.isEmpty { scheduleRun(in: process) }
            }
        }
    }
}
