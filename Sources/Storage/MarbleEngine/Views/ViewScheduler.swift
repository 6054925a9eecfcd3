internal import MarbleDB
internal import MarbleRaft

/// Decides which rounds of refreshes one node starts. A view is in at most one of them at a time.
struct ViewScheduler: Sendable {
    private struct Round {
        /// Whether its first view has already lacked a slot.
        let isDeferred: Bool
        var memberCount: Int
        /// From then on, other views no longer wait for its remaining members.
        var slowAt: Instant
    }

    private let node: RaftNodeID
    private let catalog: SharedCatalog
    private(set) var groups: ViewGroups
    /// With the intervals that apply.
    private var views: [MaterializedView] = []
    /// By the IDs of views.
    private var schedules: [String: ViewSchedule] = [:]
    private var roundIDs: [String: Int] = [:]
    private var rounds: [Int: Round] = [:]
    private var lastRoundID: Int = 0
    /// The views that a waiting round needs. No round that is planned later in the same look takes them.
    private var reserved: Set<String> = []
    /// The positions in `views` of those that are behind or read the clock: unpublished ones first, and then the longest waiting.
    private var behind: [Int] = []
    private var catalogVersion: Int?
    private var index: RaftIndex?
    private var lookedAt: Instant?
    /// The longest time between two looks at the log.
    private(set) var interval: Duration = Self.intervalMax

    private static let intervalMax: Duration = .milliseconds(250)
    /// Quick refreshes leave room for clients' statements.
    private static let roundCountMax: Int = 4

    init(node: RaftNodeID, catalog: SharedCatalog) {
        (self.node, self.catalog) = (node, catalog)
        groups = ViewGroups(catalog.views, isEnabled: false)
    }

    /// When this node last knew that a view had all changes of its sources.
    func lastCurrent(_ id: String) -> Instant? { schedules[id]?.lastCurrent(lookedAt: lookedAt) }

    /// Discards what the looks so far have shown about `lastCurrent`.
    mutating func forgetLastCurrent() {
        lookedAt = nil
        for view in views { schedules[view.id]?.forgetLastCurrent() }
    }

    /// The start of the last round that this node has completed for a view that reads the clock.
    func lastCheck(_ id: String) -> Instant? { schedules[id]?.clock?.checkedAt }

    /// See `ViewSchedule.clockLag`.
    func clockLag(of view: MaterializedView, at now: Instant) -> Duration? {
        schedules[view.id]?.clockLag(of: view, at: now)
    }

    func isRunning(round id: Int) -> Bool { rounds[id] != nil }

    /// Looks at the log, which costs nothing while no entry is applied.
    ///
    /// - Returns: the sources of the views that are current; nil if nothing has changed.
    mutating func observe(
        through applied: RaftIndex, isGrouped: Bool, at now: Instant, wallTime: CommitTime? = nil
    ) -> Set<
        String
    >? {
        let previous = exchange(&lookedAt, with: now)
        reserved = []
        if exchange(&catalogVersion, with: catalog.version) != catalogVersion
            || isGrouped != groups.isEnabled
        {
            let all = catalog.views
            // Each full refresh changes the catalog's version.
            if isGrouped != groups.isEnabled || all.all != groups.views.all {
                groups = ViewGroups(all, isEnabled: isGrouped)
            }
            (views, index) = (catalog.scheduledViews, nil)
            schedules = schedules.filter { all[id: $0.key] != nil }
            interval = views.reduce(Self.intervalMax) {
                min($0, max($1.interval / 4, .milliseconds(10)))
            }
        }
        guard exchange(&index, with: applied) != applied else { return nil }
        var (waiting, sources): ([(Int, Instant, Int)], Set<String>) = ([], [])
        for (position, view) in views.enumerated() {
            var schedule = schedules[view.id] ?? ViewSchedule()
            let progress = catalog.progress(of: view)
            // A report can be about upstream changes that were never committed, and only a refresh ends it.
            let isBehind =
                !view.isPublished || progress?.report != nil
                || progress.flatMap { catalog.backlogTime(of: view, at: $0.position) } != nil
                || progress.map { catalog.hasUnreportedCleanup(for: view, at: $0.position) } == true
            schedule.observe(
                progress, isBehind: isBehind, readsClock: view.readsClock && view.isPublished,
                at: now, previous: previous, wallTime: wallTime)
            if view.isPaused == true {
                schedule.notePause()
            } else if let since = schedule.waitingSince ?? schedule.clock?.confirmedAt {
                waiting.append((view.isPublished ? 1 : 0, since, position))
            }
            if !isBehind {
                sources.formUnion(view.sources.map(\.table))
            }
            schedules[view.id] = schedule
        }
        behind = waiting.sorted(by: <).map(\.2)
        return sources
    }

    /// Starts the background rounds that are due.
    ///
    /// - Parameter dataNodes: in ascending order.
    /// - Returns: the rounds, and the next end of an interval for which this node waits.
    mutating func startDue(among dataNodes: @autoclosure () -> [RaftNodeID], at now: Instant) -> (
        plans: [RoundPlan], next: Instant?
    ) {
        guard !behind.isEmpty, case let nodes = dataNodes(), let own = nodes.firstIndex(of: node)
        else { return ([], nil) }
        var (plans, next): ([RoundPlan], Instant?) = ([], nil)
        for position in behind where hasRoom(at: now) {
            let view = views[position]
            guard roundIDs[view.id] == nil, !reserved.contains(view.id),
                let schedule = schedules[view.id]
            else { continue }
            // A node that has lacked space comes after all others, and doesn't act as the owner, so that one of them takes over.
            let defers: Bool = nodes.count > 1 && schedule.hasLackedSpace
            let selfID: RaftNodeID = defers ? .max : node
            let place = (own + nodes.count - Int(groups.slot(of: view)) % nodes.count) % nodes.count
            let rank = defers ? nodes.count + place : place
            guard schedule.isDue(view, on: selfID, rank: rank, at: now) else {
                if schedule.owner == selfID, let end = schedule.intervalEnd(of: view), end > now {
                    next = min(next ?? end, end)
                }
                if rank > 0, schedule.owner != selfID, schedule.isProbeDue(view, at: now),
                    let plan = start([view.id], isRequested: false, isProbe: true, at: now)
                {
                    plans.append(plan)
                }
                continue
            }
            guard var plan = start([view.id], isRequested: false, at: now) else { continue }
            plan.takesOver =
                rank == 0 || schedule.owner != node && schedule.claimant(at: now) != node
            if view.interval > ViewSchedule.takeoverLead, let progress = schedule.progress {
                plan.cause = (view, progress.position.microseconds)
            }
            plans.append(plan)
        }
        return (plans, next)
    }

    /// Slow rounds don't count, because they would starve the others. The `SlotQueue` limits their work.
    private func hasRoom(at now: Instant) -> Bool {
        rounds.values.count { !$0.isDeferred && now < $0.slowAt } < Self.roundCountMax
    }

    /// Starts a round that includes some views; nil if it has to wait.
    mutating func start(_ ids: [String], isRequested: Bool, isProbe: Bool = false, at now: Instant)
        -> RoundPlan?
    {
        let wanted = ids.compactMap { groups.views[id: $0] }
        guard let first = wanted.first, first.isPaused != true else { return nil }
        // The round of an outdated view plans it again, once its sources have their final columns.
        let replans = first.isOutdated == true && first.isPublished
        if replans,
            isProbe || groups.views.successor(of: first) != nil
                || groups.views.firstOutdated(behind: first)?.id != first.id
        {
            return nil
        }
        let changes = isProbe || replans ? [] : definitionChanges(for: first)
        let members =
            changes.isEmpty && !replans
            ? members(for: wanted, isRequested: isRequested, isProbe: isProbe, at: now) : [first]
        guard members.contains(where: { $0.id == first.id }) else {
            // Two slow upstream views might otherwise never be free at the same time.
            let upstream = groups.views.withUpstream([first]).dropLast().map(\.id)
            if roundIDs[first.id] == nil, groups.views.firstPaused(behind: first) == nil,
                upstream.contains(where: { roundIDs[$0] != nil })
            {
                reserved.formUnion(
                    upstream.filter {
                        schedules[$0]?.usualDuration ?? .zero > RefreshRound.patience
                    })
            }
            return nil
        }
        let mustWait = members.contains {
            roundIDs[$0.id] != nil || reserved.contains($0.id)
                || schedules[$0.id]?.claimant(at: now) ?? node != node
        }
        guard !mustWait else {
            reserved.formUnion(members.map(\.id))
            return nil
        }
        // A loss to a write or to a client's refresh rarely repeats itself, unlike one to the node that owns the views.
        let isForeign = members.contains { $0.isPublished && schedules[$0.id]?.owner != node }
        let isContested = ids.contains { schedules[$0]?.lossCount ?? 0 > (isForeign ? 0 : 2) }
        lastRoundID += 1
        rounds[lastRoundID] = Round(
            isDeferred: schedules[first.id]?.deferral != nil, memberCount: members.count,
            slowAt: now + RefreshRound.patience)
        for view in members {
            roundIDs[view.id] = lastRoundID
            if changes.isEmpty {
                schedules[view.id, default: ViewSchedule()].noteStart(at: now, isProbe: isProbe)
            } else {
                schedules[view.id, default: ViewSchedule()].noteDefinitionChange()
            }
        }
        return RoundPlan(
            id: lastRoundID,
            members: members.map {
                RoundPlan.Member(
                    view: $0, currentAt: lastCurrent($0.id),
                    verifiedAt: lastVerified($0),
                    usualDuration: schedules[$0.id]?.usualDuration ?? .zero,
                    hasFailed: schedules[$0.id]?.failureCount ?? 0 > 0,
                    followsClock: groups.followsClock($0),
                    acceptsStaleSource: !groups.views.rejectsStaleSources($0)
                        && !groups.followsClock($0),
                    deferral: schedules[$0.id]?.deferral)
            }, isGrouped: groups.isEnabled, isRequested: isRequested,
            isProbe: isProbe, claims: members.count > 1 && isContested && !isProbe,
            definitionChanges: changes)
    }

    private func lastVerified(_ view: MaterializedView) -> Instant? {
        let published: MaterializedView? =
            view.isPublished ? view : groups.views.owner(of: view.name)
        return published.flatMap { schedules[$0.id]?.clock?.verifiedAt }
    }

    /// Frees the views that have left a round. The others are slow.
    ///
    /// - Parameter canWriteFiles: see `ViewSchedule.noteEnd`.
    mutating func release(
        _ exits: [RefreshRound.Exit], from round: Int, canWriteFiles: () -> Bool = { true },
        at now: Instant
    ) {
        for (id, outcome, duration) in exits {
            precondition(roundIDs[id] == round, "a view is in one round at a time")
            roundIDs[id] = nil
            if let duration, let view = groups.views[id: id] {
                schedules[id]?.noteEvaluation(of: view, taking: duration)
            }
            schedules[id]?.noteEnd(outcome, canWriteFiles: canWriteFiles, at: now)
            // No entry follows, but the view must move to the end of `behind`.
            if case .unchanged = outcome { index = nil }
        }
        rounds[round]?.memberCount -= exits.count
        rounds[round]?.slowAt = now
        if rounds[round]?.memberCount == 0 { rounds[round] = nil }
    }

    private func members(
        for wanted: [MaterializedView], isRequested: Bool, isProbe: Bool, at now: Instant
    )
        -> [MaterializedView]
    {
        // A client gets the error of a new attempt, because a bad row may have been corrected.
        let required = Set((isRequested ? groups.views.withUpstream(wanted) : wanted).map(\.id))
        let competes = required.contains { schedules[$0]?.isRunning(elsewhereThan: node) == true }
        // Their owner refreshes these at the interval of the view that reads the clock, however long their own is.
        let pulled = Set(groups.views.withUpstream(wanted.filter(\.readsClock)).map(\.id))
        func isAvailable(_ view: MaterializedView) -> Bool {
            if view.isOutdated == true || view.isPaused == true { return false }
            if let round = roundIDs[view.id].flatMap({ rounds[$0] }), now >= round.slowAt {
                return false
            }
            // The log shows whether the owner attends to a view that is behind.
            if isProbe, !pulled.contains(view.id), schedules[view.id]?.waitingSince != nil {
                return false
            }
            if !(isRequested && required.contains(view.id)), awaitsReplacement(view) {
                return false
            }
            guard !required.contains(view.id) else { return true }
            guard let schedule = schedules[view.id], !schedule.isBackingOff(at: now) else {
                return false
            }
            if reserved.contains(view.id), schedule.usualDuration > RefreshRound.patience {
                return false
            }
            return (view.isPublished || schedule.progress?.position.index ?? 0 > 0)
                && (competes || !schedule.isRunning(elsewhereThan: node)
                    || pulled.contains(view.id) && schedule.isSilent(at: now))
        }
        return groups.round(for: wanted, isAvailable: isAvailable) { catalog.hasAllWrites($0) }
    }

    /// The progress of a view that follows the clock and of its built replacement, unless something prevents the replacement.
    private func handover(of view: MaterializedView) -> (old: ViewProgress, new: ViewProgress)? {
        guard groups.followsClock(view), case let pair = groups.views.named(view.name),
            pair.count == 2, pair.allSatisfy(groups.followsClock),
            pair[1].succession != nil || groups.views.readers(of: view.name).isEmpty,
            groups.views.withUpstream([pair[1]]).allSatisfy({
                $0.isPaused != true && catalog.progress(of: $0)?.report?.error == nil
            }),
            let old = catalog.progress(of: pair[0]), let new = catalog.progress(of: pair[1]),
            new.position.index > 0
        else { return nil }
        return (old, new)
    }

    /// Whether a view pauses, so that its replacement can reach its time.
    private func awaitsReplacement(_ view: MaterializedView) -> Bool {
        view.isPublished && handover(of: view) != nil
    }

    /// The steps of its creation that a view needs instead of a refresh.
    private func definitionChanges(for view: MaterializedView) -> [ObjectChange] {
        if view.isOutdated == true { return [view.abandonment] }
        if !view.isPublished, catalog.progress(of: view)?.position.index ?? 0 > 0 {
            // Only a refresh after the build is later than all rounds that the predecessor has started.
            if let (old, new) = handover(of: view),
                new.position.refreshCount < 2
                    || new.position.clockMicroseconds ?? 0 < old.position.clockMicroseconds ?? 0
            {
                return []
            }
            var published = view
            (published.isPublished, published.restoredMicroseconds) = (true, nil)
            return [published.continuation]
        }
        // A journal can't start at the limits of a schema. The next round then rebuilds the view.
        guard view.isIncremental, schedules[view.id]?.hasChangedDefinition != true else {
            return []
        }
        return view.sources.filter { !catalog.hasJournal($0.table) }.map { _ in view.continuation }
    }
}
