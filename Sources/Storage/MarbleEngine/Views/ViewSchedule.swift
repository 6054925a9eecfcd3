internal import MarbleDB
internal import MarbleRaft

/// Decides when one node refreshes one view. The nodes agree on nothing but an order: the first refreshes the view, and each further
/// one takes over after a longer time without progress.
struct ViewSchedule: Sendable {
    private(set) var progress: ViewProgress?
    /// Since when the view has been behind without any progress; nil while it is current.
    private(set) var waitingSince: Instant?
    /// When this node last knew that the view was current.
    private(set) var currentAt: Instant?
    private var startedAt: Instant?
    /// When the interval of this node's last round began.
    private var intervalStart: Instant?
    /// When the last committed refresh began, on any node. Unlike `intervalStart`, it is known after a restart.
    private var refreshedAt: Instant?
    private(set) var deferral: RoundPlan.Deferral?
    /// The entry of the position from which the last round started.
    private var startEntry: RaftIndex?
    private var retryAt: Instant?
    private(set) var failureCount: Int = 0
    /// The rounds from the current position that have ended through no fault of the view.
    private(set) var lossCount: Int = 0
    /// Whether the view itself has caused the last failure.
    private var isBroken: Bool = false
    /// Whether this node's disk has made a refresh fail since its last successful one. It then leaves the view to other nodes.
    private(set) var hasLackedSpace: Bool = false
    private var claimedAt: Instant?
    /// Those of the last two evaluations.
    private var durations: (Duration, Duration)?
    /// Whether the current round, or else the last one, changes the view's definition without an error.
    private(set) var hasChangedDefinition: Bool = false
    /// Nil unless the view is published, and reads the clock.
    private(set) var clock: ClockWatch?

    private static let takeoverDelay: Duration = RefreshReporter.interval * 3
    private static let claimDuration: Duration = RefreshRound.patience * 2
    private static let retryDelayMax: Duration = .seconds(5)
    /// The first node in the order starts so much earlier than another owner, which then sees its commit or its report.
    static let takeoverLead: Duration = RefreshReporter.interval * 2
    /// A refresh takes its time a little after the start of its round.
    private static let startTolerance: Duration = .milliseconds(500)

    /// - Parameters:
    ///   - previous: the time of the last look at the log.
    ///   - wallTime: the time of `now` on the wall clock.
    mutating func observe(
        _ progress: ViewProgress?, isBehind: Bool, readsClock: Bool = false, at now: Instant,
        previous: Instant?, wallTime: CommitTime? = nil
    ) {
        if let wallTime, let time = progress?.position.microseconds, time > 0,
            time != self.progress?.position.microseconds
        {
            let start = now - .microseconds(max(wallTime.microseconds - time, 0))
            refreshedAt = start
            // A round that was planned during the replay of the log must not postpone the next refresh.
            if let own = intervalStart, own - start > Self.takeoverLead { intervalStart = start }
            deferral = nil
        }
        if self.progress != nil, waitingSince == nil { currentAt = previous }
        if readsClock, clock == nil { clock = ClockWatch(at: now) }
        if progress?.positionEntry != self.progress?.positionEntry {
            (retryAt, failureCount, lossCount) = (nil, 0, 0)
            clock?.noteCommit(at: now)
        }
        if progress?.claimant != self.progress?.claimant
            || progress?.lastEntry != self.progress?.lastEntry
        {
            claimedAt = now
        }
        waitingSince =
            !isBehind
            ? nil : progress?.lastEntry == self.progress?.lastEntry ? waitingSince ?? now : now
        self.progress = progress
    }

    /// When this node last knew that the view was current, including its last look at the log.
    func lastCurrent(lookedAt: Instant?) -> Instant? {
        progress != nil && waitingSince == nil ? lookedAt : currentAt
    }

    mutating func forgetLastCurrent() { currentAt = nil }

    /// A refresh that a pause has stopped is due again when the view is resumed.
    mutating func notePause() { intervalStart = nil }

    /// - Parameter rank: the node's place in the view's order.
    func isDue(_ view: MaterializedView, on node: RaftNodeID, rank: Int, at now: Instant) -> Bool {
        guard let progress, now >= retryAt ?? now else { return false }
        guard let waitingSince else {
            guard let clock else { return false }
            if owner == node || rank == 0 {
                return lossCount > 0 || hasIntervalEnded(of: view, on: node, at: now)
            }
            // The owner's pause may be longer than this node has measured.
            let delay = view.interval + clock.pause * 2 + Self.takeoverDelay * rank
            return clock.outdatedSince.map { now - $0 >= delay } ?? false
        }
        let waited = now - waitingSince
        guard view.isPublished else {
            // The statement that creates a view builds it. The refreshes of its group must not postpone its publication.
            let followsGroup = progress.position.index > 0 && progress.position.refreshCount > 1
            return followsGroup && owner == node || waited >= Self.takeoverDelay * (rank + 1)
        }
        if claimant(at: now) == node { return true }
        let isStale = progress.position.staleMicroseconds != nil
        guard isStale || lossCount > 0 || hasIntervalEnded(of: view, on: node, at: now) else {
            return false
        }
        if owner == node || rank == 0 && progress.report == nil { return true }
        // Other nodes would fail in the same way, unless the owner is gone.
        let delay: Duration =
            progress.report?.error == nil ? Self.takeoverDelay : Self.retryDelayMax * 3
        return waited >= (isStale ? .zero : view.interval) + delay * max(rank, 1)
    }

    private func hasIntervalEnded(of view: MaterializedView, on node: RaftNodeID, at now: Instant)
        -> Bool
    {
        guard now >= intervalEnd(of: view) ?? now else { return false }
        // A refresh that was interrupted or has failed is still due, and so is a requested build.
        guard let refreshedAt, progress?.report == nil, progress?.position.index != 0 else {
            return true
        }
        let lead = owner == node ? Self.startTolerance : Self.takeoverLead
        return now - refreshedAt >= view.interval - lead
    }

    /// Whether this node should find out if the owner has missed a change that time has caused.
    func isProbeDue(_ view: MaterializedView, at now: Instant) -> Bool {
        guard let clock, waitingSince == nil, clock.outdatedSince == nil, now >= retryAt ?? now
        else { return false }
        return now - clock.confirmedAt >= probeInterval(of: view)
    }

    /// How long the view may have lacked changes that time has caused; nil while it is checked on schedule.
    func clockLag(of view: MaterializedView, at now: Instant) -> Duration? {
        guard let clock else { return nil }
        let age = now - clock.confirmedAt
        if progress?.report?.error != nil { return age }
        if let since = clock.outdatedSince { return now - since }
        let limit = probeInterval(of: view) + usualDuration + Self.takeoverDelay
        return waitingSince == nil && age > limit ? age : nil
    }

    private func probeInterval(of view: MaterializedView) -> Duration {
        view.interval + (clock?.pause ?? .zero) + Self.takeoverDelay
    }

    /// The node that refreshes the view.
    var owner: RaftNodeID? { progress?.report?.node ?? progress?.position.node }

    /// How long an evaluation takes, apart from a single long one.
    var usualDuration: Duration { durations.map { min($0, $1) } ?? .zero }

    func intervalEnd(of view: MaterializedView) -> Instant? {
        let pause = waitingSince == nil ? clock?.pause : nil
        return intervalStart.map { $0 + max(view.interval, pause ?? .zero) }
    }

    /// A claim expires, because its node may have failed.
    func claimant(at now: Instant) -> RaftNodeID? {
        now - (claimedAt ?? now) < Self.claimDuration ? progress?.claimant : nil
    }

    /// Whether the view stays out of its group's rounds after an error.
    func isBackingOff(at now: Instant) -> Bool { isBroken && now < retryAt ?? now }

    /// Whether another node reports a long refresh.
    func isRunning(elsewhereThan node: RaftNodeID) -> Bool {
        progress?.report.map { $0.node != node && $0.error == nil } ?? false
    }

    /// Whether the view is behind, and a running refresh would have reported again by now.
    func isSilent(at now: Instant) -> Bool { now - (waitingSince ?? now) >= Self.takeoverDelay }

    mutating func noteStart(at now: Instant, isProbe: Bool = false) {
        clock?.noteStart(at: now)
        guard !isProbe else { return startEntry = nil }
        (startedAt, startEntry, hasChangedDefinition) = (now, progress?.positionEntry, false)
        intervalStart = now
    }

    mutating func noteDefinitionChange() { hasChangedDefinition = true }

    mutating func noteEvaluation(of view: MaterializedView, taking duration: Duration) {
        // An incremental view first builds or catches up, which says nothing about its later refreshes.
        durations = (durations?.1 ?? (view.isIncremental ? .zero : duration), duration)
        clock?.noteEvaluation()
    }

    /// - Parameter canWriteFiles: false if the node's disk is full or unwritable, which not every error of a refresh shows.
    mutating func noteEnd(
        _ outcome: RefreshOutcome, canWriteFiles: () -> Bool = { true }, at now: Instant
    ) {
        if outcome.isDone { hasLackedSpace = false }
        let isUnmoved = startEntry == progress?.positionEntry
        let cost = usualDuration
        clock?.noteEnd(outcome, cost: cost, at: now)
        switch outcome {
        case .done, .outdated: (lossCount, deferral) = (0, nil)
        case .unchanged: (retryAt, failureCount, lossCount, deferral) = (nil, 0, 0, nil)
        case .deferred(let next):
            deferral = next
            if isUnmoved { lossCount = 1 }
        case .lost:
            hasChangedDefinition = false
            if isUnmoved { lossCount += 1 }
        case .failed(let error):
            if !error.passesByItself {
                deferral = nil
                if error.reason == .diskFull || !canWriteFiles() { hasLackedSpace = true }
            }
            lossCount = error.passesByItself && isUnmoved ? 1 : 0
            noteFailure(at: now, isTransient: error.passesByItself)
        case .blocked:
            lossCount = 0
            noteFailure(at: now, isTransient: true)
        }
    }

    /// A failing view takes at most a fifth of the time.
    mutating func noteFailure(at now: Instant, isTransient: Bool) {
        failureCount += 1
        (isBroken, hasChangedDefinition) = (!isTransient, false)
        let backoff: Duration = min(.milliseconds(50 << min(failureCount, 8)), Self.retryDelayMax)
        retryAt = now + (isTransient ? backoff : max(backoff, (now - (startedAt ?? now)) * 4))
        if !isTransient, waitingSince != nil { waitingSince = now }
    }
}
