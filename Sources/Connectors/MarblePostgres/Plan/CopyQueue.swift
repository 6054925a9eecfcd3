internal import MarbleConnector

/// Decides when the tables that aren't followed are copied.
///
/// A copy awaits the transactions that were writing its table when it was queued, and those whose changes the stream has ignored
/// since. Their changes could otherwise be missing from both the snapshot and the stream.
struct CopyQueue {
    private struct Wait {
        var membership: String
        var since: ContinuousClock.Instant
        var writers: Set<UInt32>
        var blocker: TableLock?
    }

    private struct Stop {
        var table: PublishedTable
        var target: TargetTable?
        var message: String
        var delay: Duration
        /// Nil once the table is due.
        var retry: ContinuousClock.Instant?
    }

    private var waits: [UInt32: Wait] = [:]
    private var stops: [UInt32: Stop] = [:]
    private var ignored: Set<UInt32> = []

    /// How long the other tables wait for a copy to begin, so that a short migration stops no table.
    static let patience: Duration = .seconds(3)

    mutating func note(ignored transactions: Set<UInt32>) {
        if !waits.isEmpty { ignored.formUnion(transactions) }
    }

    /// The stream has skipped a part of the log, so the ignored transactions are unknown.
    mutating func forgetWriters() { waits = [:] }

    mutating func update(
        pending: [PublishedTable], locks: [TableLock], at now: ContinuousClock.Instant
    ) {
        stops = stops.filter { oid, _ in pending.contains { $0.oid == oid } }
        ignored.formIntersection(locks.compactMap(\.transaction))
        let earlier = exchange(&waits, with: [:])
        for table in pending {
            if let stop = stops[table.oid], let retry = stop.retry, now < retry, stop.table == table
            {
                continue
            }
            let (own, membership) = (
                locks.filter { table.tree.contains($0.relation) },
                table.membership + table.placement
            )
            var wait = Wait(
                membership: membership, since: now,
                writers: Set(own.filter(\.isWrite).compactMap(\.transaction)))
            if let known = earlier[table.oid], known.membership == membership { wait = known }
            let awaited = wait.writers.union(ignored)
            wait.blocker = own.first {
                $0.blocksReads || $0.transaction.map(awaited.contains) == true
            }
            waits[table.oid] = wait
        }
    }

    func isReady(_ oid: UInt32) -> Bool { waits[oid].map { $0.blocker == nil } ?? false }
    func isStopped(_ oid: UInt32) -> Bool { stops[oid] != nil }

    func isWorthWaiting(at now: ContinuousClock.Instant) -> Bool {
        waits.contains { $1.blocker != nil && !isStopped($0) && now - $1.since < Self.patience }
    }

    /// An attempt delays the other tables, so a costly one is repeated rarely. A change of either definition ends the delay.
    mutating func stop(
        _ table: PublishedTable, in target: TargetTable?, because message: String, cost: Duration,
        at now: ContinuousClock.Instant
    ) {
        let delay = min(max((stops[table.oid]?.delay ?? .zero) * 2, cost * 20), cost * 100)
        stops[table.oid] = Stop(
            table: table, target: target, message: message, delay: delay,
            retry: now + max(delay, .seconds(2)))
        waits[table.oid] = nil
    }

    mutating func note(_ target: TargetTable?, of oid: UInt32) {
        if stops[oid]?.target != target { stops[oid]?.retry = nil }
    }

    /// Why each of a plan's targets isn't followed.
    func problems(in plan: TablePlan, at now: ContinuousClock.Instant) -> [ConnectorStatus.Problem]
    {
        let published: [ConnectorStatus.Problem] = plan.wanted.compactMap { entry in
            if let message = entry.obstacle ?? stops[entry.table.oid]?.message {
                return .init(.stoppedTable, table: entry.label, message)
            }
            guard let wait = waits[entry.table.oid], let lock = wait.blocker,
                now - wait.since >= Self.patience
            else { return nil }
            return .init(
                .waiting, table: entry.name.stored,
                "the copy of \(entry.table.sql) waits for \(lock.blocksReads ? "a lock" : "an open transaction") of \(TableLock.holder(lock.process)); the table keeps its earlier rows until that transaction ends"
            )
        }
        return published + plan.swaps.map(\.problem)
            + plan.departed.map {
                let cause =
                    $0.oid == 0
                    ? "was renamed upstream, and has another target now"
                    : "has left the publication or was dropped upstream"
                let remedy =
                    $0.oid == 0
                    ? "rename it in MarbleDB" : "publish it again, rename it in MarbleDB"
                return .init(
                    .stoppedTable, table: $0.name.stored,
                    "table \($0.name.sql) \(cause), so it keeps its rows and is no longer followed; \(remedy), or run this there: DROP TABLE \($0.name.sql);"
                )
            }
    }
}
