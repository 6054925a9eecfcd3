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
            ViewProgress(of: view, in: positions), isBehind: isBehind, at: time(now), previous: nil)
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
