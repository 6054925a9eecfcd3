internal import MarbleRaft
internal import MarbleReplication

extension ShardWorld {
    /// Runs events until a goal is reached. By default, that may take twice the longest grace period, and time to catch up.
    func wait(
        until goal: String, for timeMax: VirtualNanoseconds = .seconds(60),
        else invariant: InvariantViolation.Invariant = .progress,
        _ isReached: () -> Bool
    ) {
        let deadline = now + timeMax
        while violation == nil, !isReached() {
            guard now < deadline else { return timeOut(waitingUntil: goal, violating: invariant) }
            let pause = now + profile.heartbeatInterval
            while now < pause, violation == nil { runNextEvent() }
        }
        if violation == nil { note(goal) }
    }

    /// Ends the run, and adds the state of every replica and copy to the trace.
    func timeOut(waitingUntil goal: String, violating invariant: InvariantViolation.Invariant) {
        for replica in processes.flatMap(\.replicas) where !replica.driver.isDormant {
            note(replica.summary)
        }
        if profile.placement != nil { PlacementGoals(world: self).summary.forEach(note) }
        fail(invariant, "timed out waiting until \(goal)")
    }
}

extension GroupReplica {
    fileprivate var summary: String {
        let core = driver.core
        return """
            \(name): \(core.role) in term \(core.term), log \(core.firstIndex) to \(core.lastIndex), \
            committed \(core.commitIndex), applied \(driver.appliedIndex), snapshot \
            \(core.snapshotIndex), voters \(core.membership.voters), learners \
            \(core.membership.learners)\(core.mayVote ? "" : ", without a vote")\(driver.awaitedLink.map { ", awaits \($0)" } ?? "")
            """
    }
}
