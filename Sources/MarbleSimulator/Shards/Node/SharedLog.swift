internal import MarbleRaft
internal import MarbleReplication

/// The log thread of a node with several groups. One event writes and syncs all queued jobs, and a later one reports them.
final class SharedLog {
    let store: any RaftLogStore
    private let runner: LogJobRunner
    private var jobs: [LogJob] = []
    private var isBusy = false

    init(_ store: any RaftLogStore) {
        self.store = store
        runner = LogJobRunner(store: store)
    }

    func submit(_ job: LogJob, in process: ShardProcess) {
        jobs.append(job)
        if !isBusy { scheduleRun(in: process) }
    }

    private func scheduleRun(in process: ShardProcess) {
        let world = process.world
        isBusy = true
        world.within(world.profile.base.diskDelayMax, in: process) { [self] in
            _ = runner.run(jobs)
            jobs = []
            world.within(.microseconds(100), in: process) { [self] in
                for replica in process.replicas { replica.takeLogReports() }
                isBusy = false
                if !jobs.isEmpty { scheduleRun(in: process) }
            }
        }
    }
}
