import Testing

@testable import MarbleDB
@testable import MarbleEngine

/// The schedule of node 1 for a view with an interval of one second. Times are in milliseconds.
@Suite struct ViewScheduleTests {
    private let start: ContinuousClock.Instant = .now
    private var view: MaterializedView = MaterializedView(id: "id", name: "v", stagingTable: "s")
    private var positions: NamedPositions = NamedPositions()
    private var schedule: ViewSchedule = ViewSchedule()

    init() {
        view.isPublished = true
        positions.apply(ViewTransition.positions(of: view, value: ""), at: 1)
    }

    private func time(_ milliseconds: Int) -> ContinuousClock.Instant {
        start + .milliseconds(milliseconds)
    }

    private mutating func observe(at now: Int, isBehind: Bool = true) {
        schedule.observe(
            ViewProgress(of: view, in: positions), isBehind: isBehind, readsClock: view.readsClock,
            at: time(now), previous: nil)
    }

    private mutating func apply(at now: Int, _ change: (ViewProgress) -> PositionChange) throws {
        let progress: ViewProgress = try #require(ViewProgress(of: view, in: positions))
        positions.apply([change(progress)], at: progress.lastEntry + 1)
        observe(at: now)
    }

    private mutating func commit(by node: UInt64, at now: Int) throws {
        try apply(at: now) {
            $0.advancing(to: ViewProgress.Position(index: $0.lastEntry, node: node))
        }
    }

    private mutating func report(_ error: String?, at now: Int) throws {
        try apply(at: now) {
            $0.reporting(ViewProgress.Report(node: 2, examinedRowCount: 0, error: error))
        }
    }

    /// When a refresh is first due, for each of the first three ranks.
    private var dueTimes: [Int?] {
        (0..<3).map { rank in
            stride(from: 0, to: 60_000, by: 50).first {
                schedule.isDue(view, on: 1, rank: rank, at: time($0))
            }
        }
    }

    @Test mutating func `the owner refreshes once per interval, while the view is behind`() throws {
        try commit(by: 1, at: 0)
        #expect(dueTimes == [0, 0, 0])
        schedule.noteStart(at: time(200))
        #expect(dueTimes == [1200, 1200, 1200])
        observe(at: 300, isBehind: false)
        #expect(dueTimes == [nil, nil, nil])
    }

    @Test mutating func `nodes take over in order, and a report postpones that`() throws {
        try commit(by: 2, at: 0)
        observe(at: 500)
        #expect(dueTimes == [0, 4000, 7000])
        try report(nil, at: 1000)
        #expect(dueTimes == [5000, 5000, 8000])
        try report("overflow", at: 2000)
        #expect(dueTimes == [18_000, 18_000, 33_000])
    }

    @Test(arguments: [1, 2] as [UInt64])
    mutating func `a restarted node continues the interval of the last refresh`(owner: UInt64)
        throws
    {
        view.intervalMilliseconds = 30_000
        let progress = try #require(ViewProgress(of: view, in: positions))
        let position = ViewProgress.Position(index: 1, microseconds: 1_000_000, node: owner)
        positions.apply([progress.advancing(to: position)], at: 2)
        schedule.observe(
            ViewProgress(of: view, in: positions), isBehind: true, at: start, previous: nil,
            wallTime: CommitTime(microseconds: 11_000_000))
        #expect(dueTimes[0] == (owner == 1 ? 19_500 : 18_000))
    }

    @Test mutating func `a new view is left to its creator at first`() {
        view.isPublished = false
        observe(at: 0)
        #expect(dueTimes == [3000, 6000, 9000])
    }

    @Test mutating func `a new view that follows its group is published at once`() throws {
        view.isPublished = false
        try apply(at: 0) {
            $0.advancing(to: ViewProgress.Position(index: 1, node: 1, refreshCount: 2))
        }
        #expect(dueTimes == [0, 0, 0])
    }

    @Test mutating func `a claim lasts until it expires or a later snapshot commits`() throws {
        var claim = ViewProgress.Report(node: 2, examinedRowCount: 0, error: nil)
        claim.isClaim = true
        try apply(at: 0) { $0.reporting(claim) }
        try apply(at: 0) { $0.advancing(to: ViewProgress.Position(index: 1, node: 1)) }
        #expect(schedule.claimant(at: time(1000)) == 2)
        #expect(schedule.claimant(at: time(2000)) == nil)
        try commit(by: 1, at: 100)
        #expect(schedule.claimant(at: time(100)) == nil)
    }

    @Test(arguments: [false, true])
    mutating func `only a full view is slow after one long evaluation`(isIncremental: Bool) {
        view.isIncremental = isIncremental
        schedule.noteEvaluation(of: view, taking: .seconds(60))
        #expect(schedule.usualDuration == .seconds(isIncremental ? 0 : 60))
        schedule.noteEvaluation(of: view, taking: .seconds(2))
        #expect(schedule.usualDuration == .seconds(2))
    }

    @Test mutating func `a view is refreshed even if its journals don't start`() throws {
        view.isIncremental = true
        view.sources = ["a", "b"].map { MaterializedView.Source(table: $0, columns: []) }
        let catalog = SharedCatalog()
        catalog.withLock { [view, positions] in
            $0.objects.add(view.object)
            $0.positions = positions
        }
        var scheduler = ViewScheduler(node: 1, catalog: catalog)
        let failed = RefreshOutcome.failed(EngineError(.unavailable, "no leader"))
        for (changeCount, outcome) in [(2, failed), (2, .done), (0, .done), (2, .done)] {
            let started = scheduler.start([view.id], isRequested: true, at: start)
            let plan = try #require(started)
            #expect(plan.definitionChanges.count == changeCount)
            scheduler.release([(view.id, outcome, nil)], from: plan.id, at: start)
        }
    }

    private mutating func makeIdleClockView(owner: UInt64) throws {
        view.isVolatile = true
        try commit(by: owner, at: 0)
        observe(at: 0, isBehind: false)
    }

    private mutating func check(_ outcome: RefreshOutcome, at now: Int, isProbe: Bool = false) {
        schedule.noteStart(at: time(now), isProbe: isProbe)
        schedule.noteEnd(outcome, at: time(now))
    }

    private var probeTime: Int? {
        stride(from: 0, to: 60_000, by: 50).first { schedule.isProbeDue(view, at: time($0)) }
    }

    @Test mutating func `idle checks take a fifth of the time, and don't delay writes`() throws {
        try makeIdleClockView(owner: 1)
        check(.unchanged, at: 100)
        #expect(dueTimes == [1100, 1100, 1100])
        for _ in 0..<2 { schedule.noteEvaluation(of: view, taking: .seconds(1)) }
        check(.unchanged, at: 2000)
        #expect(dueTimes[0] == 7000)
        observe(at: 2500)
        #expect(dueTimes[0] == 3000)
    }

    @Test mutating func `a node takes over an idle view only after the owner misses a change`()
        throws
    {
        try makeIdleClockView(owner: 2)
        #expect(probeTime == 4000)
        check(.unchanged, at: 4000, isProbe: true)
        #expect(probeTime == 8000)
        #expect(dueTimes == [0, nil, nil])
        check(.outdated, at: 8000, isProbe: true)
        #expect(probeTime == nil)
        #expect(dueTimes == [0, 12_000, 15_000])
        #expect(schedule.clockLag(of: view, at: time(9000)) == .seconds(1))
        try commit(by: 2, at: 9000)
        observe(at: 9000, isBehind: false)
        #expect(dueTimes == [0, nil, nil])
    }

    @Test mutating func `an idle view lags only if its checks fail or stop`() throws {
        try makeIdleClockView(owner: 1)
        check(.unchanged, at: 50_000)
        #expect(schedule.clockLag(of: view, at: time(52_000)) == nil)
        #expect(schedule.clockLag(of: view, at: time(60_000)) == .seconds(10))
        try report("overflow", at: 51_000)
        #expect(schedule.clockLag(of: view, at: time(52_000)) == .seconds(2))
    }

    @Test func `a request for a build keeps the time`() throws {
        let progress = try #require(ViewProgress(of: view, in: positions))
        var positions = positions
        positions.apply(
            [progress.advancing(to: ViewProgress.Position(clockMicroseconds: 7))], at: 2)
        #expect(ViewProgress(of: view, in: positions)?.position.clockMicroseconds == 7)
    }

    @Test mutating func `a look during the replay no longer limits the lag afterward`() {
        observe(at: 0, isBehind: false)
        schedule.observe(
            ViewProgress(of: view, in: positions), isBehind: true, at: time(10), previous: time(0))
        #expect(schedule.lastCurrent(lookedAt: time(10)) == time(0))
        schedule.forgetLastCurrent()
        #expect(schedule.lastCurrent(lookedAt: time(10)) == nil)
    }

    @Test func `the slow views of one group leave a round to another group`() throws {
        let catalog = SharedCatalog()
        for name in ["a1", "a2", "a3", "a4", "a5", "b1"] {
            var own = MaterializedView(id: name, name: name, stagingTable: "s\(name)")
            (own.isPublished, own.isIncremental) = (true, false)
            own.sources = [MaterializedView.Source(table: String(name.prefix(1)), columns: [])]
            catalog.withLock { [own] in
                $0.objects.add(own.object)
                $0.positions.apply(ViewTransition.positions(of: own, value: ""), at: 1)
            }
        }
        var scheduler = ViewScheduler(node: 1, catalog: catalog)
        _ = scheduler.observe(through: 1, isGrouped: true, at: start)
        for id in ["a1", "a2", "a3", "a4"] {
            let started = scheduler.start([id], isRequested: false, at: start)
            let plan = try #require(started)
            let dismissed = plan.members.map(\.view.id).filter { $0 != id }
            scheduler.release(dismissed.map { ($0, .lost, nil) }, from: plan.id, at: start)
        }
        let due = scheduler.startDue(among: [1], at: start)
        #expect(due.plans.flatMap(\.members).map(\.view.id) == ["a5", "b1"])
    }

    /// Node 1 owns the view, and fails every time. Each of its reports restarts the waiting time of the others.
    @Test(arguments: [(true, true), (false, false), (false, true)], [1, 3] as [UInt64])
    func `another node takes over from an owner that lacks space`(
        failure: (isDiskError: Bool, canWriteFiles: Bool), nodeCount: UInt64
    ) throws {
        let catalog = SharedCatalog()
        var own = view
        own.sources = [MaterializedView.Source(table: "t", columns: [])]
        catalog.withLock { [own] in
            $0.objects.add(own.object)
            $0.positions.apply(ViewTransition.positions(of: own, value: ""), at: 1)
        }
        var index: UInt64 = 1
        func reportFailure() throws {
            let change = try #require(catalog.progress(of: own)).reporting(
                ViewProgress.Report(node: 1, examinedRowCount: 0, error: "attempt \(index)"))
            index += 1
            catalog.withLock { [index] in $0.positions.apply([change], at: index) }
        }
        try reportFailure()
        let error = EngineError(
            .resourceExhausted, "", reason: failure.isDiskError ? .diskFull : nil)
        let nodes = Array(1...nodeCount)
        var schedulers = nodes.map { ViewScheduler(node: $0, catalog: catalog) }
        var (attemptCount, successors) = (0, [Int]())
        for now in stride(from: 0, through: 120_000, by: 1000).map(time) where successors.isEmpty {
            for number in schedulers.indices {
                _ = schedulers[number].observe(through: index, isGrouped: true, at: now)
                guard let plan = schedulers[number].startDue(among: nodes, at: now).plans.first
                else { continue }
                guard number == 0 else {
                    successors.append(number + 1)
                    continue
                }
                attemptCount += 1
                try reportFailure()
                schedulers[0].release(
                    [(own.id, .failed(error), nil)], from: plan.id,
                    canWriteFiles: { failure.canWriteFiles }, at: now)
            }
        }
        let defers = nodeCount > 1 && (failure.isDiskError || !failure.canWriteFiles)
        #expect(successors == (defers ? [2] : []))
        #expect((attemptCount == 1) == defers)
    }

    @Test mutating func `a success ends the lack of space`() {
        schedule.noteEnd(.failed(EngineError(.resourceExhausted, "", reason: .diskFull)), at: start)
        schedule.noteEnd(.lost, at: start)
        #expect(schedule.hasLackedSpace)
        schedule.noteEnd(.done, at: start)
        #expect(!schedule.hasLackedSpace)
    }

    @Test mutating func `failures back off until a refresh commits`() throws {
        try commit(by: 1, at: 0)
        schedule.noteFailure(at: time(0), isTransient: true)
        #expect(dueTimes[0] == 100)
        for _ in 0..<100 { schedule.noteFailure(at: time(0), isTransient: true) }
        #expect(dueTimes[0] == 5000)
        schedule.noteStart(at: time(5000))
        schedule.noteFailure(at: time(8000), isTransient: false)
        #expect(dueTimes[0] == 20_000)
        try commit(by: 1, at: 9000)
        #expect(schedule.isDue(view, on: 1, rank: 0, at: time(9000)))
    }
}
