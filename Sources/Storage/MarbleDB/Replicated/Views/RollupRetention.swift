import MarbleArrow

/// How a rollup and the retention of one of its base tables affect each other (`docs/internals/views.md`).
struct RollupRetention: Sendable {
    let view: MaterializedView
    let rule: RetentionRule
    let retention: TableOptions.Retention
    /// Whether the rollup's time may come from another column than the rule's.
    var isAmbiguous: Bool = false
    /// Nil unless the view is in the catalog, and its buckets follow a local clock.
    var localBuckets: BucketOverrun?

    /// The longest that expiry waits for a rollup that yields, and the allowance for the inaccuracy of origins.
    ///
    /// With the time between two expiries, it stays within the 10 seconds that retention guarantees.
    static let grace: Duration = .seconds(5)

    /// Whether the rollup's creator could only read the table.
    var yields: Bool { view.freeze?.yields(to: rule.table) == true }

    /// Whether the retention is on the column that the rollup's time comes from.
    var isOnTimeColumn: Bool { rule.column == retention.column }

    /// By how much the period exceeds the rule's; negative if it is shorter.
    var slack: Duration { Self.slack(of: retention.period, secondsMin: rule.secondsMin) }

    /// The same for the longest bucket that freezes around a time, or at any time.
    func slackMin(at time: CommitTime? = nil) -> Duration {
        slack - overrun(at: time)
    }

    /// The same for the bucket whose rows expire at a time.
    func slack(ofBucketExpiringAt time: CommitTime) -> Duration {
        let remainder = buckets?.remainder(at: time, slack: slack) ?? .zero
        return remainder > .zero ? slackMin(at: time.rewound(by: slack)) : slack
    }

    /// Nil if clock changes don't matter. A direct, additive rollup reads only the journal, so it can yield without a loss.
    private var buckets: BucketOverrun? {
        yields && isDirect && view.freeze?.isAdditive == true ? nil : localBuckets
    }

    private func overrun(at time: CommitTime?) -> Duration { buckets?.duration(at: time) ?? .zero }

    static func slack(of period: Duration, secondsMin: Double) -> Duration {
        // A period has whole milliseconds, but the quotient of two durations is inexact.
        let seconds: Double = (period / .milliseconds(1)).rounded() / 1000
        return .seconds(max(seconds - secondsMin, -1e12))
    }

    /// Whether the retention is refused. Behind a view, that requires the certainty that open buckets would lose rows.
    var isForbidden: Bool {
        guard !isDirect else { return !isOnTimeColumn || slack < .zero }
        // Expiry waits instead, because the rows may be old enough by the other column.
        guard yields || !isAmbiguous else { return false }
        // A rule may count 25 hours for a day, which few days have. Expiry then waits for the difference.
        let tolerance: Double = yields || rule.secondsMin < 25 * 3600 ? 0 : rule.secondsMin / 25
        return isOnTimeColumn && slack < .seconds(-min(tolerance, 1e11))
    }

    /// Whether the retention is forbidden, or is so short that only the table's values can protect the open buckets.
    var isConflicting: Bool { isForbidden || (!isOnTimeColumn || isAmbiguous) && slack < .zero }

    private var isDirect: Bool { view.sources.contains { $0.table == rule.table } }

    /// How far expiry stays behind the rollup; negative if the period is so long that the rollup may lag.
    ///
    /// It makes up for a short period on the time column, which an earlier release may have accepted.
    private func margin(overrun: Duration) -> Duration {
        guard !isDirect else { return max(overrun - max(slack, .zero), .zero) }
        return Self.grace - (isOnTimeColumn ? slack - overrun : max(slack - overrun, .zero))
    }

    /// Throws if the retention is forbidden.
    ///
    /// - Parameter namesTable: false if the recipient of the error may not read the table.
    func check(namesTable: Bool = true) throws(DatabaseError) {
        guard isForbidden else { return }
        let subject: String = namesTable ? "table \"\(rule.table)\"" : "a table behind its source"
        let column: String = isDirect ? "on column \"\(rule.column ?? "")\", and " : ""
        let isShifted: Bool = rule.secondsMin > view.freeze?.retentionSecondsMin ?? .infinity
        let shift: String = isShifted ? ", plus the time that a view adds to the column" : ""
        let shown: String =
            Int64(exactly: rule.secondsMin)?.description ?? rule.secondsMin.description
        throw DatabaseError(
            .failedPrecondition,
            "rows of \(subject) would expire before materialized view \"\(view.name)\" freezes their bucket; the retention must be \(column)at least \(view.freeze?.isFinal == true ? "one window plus any delay of its closing" : "freeze_after plus one bucket")\(shift) (\(shown) seconds)"
        )
    }

    /// Throws while expiry, which doesn't wait for a rollup that yields, empties a bucket that a clock change keeps open.
    func checkClockChange(at now: CommitTime) throws(DatabaseError) {
        // The check begins early and ends late, because expiry and refreshes read the clock at different moments.
        let times = [-2, 0, 2].map { now.rewound(by: Self.grace * $0) }
        guard isOnTimeColumn, let buckets,
            times.contains(where: { buckets.remainder(at: $0, slack: slack) > slack })
        else { return }
        throw DatabaseError(
            .failedPrecondition,
            "rows are expiring from an open bucket of materialized view \"\(view.name)\", which a clock change has lengthened; the view ignores further changes of that bucket, and resumes when it freezes. To prevent this, lengthen the retention or shorten freeze_after by \(buckets.duration(at: now).components.seconds) seconds"
        )
    }

    /// The time as of which the table's rows may expire.
    ///
    /// - Parameter watermark: the rollup lacks no earlier write; nil if it lacks none.
    func expiryTime(at now: CommitTime, watermark: CommitTime?) -> CommitTime {
        let margin = margin(overrun: overrun(at: min(watermark ?? now, now)))
        let wanted: CommitTime = min(min(watermark ?? now, now).rewound(by: margin), now)
        return yields ? max(wanted, now.rewound(by: Self.grace)) : wanted
    }

    /// The buckets that were frozen at this time may have lost rows to an expiry that didn't wait for their rollup.
    ///
    /// Nil unless one of the rollups yields. Each of the others holds back its own table, but only as far as its own buckets require.
    ///
    /// - Parameter watermark: none of the rollups has had a later one; nil if that is unknown.
    static func expiredTime(
        among rollups: [RollupRetention], at now: CommitTime, watermark: CommitTime?
    ) -> CommitTime? {
        rollups.filter(\.yields).map { own in
            let time = rollups.filter { !$0.yields && $0.rule.table == own.rule.table }
                .map { $0.expiryTime(at: now, watermark: watermark) }
                .reduce(now.rewound(by: grace), min)
            return time.rewound(by: max(own.slack(ofBucketExpiringAt: time), .zero))
        }.max()
    }

    /// The rows of the rollup's source with an earlier time may have expired.
    func cutoff(at now: CommitTime) -> CommitTime {
        // The rule includes what the views add to the time, but may lack the 25th hour of each day.
        let own = view.freeze?.retentionSecondsMin ?? 0
        let shift = isDirect ? 0 : rule.secondsMin - (own < 25 * 3600 ? own : own * 24 / 25)
        return now.rewound(by: retention.period - .seconds(min(max(shift, 0), 1e11)))
    }

    /// How much longer than retention guarantees the rollup keeps the table's rows, if it lags by a duration.
    func overdueTime(lag: Duration) -> Duration {
        // The wait for a clock change is no symptom of a lag.
        yields ? .zero : max(lag + margin(overrun: .zero) - retention.delayMax, .zero)
    }
}

extension Catalog {
    /// What a view requires of its base tables; empty unless it is a rollup.
    private func retentionRules(of view: MaterializedView) -> [RetentionRule] {
        guard let freeze = view.freeze else { return [] }
        if let rules = freeze.retentionRules { return rules }
        // The definition has no rules if it reads a table, or if the cluster had an earlier release at its creation.
        let tables: [MaterializedView.Source] = views.baseTables(of: view)
        let timed: [MaterializedView.Source] = tables.filter {
            $0.columns.contains(freeze.timeColumn)
        }
        guard timed.isEmpty else { return timed.map { RetentionRule(source: $0.table, freeze) } }
        // The time has another name. If the views use only some columns of one table, it comes from those.
        let isNarrow: Bool =
            tables.count == 1 && views.withUpstream([view]).allSatisfy(\.isIncremental)
        return tables.flatMap { source -> [RetentionRule] in
            let columns: [String?] = isNarrow ? source.columns : [nil]
            return columns.map {
                RetentionRule(
                    table: source.table, column: $0, secondsMin: freeze.retentionSecondsMin)
            }
        }
    }

    /// A rule is ambiguous if the time depends on a second time of its table, as in `arg_max(taken, ends)`. Without a plan,
    /// columns are only matched by name, so a time of any table counts.
    fileprivate func rollup(
        _ view: MaterializedView, _ rule: RetentionRule, under retention: TableOptions.Retention
    ) -> RollupRetention {
        let rules = retentionRules(of: view)
        let isTraced =
            view.freeze?.retentionRules != nil
            && views.withUpstream([view]).allSatisfy(\.isIncremental)
        let hasAlternative = rules.contains { other in
            let field = byName[other.table]?.schema.fields.first { $0.name == other.column }
            return other != rule && (other.table == rule.table || !isTraced)
                && field?.type.isPointInTime == true
        }
        // Expiry waits only for the rules that the catalog has.
        return RollupRetention(
            view: view, rule: rule, retention: retention,
            isAmbiguous: hasAlternative && rules.contains(rule),
            localBuckets: views.overruns[view.id])
    }

    /// One for each of a view's rules whose table has retention.
    func retentions(of view: MaterializedView) -> [RollupRetention] {
        retentionRules(of: view).compactMap { rule in
            byName[rule.table]?.options.retention.map {
                rollup(view, rule, under: $0)
            }
        }
    }

    /// One for each rule that a rollup has for a table, as if the table had a retention.
    func rollups(of table: String, under retention: TableOptions.Retention)
        -> [RollupRetention]
    {
        views.withDownstream(views.readers(of: table)).flatMap { view -> [RollupRetention] in
            retentionRules(of: view).filter { $0.table == table }.map {
                rollup(view, $0, under: retention)
            }
        }
    }

    /// The time as of which a table's rows expire. A lagging rollup still needs the rows of its open buckets.
    func expiryTime(of table: String, at now: CommitTime) -> CommitTime {
        guard let retention = byName[table]?.options.retention else { return now }
        var times: [CommitTime] = rollups(of: table, under: retention).map {
            guard $0.view.followsWatermarks else {
                return $0.expiryTime(at: now, watermark: watermark(of: [$0.view]))
            }
            return $0.yields
                ? now : min(expiryTime(before: $0.view, $0.rule, period: retention.period), now)
        }
        if let view = views.owner(of: table), let freeze = view.freeze, view.followsWatermarks {
            // A final row never changes, so it can expire at any time.
            if freeze.isFinal != true {
                times.append(
                    min(
                        expiryTime(
                            before: view, RetentionRule(source: table, freeze),
                            period: retention.period), now))
            }
        } else if let view = views.owner(of: table) {
            times.append(
                BucketRetention(of: view, retention).expiryTime(
                    at: now, watermark: watermark(of: [view]), buckets: views.overruns[view.id]))
        }
        return times.min() ?? now
    }

    /// Throws if a new retention would remove rows from the open buckets of a rollup, at any depth.
    ///
    /// It is checked before the proposal, because the logs of earlier releases have such changes.
    func checkRollups(of changed: Table, since table: Table) throws(DatabaseError) {
        guard let retention = changed.options.retention, retention != table.options.retention
        else { return }
        for rollup in rollups(of: table.name, under: retention) where !rollup.yields {
            try rollup.check()
        }
    }
}

extension SharedCatalog {
    /// Throws if a rule of a new rollup forbids the retention of its table.
    ///
    /// - Parameter namesTable: false if the rollup's creator may not read the table.
    package func check(_ rule: RetentionRule, of view: MaterializedView, namesTable: Bool)
        throws(DatabaseError)
    {
        guard let retention = current.byName[rule.table]?.options.retention else { return }
        try current.rollup(view, rule, under: retention).check(
            namesTable: namesTable)
    }

    /// Throws if a table to which a rollup yields has got a retention that would remove rows from its open buckets.
    package func checkRetentions(of view: MaterializedView, at now: CommitTime)
        throws(DatabaseError)
    {
        for rollup in current.retentions(of: view) where rollup.yields {
            try rollup.check(namesTable: view.relations.contains(rollup.rule.table))
            if !isExpirySuspended, !view.followsWatermarks { try rollup.checkClockChange(at: now) }
        }
    }

    /// The buckets of a rollup that were frozen at this time may have lost rows to an expiry that didn't wait for it.
    ///
    /// Nil if expiry waits for the rollup, or is suspended.
    package func expiredTime(of view: MaterializedView, at now: CommitTime) -> CommitTime? {
        guard !isExpirySuspended, !view.followsWatermarks else { return nil }
        return RollupRetention.expiredTime(
            among: current.retentions(of: view), at: now, watermark: nil)
    }

    /// Expiry can have reached the buckets of a rollup that were frozen at this time, as ordinary changes of its source.
    ///
    /// Nil unless the source is a view of a table with retention.
    package func expiryHorizon(of view: MaterializedView, at now: CommitTime) -> CommitTime? {
        guard !views.sourceViews(of: view).isEmpty, !view.followsWatermarks else { return nil }
        return current.retentions(of: view).map {
            now.rewound(by: $0.slack - RollupRetention.grace)
        }.max()
    }

    /// Under the current retentions, the rows of a rollup's source with an earlier time may have expired.
    package func sourceCutoff(of view: MaterializedView, at now: CommitTime) -> CommitTime? {
        current.retentions(of: view).map { $0.cutoff(at: now) }.max()
    }

    /// What a rollup that lags by a duration does to the retention of its base tables.
    package func retentionEffects(of view: MaterializedView, lag: Duration, at now: CommitTime) -> (
        overdueTime: Duration, isConflicting: Bool
    ) {
        let catalog = current
        let rollups: [RollupRetention] = catalog.retentions(of: view)
        func overdueTime(_ rollup: RollupRetention) -> Duration {
            guard view.followsWatermarks else { return rollup.overdueTime(lag: lag) }
            guard !rollup.yields, catalog.watermarks[rollup.rule.table]?.highest != nil,
                ViewProgress(of: view, in: catalog.positions)?.position.windows?.hasClosed == true
            else { return .zero }
            let time = catalog.expiryTime(
                before: view, rollup.rule, period: rollup.retention.period)
            return max(now.duration(since: time) - rollup.retention.delayMax, .zero)
        }
        return (
            rollups.map(overdueTime).max() ?? .zero,
            rollups.contains { $0.isConflicting || $0.yields && $0.slackMin() < .zero }
        )
    }

    /// All views by name, with intervals that let each rollup which yields consume its rows before they expire.
    package var scheduledViews: [MaterializedView] {
        let catalog: Catalog = current
        var scheduled: [MaterializedView] = catalog.views.all
        var limits: [String: Duration] = [:]
        for rollup in scheduled.flatMap({ catalog.retentions(of: $0) })
        where rollup.yields && !rollup.isConflicting {
            let chain: [MaterializedView] = catalog.views.withUpstream([rollup.view])
            // The delays of the chain add up, and half of the time remains for the refreshes themselves.
            let share: Duration =
                (max(rollup.slackMin(), .zero) + RollupRetention.grace) / (2 * chain.count)
            let limit: Duration = max(share, .seconds(1))
            for view in chain { limits[view.id] = min(limits[view.id] ?? limit, limit) }
        }
        for position in scheduled.indices {
            guard let limit = limits[scheduled[position].id], limit < scheduled[position].interval
            else { continue }
            scheduled[position].intervalMilliseconds = UInt32(limit / .milliseconds(1))
        }
        return scheduled
    }
}
