internal import MarbleArrow
internal import MarbleDB
internal import MarbleEngine
internal import MarbleEnvironment
internal import MarbleRaft
internal import MarbleStore

/// Creates, refreshes, pauses, reads and drops materialized views of the workload's tables, and of each other.
struct ViewClient {
    /// In the IDs of views and the names of their tables, and so in all their commands.
    static let marker: String = "-0000-7000-"
    /// The last is that of a paused view.
    private static let refreshReasons: [ErrorReason] = [
        .objectNotFound, .objectInUse, ModelEvaluator.failure.reason,
        ErrorReason(.failedPrecondition),
    ]

    let context: WorkloadContext
    let node: SimulatedCluster.Node

    func perform(_ kind: WorkloadPlan.ViewKind, on table: KnownTable, _ draws: inout WorkloadDraws)
        async
    {
        guard kind != .create, let view = draws.pickIfAny(context.views) else {
            if kind != .drop { await create(on: table, &draws) }
            return
        }
        if view.readsClock, draws.oneIn(2) {
            node.process.machine.wallSkewMicroseconds =
                draws.pick([-3000, -500, 0, 500, 3000]) * 1000
            context.history.count("clock steps")
        }
        switch kind {
        case .read where view.isPaused == true || view.slot % 4 == 1:
            await set(view, isPaused: view.isPaused != true)
            await read(view)
        case .create, .read: await read(view)
        case .drop
        where view.isPublished && !draws.features.contains(.smallEntries) && draws.oneIn(3):
            // The view is planned again, as after the widening of a column.
            var next = view
            (next.intervalMilliseconds, next.isOutdated) = (
                draws.pick([100, 400, 1000]), draws.oneIn(2) ? true : nil
            )
            await send(next.amendment, reasons: [.objectNotFound, .tableAltered])
        case .drop: await send(view.removal, reasons: [.objectNotFound, .objectInUse])
        case .refresh:
            let other: ViewClient = ViewClient(
                context: context, node: draws.pickIfAny(context.cluster.nodes) ?? node)
            await withDiscardingTaskGroup { group in
                for client in [self, other] { group.addTask { await client.refresh(view) } }
                if view.isPublished, view.slot == 0 {
                    group.addTask { await other.recompute(view) }
                }
            }
        }
    }

    /// Whether all views have caught up by themselves.
    func areViewsCurrent() async -> Bool {
        let start: WorkloadHistory.Start = context.start(on: node)
        let statuses: [ViewStatus]? = await context.read("the views' states", on: node) { engine in
            try await engine.node.barrier.linearize()
            return engine.views.statuses
        }
        // A replacement can't be published if it would form a cycle, or has a reader under the rules of release 0.4.0.
        for status in statuses ?? [] where !status.view.isPublished {
            guard
                statuses?.contains(where: { $0.view.relations.contains(status.view.name) }) == true
            else { continue }
            await send(status.view.abandonment, reasons: [.objectNotFound, .objectExists])
        }
        await resume(statuses?.map(\.view) ?? [])
        guard let statuses, statuses.allSatisfy({ $0.state == .current }) else { return false }
        for status in statuses where await !read(status.view, currentSince: start) { return false }
        return true
    }

    private func create(on table: KnownTable, _ draws: inout WorkloadDraws) async {
        func makeID() -> String {
            "00000000\(Self.marker)0000-\(100_000_000_000 + context.makeID())"
        }
        let (id, query): (String, ModelQuery) = (makeID(), draws.pick(ModelQuery.allCases))
        var view: MaterializedView = MaterializedView(
            id: id, name: draws.pick(WorkloadPlan.views), stagingTable: StagingTable.name(id))
        let isPlain: Bool = draws.features.contains(.copartitionedViews) && !draws.oneIn(5)
        let sources: [KnownTable] =
            !isPlain && draws.oneIn(4)
            ? WorkloadPlan.tables.compactMap { context.tables[$0] } : [table]
        view.sources = sources.map {
            MaterializedView.Source(table: $0.name, columns: $0.definition.names(ModelQuery.roles))
        }
        // A small entry has no room for the origins in the position of an upstream view.
        let upstream = context.views.filter {
            !isPlain && $0.isPublished && $0.name != view.name
                && !draws.features.contains(.smallEntries)
                && !draws.oneIn(3)
        }
        if !upstream.isEmpty, draws.oneIn(2) { view.sources = [] }
        view.sources += upstream.map {
            MaterializedView.Source(table: $0.name, columns: ModelQuery.roles)
        }
        view.plan = query.rawValue
        view.stageTables = query == .totals ? [StagingTable.name(makeID())] : []
        (view.isIncremental, view.isReplacing) = (!draws.oneIn(6), !draws.oneIn(4))
        view.intervalMilliseconds = draws.pick([100, 400, 400, 400, 1000])
        view.slot = UInt16(draws.number(below: 8))
        let isPartitioned: Bool = isPlain || draws.uses(.partitions)
        if view.isIncremental, !isPlain, !draws.features.contains(.smallEntries), draws.oneIn(3) {
            (view.isVolatile, view.query) = (true, "\(context.cluster.wallTime.microseconds)")
        }
        // Without this member, the rules of release 0.4.0 apply.
        if let old = context.views.first(where: { $0.name == view.name && $0.isPublished }),
            !draws.oneIn(4)
        {
            view.succession = .init(
                of: old, isDerived: false, keepsKey: true, keepsTable: draws.oneIn(2))
        }
        for name in view.ownTables {
            let key: [String] = name == view.table ? [] : ["k"]
            let definition: ModelDefinition = ModelDefinition(
                columns: ModelQuery.columns, isKeyed: !key.isEmpty, isPartitioned: isPartitioned,
                indexNames: ["index\(context.makeID())"])
            var schema: ArrowSchema = definition.schema
            if isPartitioned, key.isEmpty, !draws.oneIn(4) {
                // The first hash is that of the sources, and the second has nulls.
                let hashes = [RowHash(columns: [0]), RowHash(columns: [1, 0])]
                schema = RowHashRecord.requesting(hashes[draws.oneIn(3) ? 1 : 0], in: schema)
            }
            let created: Void? = await context.read("creating \(name)", on: node) {
                [schema] engine in
                _ = try await engine.catalog.apply(
                    .create(table: name, schema: schema, primaryKey: key))
            }
            guard created != nil else { return }
        }
        context.hasHadViews = true
        // A source or its column can be gone by now.
        let reasons: [ErrorReason] = [
            .objectExists, .objectInUse, .tableNotFound, ErrorReason(.invalidArgument),
        ]
        if await send(view.creation, reasons: reasons) { await refresh(view) }
    }

    /// Resumes those of some views that are paused.
    func resume(_ views: [MaterializedView]) async {
        for view in views where view.isPaused == true { await set(view, isPaused: false) }
    }

    private func set(_ view: MaterializedView, isPaused: Bool) async {
        if await send(view.setting(isPaused: isPaused), reasons: [.objectNotFound, .tableAltered]) {
            context.history.count(isPaused ? "paused views" : "resumed views")
        }
    }

    @discardableResult
    private func send(_ change: ObjectChange, reasons: [ErrorReason]) async -> Bool {
        let done: Void? = await context.read("\(change)", on: node, reasons: { _ in reasons }) {
            try await $0.node.barrier.linearize()
            try await $0.commits.change(change)
        }
        context.history.note(
            "node \(node.id): \(change) -> \(done == nil ? "failed" : "done") by index \(context.cluster.committedIndex)"
        )
        return done != nil
    }

    private func refresh(_ view: MaterializedView) async {
        let start: WorkloadHistory.Start = context.start(on: node)
        let done: Void? = await context.read(
            "a refresh of view \(view.id)", on: node,
            reasons: { _ in Self.refreshReasons }
        ) { try await $0.views.refresh(view) }
        // The creation of a view doesn't refresh its only source.
        let isCurrent =
            view.isPublished || !view.sources.contains { WorkloadPlan.views.contains($0.table) }
        if done != nil { await read(view, currentSince: isCurrent ? start : nil) }
    }

    /// The model has no frozen buckets, so this only forces a claimed refresh on this node.
    private func recompute(_ view: MaterializedView) async {
        let done: Void? = await context.read(
            "a recomputation of view \(view.id)", on: node,
            reasons: { _ in Self.refreshReasons }
        ) {
            try await $0.views.refresh(view)
            try await $0.views.perform(BucketRecomputation(times: 0..<1, isForced: false), of: view)
        }
        if done != nil { await read(view) }
    }

    /// Returns whether it has read the rows together with their position.
    @discardableResult
    private func read(_ view: MaterializedView, currentSince start: WorkloadHistory.Start? = nil)
        async -> Bool
    {
        let found: ([ModelRow], ViewProgress.Position, MaterializedViews)?? = await context.read(
            "a view's scan", on: node
        ) {
            engine in
            try await engine.node.barrier.linearize()
            let state: DatabaseState = try await engine.reads.state(of: [view.name])
            guard state.objects.materializedViews[id: view.id]?.isPublished == true,
                let progress = engine.node.database.catalog.progress(of: view),
                progress.positionEntry <= state.index
            else { return nil }
            return (
                try await state.modelRows(of: view.name, on: engine), progress.position,
                state.objects.materializedViews
            )
        }
        guard case (let rows, let position, let views)?? = found else { return false }
        let (index, time) = (position.baseIndex, position.clock)
        if index > 0 {
            context.history.observe(
                rows, of: view, among: views, at: index...index, time: time, by: "view", on: node.id
            )
        }
        // An upstream view can consume later writes at a later time, without any change for this one.
        if let start, !views.withUpstream([view]).dropLast().contains(where: \.readsClock) {
            context.history.observe(
                rows, of: view, among: views, at: context.indexes(since: start), time: time,
                by: "current view",
                on: node.id)
        }
        return true
    }
}
