/// The threads that do the blocking work of Raft groups. The root has its own, and all shards share another pair.
final class GroupWorkers: Sendable {
    let apply: SerialWorker<RaftGroup.ApplyJob>
    let snapshot: SerialWorker<@Sendable () -> Void>

    init(applyName: String = "marble-apply", snapshotName: String = "marble-snapshot") {
        apply = SerialWorker(name: applyName) { jobs in
            for job in jobs { RaftGroup.run(job) }
            return false
        }
        snapshot = SerialWorker(name: snapshotName) { jobs in
            for job in jobs { job() }
            return false
        }
    }

    /// Ends the threads once they have done what was handed to them.
    func stop() {
        apply.stop()
        snapshot.stop()
    }

    /// Blocks until the threads have ended.
    func join() {
        apply.join()
        snapshot.join()
    }
}
