internal import MarbleConnector
internal import MarbleEnvironment
internal import MarbleFlight

/// Alternates between following the stream and catching up with a changed catalog, while it has the slot's lock.
final class SourceSession {
    private let link: UpstreamLink
    private let ledger: SourceLedger
    private let recopies: Bool
    private let monitor: WaitMonitor = WaitMonitor()
    private var queue: CopyQueue = CopyQueue()
    private var needsCatchUp: Bool = false
    /// Whether the work is being repeated after an error, in order to attribute the error to a table.
    private var isRepeating: Bool = false
    /// How often the pending copy has given way to a migration.
    private var yieldCount: Int = 0

    /// Without a limit, a table that is truncated regularly could prevent a long copy forever.
    private static let yieldCountMax: Int = 5
    /// A shorter copy finishes instead of giving way.
    private static let yieldDelay: Duration = .milliseconds(250)
    /// How often the whole catalog is compared, and an idle source advances.
    private static let pollInterval: Duration = .seconds(2)

    private var progress: ConnectorProgress { ledger.progress }
    /// A new source reports a table's problem by exiting, before it has a slot that retains the log.
    private var isNew: Bool {
        ledger.checkpoint.lsn == nil && (!recopies || Confinement.current?.isCreating == true)
    }

    init(link: UpstreamLink, ledger: SourceLedger, recopies: Bool) {
        (self.link, self.ledger, self.recopies) = (link, ledger, recopies)
    }

    func run() async throws {
        let watcher = Task { [monitor, link, progress] in
            await monitor.run(link, progress: progress)
        }
        defer { watcher.cancel() }
        try await Resumption(link: link, ledger: ledger).run()
        while true {
            do {
                try await surveyTargets()
                let plan = try await survey()
                if try await completeSwap(in: plan) { continue }
                try await updateQueue(for: plan)
                if let lsn = ledger.checkpoint.lsn, !needsCatchUp, plan.isSettled,
                    !hasNewCopies(plan)
                {
                    try await follow(plan, from: lsn)
                } else {
                    try await catchUp(with: plan)
                }
            } catch {
                await ledger.cluster.rollBack()
                try Task.checkCancellation()
                try await recover(from: error)
            }
        }
    }

    // MARK: Planning

    /// Notes which targets have rows that expire, and warns of swapped columns.
    private func surveyTargets() async throws {
        let definitions = try await ledger.cluster.definitions()
        ledger.tablesWithExpiry = Set(
            definitions.filter { $0.usage?.hasExpiry == true }.map(\.name))
        ledger.tablesWithWatermarks = Set(
            definitions.filter { $0.options?["watermark_column"] != nil }.map(\.name)
        ).intersection(ledger.records.map(\.name.stored))
        for table in definitions {
            guard
                let swap = ColumnSwap(
                    table: table.name, columns: table.usage?.swappedColumns ?? []),
                ledger.records.contains(where: { $0.name.stored == table.name })
            else { continue }
            progress.notice(swap.warning)
        }
    }

    private func survey() async throws -> TablePlan {
        let (draft, end) = try await link.survey(ledger.records, schema: ledger.checkpoint.schema)
        let plan = try await PlanReview(
            control: link.control, cluster: ledger.cluster, checkpoint: ledger.checkpoint
        ).reviewed(draft, records: ledger.records)
        plan.entries.filter(\.isSkipped).compactMap(\.obstacle).forEach(progress.notice)
        let publication = ledger.checkpoint.publication
        for table in plan.wanted.map(\.table) {
            Prerequisites.notices(about: table, publication: publication).forEach(progress.notice)
        }
        if plan.entries.isEmpty {
            progress.notice("publication \(publication.identifier) has no tables yet")
        }
        progress.update {
            $0.backlog = ledger.checkpoint.lsn.map { max(end, $0).offset - $0.offset }
        }
        return plan
    }

    /// Returns whether a target has got its former name back. The next plan then passes it on to the table with that name.
    private func completeSwap(in plan: TablePlan) async throws -> Bool {
        for swap in plan.swaps where swap.isCertain {
            if try await TargetEditor(ledger).restoreName(after: swap) { return true }
        }
        return false
    }

    private func updateQueue(for plan: TablePlan) async throws {
        let pending = plan.entries.filter(\.needsCopy).map(\.table)
        var locks = pending.isEmpty ? [] : try await TableLock.all(on: link.control)
        // The first snapshot waits for all writers itself.
        if ledger.checkpoint.lsn == nil { locks.removeAll { $0.transaction != nil } }
        queue.update(pending: pending, locks: locks, at: .now)
        report(plan)
    }

    private func report(_ plan: TablePlan) {
        progress.update {
            let problems =
                ($0.problems ?? []).filter { $0.table == nil } + queue.problems(in: plan, at: .now)
                + ledger.caveatProblems
            $0.problems = problems.isEmpty ? nil : problems
        }
    }

    private func hasNewCopies(_ plan: TablePlan) -> Bool {
        queue.isWorthWaiting(at: .now)
            || plan.tables.contains { queue.isReady($0.oid) && !queue.isStopped($0.oid) }
    }

    // MARK: Following

    /// Returns once the tables must catch up with the catalog.
    private func follow(_ plan: TablePlan, from start: LSN) async throws {
        try await ledger.noteLeaving(of: plan.departed)
        let writer = BatchWriter(
            commit: ledger.begin(), updates: ExpiredUpdates(ledger), isolatesTables: false)
        var selection = ChangeStream.Selection(ignored: Set(plan.tables.map(\.oid)))
        let editor = try await TargetEditor(ledger)
        for entry in plan.followed {
            // An interrupted attempt may have followed a migration that was then reverted.
            guard let record = entry.record, let target = try await editor.target(entry.name),
                TargetChange(record, table: entry.table, target: target).next == nil
            else { return needsCatchUp = true }
            selection.tables[entry.table.oid] = TableChanges(entry.table, in: target)
        }
        var watch = try await CatalogWatch(plan.followed.map(\.table), on: link.control)
        var stream = try await link.stream(from: start, selection, sink: writer.write)
        if progress.status.state != .following,
            plan.followed.count == plan.wanted.count || progress.status.state == .retrying
        {
            progress.log(
                "following publication \(ledger.checkpoint.publication.identifier) from \(start)")
        }
        monitor.setHeld(false)
        progress.update { ($0.state, $0.lagSeconds) = (.following, 0) }
        progress.isEstablished = true
        var nextPoll = ContinuousClock.now + Self.pollInterval
        while true {
            let tally = try await stream.advance()
            note(tally)
            let (now, hasChanges) = (ContinuousClock.now, tally.changeCount > 0)
            if hasChanges, try await watch.hasChanged(after: tally.transactions) {
                let current = try await survey()
                guard current.isSettled, current.tables.map(\.oid) == plan.tables.map(\.oid) else {
                    throw OutdatedPlan()
                }
            }
            // Only a committed position is confirmed, so a slot that is ahead always means missing changes.
            if hasChanges || stream.needsReply || now >= nextPoll {
                if stream.position != ledger.checkpoint.lsn || now >= nextPoll {
                    try await ledger.finish(
                        writer.commit, at: stream.position,
                        age: tally.transactions.isEmpty ? .zero : stream.age)
                }
                try await stream.confirm(stream.position)
            }
            progress.update {
                $0.lagSeconds = hasChanges ? (stream.age + (.now - now)) / .seconds(1) : 0
            }
            guard now >= nextPoll else { continue }
            let began = ContinuousClock.now
            guard try await poll() else { return }
            nextPoll = .now + min(max((.now - began) * 50, Self.pollInterval), .seconds(10))
        }
    }

    private func note(_ tally: ChangeStream.Tally) {
        queue.note(ignored: tally.ignored)
        progress.update { $0.rows += tally.changeCount }
    }

    /// Returns whether the stream can continue. A stopped table interrupts the stream only once its target matches.
    private func poll() async throws -> Bool {
        try await surveyTargets()
        try await ledger.noteEnd(link.flushedEnd)
        let plan = try await survey()
        guard plan.isSettled else { return false }
        try await ledger.store(plan.records)
        try await ledger.noteLeaving(of: plan.departed)
        let stopped = plan.entries.filter { queue.isStopped($0.table.oid) }
        guard !stopped.isEmpty || !plan.departed.isEmpty else {
            try await updateQueue(for: plan)
            return !hasNewCopies(plan)
        }
        let editor = try await TargetEditor(ledger)
        try await ledger.store(
            ledger.records.filter {
                !plan.departed.map(\.name).contains($0.name) || editor.exists($0.name)
            })
        for entry in stopped {
            queue.note(try await editor.target(entry.name), of: entry.table.oid)
        }
        try await updateQueue(for: plan)
        needsCatchUp = try await !prepare(stopped, with: editor).isEmpty
        return !needsCatchUp && !hasNewCopies(plan)
    }

    // MARK: Catching up

    private func catchUp(with plan: TablePlan) async throws {
        needsCatchUp = true
        monitor.setHeld(true)
        if isNew, case let obstacles = plan.wanted.compactMap(\.obstacle), !obstacles.isEmpty {
            throw ConnectorError(obstacles.joined(separator: "\n"))
        }
        try await ledger.store(plan.records)
        if !plan.isSettled, !ledger.records.contains(where: \.isFollowed),
            try await ExpiringCopies.records(in: ledger).isEmpty
        {
            return try await skipBacklog()
        }
        guard !queue.isWorthWaiting(at: .now) else {
            return try await Task.sleep(for: .milliseconds(50))
        }
        let editor = try await TargetEditor(
            ledger, replacesRows: recopies && ledger.checkpoint.lsn == nil)
        let targets = try await prepare(plan.entries, with: editor)
        // A table that has turned out to need a copy must pass through the queue.
        let followed = Set(ledger.records.filter(\.isFollowed).map(\.name))
        guard plan.followed.allSatisfy({ followed.contains($0.name) }) else { return }
        report(plan)
        var leaving: [UInt32: TableChanges] = [:]
        for record in try await link.catalog.intact(plan.departed) {
            guard let shape = record.shape, let target = try await editor.target(record.name),
                shape.columns.map({ target.position(of: $0.name) })
                    == target.types.indices.map({ $0 })
            else { continue }
            leaving[record.oid] = TableChanges(
                target.reading(shape), layout: StreamLayout(shape, in: target))
        }
        let writer = BatchWriter(
            commit: ledger.begin(), updates: ExpiredUpdates(ledger),
            isolatesTables: isRepeating || targets.keys.contains(where: queue.isStopped))
        let start = ContinuousClock.now
        do {
            try await CatchUp(
                link: link, ledger: ledger, monitor: monitor, plan: plan, targets: targets,
                leaving: leaving, writer: writer,
                yieldsAfter: ledger.checkpoint.lsn != nil && yieldCount < Self.yieldCountMax
                    ? start + Self.yieldDelay : nil
            ).run(note: note)
        } catch let mismatch as ChangeStream.Mismatch {
            guard
                let entry = plan.entries.first(where: {
                    $0.table.oid == mismatch.oid && $0.needsCopy
                }), let cause = mismatch.cause
            else { throw mismatch }
            throw TableFailure(entry: entry, message: cause, cost: .now - start)
        }
        (needsCatchUp, isRepeating, yieldCount) = (false, false, 0)
    }

    /// Returns the matching targets of the tables that are followed or ready for a copy, and stops those that have none.
    private func prepare(_ entries: [TablePlan.Entry], with editor: TargetEditor) async throws
        -> [UInt32: TargetTable]
    {
        var (targets, failures): ([UInt32: TargetTable], [TableFailure]) = ([:], [])
        let ready = entries.filter { $0.continuity != .broken || queue.isReady($0.table.oid) }
        // A new source that can't have an existing table creates no others.
        let groups =
            isNew
            ? [ready.filter { editor.exists($0.name) }, ready.filter { !editor.exists($0.name) }]
            : [ready]
        for group in groups where failures.isEmpty {
            for entry in group {
                do { targets[entry.table.oid] = try await editor.prepare(entry) } catch let failure
                    as TableFailure
                { failures.append(failure) }
            }
        }
        try await stop(failures)
        return targets
    }

    /// While no table is followed, the log has nothing that the copies lack.
    private func skipBacklog() async throws {
        guard let lsn = ledger.checkpoint.lsn else { return }
        try await ledger.finish(ledger.begin(), at: max(lsn, link.flushedEnd()))
        queue.forgetWriters()
    }

    // MARK: Failures

    private func stop(_ failures: [TableFailure]) async throws {
        guard failures.isEmpty || !isNew else {
            isRepeating = true
            throw ConnectorError(failures.map(\.message).joined(separator: "\n"))
        }
        for failure in failures {
            let table = failure.entry.table
            try await ledger.unfollow { $0.oid == table.oid }
            let target = try await TargetEditor(ledger).target(failure.entry.name)
            queue.stop(table, in: target, because: failure.message, cost: failure.cost, at: .now)
        }
    }

    /// Escalates in steps: a table that the stream can't continue is copied, and one that can't be copied is stopped.
    private func recover(from error: any Error) async throws {
        let isConflict = (error as? FlightError)?.reason == .conflict
        guard isConflict || !ConnectorError(upstream: error).isTransient else { throw error }
        try await ledger.audit()
        switch error {
        case _ where isConflict || error is OutdatedPlan:
            if (error as? OutdatedPlan)?.hasYielded == true { yieldCount += 1 }
            try await Task.sleep(for: .milliseconds(20))
        case let failure as TableFailure: try await stop([failure])
        case let need as FullCopyNeeded:
            for record in ledger.records where record.oid == need.oid {
                progress.log(
                    "partitions of table \(record.name.sql) have changed, and it is copied whole because \(need.cause)"
                )
            }
            try await ledger.unfollow { $0.oid == need.oid }
        case let mismatch as ChangeStream.Mismatch:
            guard exchange(&needsCatchUp, with: true) else { return }
            for record in ledger.records where record.oid == mismatch.oid {
                let cause =
                    mismatch.cause.map { "was refused (\($0))" }
                    ?? "lacks values or has other columns"
                progress.log(
                    "a change of table \(record.name.sql) \(cause), so the table is copied again")
            }
            try await ledger.unfollow { $0.oid == mismatch.oid }
        case let error as PostgresError where error.isUndefinedObject:
            // Before version 18, PostgreSQL can't decode a change from a time when the publication didn't exist.
            progress.log("the log can't be decoded, so all tables are copied again: \(error)")
            try await ledger.unfollow { _ in true }
            try await skipBacklog()
        default:
            guard !exchange(&isRepeating, with: true) else { throw error }
            needsCatchUp = true
        }
    }
}
