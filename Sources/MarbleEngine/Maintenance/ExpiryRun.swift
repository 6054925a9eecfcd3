internal import Logging
internal import MarbleArrow
internal import MarbleDB
internal import MarbleEnvironment
internal import MarbleRaft
internal import MarbleReplication

/// Commits a planned expiry if rows are due, once the archived views have seen them (`docs/internals/sinks.md`).
struct ExpiryRun: Sendable {
    let plan: PlannedExpiry
    let pipeline: CommitPipeline
    let refreshes: ViewService

    /// The longest that writes of expired rows are held back while views catch up.
    private static let pauseMax: Duration = .seconds(5)
    private static let scanTimeMax: Duration = .seconds(2)

    private var node: NodeContext { pipeline.node }

    /// Returns the names of the views for which the expiry has to wait; none if it is done.
    func perform() async throws -> [String] {
        guard await hasDueRows() else { return [] }
        let lagging = plan.views.filter(plan.requiresRefresh).map(\.view.id)
        if lagging.isEmpty, try await commit().isEmpty { return [] }

        let awaited = plan.views.filter { !$0.yields }
        let started = node.runtime.now
        // The healthy views are spared a refresh until the failed ones have been repaired.
        var failed = await refresh(awaited.filter(hasFailed), within: nil)
        if failed.isEmpty { failed = await refresh(awaited, within: nil) }
        guard failed.isEmpty else { return failed.map(\.view.name) }
        let isQuick = node.runtime.now - started < Self.pauseMax

        for own in await refresh(plan.views.filter(\.yields), within: ArchivedView.grace) {
            let index = lagging.contains(own.view.id) ? nil : try await checkedIndex(of: own)
            if index == nil { try await stopSinks(of: [own]) }
        }
        var behind = try await commit()
        guard !behind.isEmpty, isQuick || behind.allSatisfy(\.yields) else {
            return behind.map(\.view.name)
        }

        // While rows arrive already expired, a view catches up only if their writes pause.
        let reservation = try await pipeline.reserve(
            plan.reads(after: node.database.lastApplied), for: Self.pauseMax)
        defer { pipeline.gate.release(reservation) }
        if isQuick { _ = await refresh(awaited, within: Self.pauseMax) }
        behind = try await commit(under: reservation)
        guard !behind.isEmpty, behind.allSatisfy(\.yields) else { return behind.map(\.view.name) }
        try await stopSinks(of: behind)
        return try await commit(under: reservation).map(\.view.name)
    }

    /// A shard that doesn't answer must not delay the expiry of the others, so its rows count as due.
    private func hasDueRows() async -> Bool {
        if plan.hasLocalRows { return true }
        let isEmpty = try? await holds(within: Self.scanTimeMax) {
            var (request, rowCount) = (plan.scan, 0)
            request.limit = 1
            try await ReadView(node).scan(request) { rowCount += $0.rowCount }
            return rowCount == 0
        }
        return isEmpty != true
    }

    /// Commits the expiry, or returns the views that may lack a row which it would remove.
    private func commit(under reservation: WriteGate.ReservationID? = nil) async throws
        -> [ArchivedView]
    {
        let proposer = Proposer(pipeline, term: try await pipeline.establishedTerm())
        let applied = node.database.lastApplied
        var checked: [(view: ArchivedView, index: RaftIndex?)] = []
        for view in plan.views { checked.append((view, try await checkedIndex(of: view))) }
        let behind = checked.filter { $0.index == nil }.map(\.view)
        guard behind.isEmpty else { return behind }
        let index = checked.compactMap(\.index).min()
        var proposal = Proposal([plan.command], preparedAt: plan.preparedAt)
        (proposal.reads, proposal.reservation) = (index.map(plan.reads), reservation)
        do { try await proposer.commit(proposal) } catch
            where EngineError(answering: error).reason == .conflict
        {
            // A write that has arrived during the last attempt is no reason to stop a sink.
            if reservation != nil, index ?? applied >= applied { throw error }
            return checked.filter { $0.index == index }.map(\.view)
        }
        return []
    }

    /// An entry up to which a view has seen all rows that are due; nil if it may lack one.
    private func checkedIndex(of view: ArchivedView) async throws -> RaftIndex? {
        while let backlog = plan.backlog(of: view) {
            guard let merge = backlog.merge else { return backlog.start }
            do {
                let isClear = try await holds(within: view.yields ? ArchivedView.grace : nil) {
                    try await !writesDueRow(merge)
                }
                guard isClear else { return nil }
            } catch  where !plan.isRetained(backlog) {
                // The view has consumed the journal meanwhile, whose rows have then expired.
                continue
            }
            if plan.isRetained(backlog) { return merge.range.end }
        }
        return nil
    }

    private func writesDueRow(_ merge: JournalMerge) async throws -> Bool {
        var (merge, search) = (merge, ShardSearch(node))
        while true {
            guard let missing = try await JournalReader.fill(&merge, &search) else { continue }
            guard missing.isEmpty else { throw node.directory.unavailable(missing) }
            guard let rows = try merge.next() else { return false }
            if try plan.selects(writesIn: rows) { return true }
            try Task.checkCancellation()
            await Task.yield()
        }
    }

    private func hasFailed(_ archived: ArchivedView) -> Bool {
        let catalog = node.database.catalog
        return catalog.views.withUpstream([archived.view]).contains {
            catalog.progress(of: $0)?.report?.error != nil
        }
    }

    /// Returns the views that weren't refreshed.
    private func refresh(_ views: [ArchivedView], within limit: Duration?) async -> [ArchivedView] {
        await withTaskGroup(of: ArchivedView?.self) { tasks in
            for own in views {
                tasks.addTask {
                    let isRefreshed = try? await holds(within: limit) {
                        try await refreshes.refresh(own.view)
                        return true
                    }
                    return isRefreshed == true ? nil : own
                }
            }
            var failed: [ArchivedView] = []
            for await case let view? in tasks { failed.append(view) }
            return failed
        }
    }

    private func stopSinks(of views: [ArchivedView]) async throws {
        for hold in views.flatMap(\.holds) {
            // The table may have a longer period by now.
            guard plan.isCurrent else { throw DatabaseError.outdatedDefinition }
            try await pipeline.commit(
                node.database.commands.holdCommand(
                    HoldCommand(name: hold.name, .overtake(id: hold.id))))
            node.logger.warning(
                "a sink is stopped, because rows expire before its materialized view has seen them",
                metadata: [
                    "sink": "\(hold.name)", "view": "\(hold.table)", "table": "\(plan.tableName)",
                ])
        }
    }

    /// Returns false if a test fails or exceeds a time limit.
    private func holds(within limit: Duration?, _ test: @escaping @Sendable () async throws -> Bool)
        async throws -> Bool
    {
        try await withThrowingTaskGroup(of: Bool.self) { tasks in
            tasks.addTask { try await test() }
            if let limit {
                tasks.addTask {
                    try? await node.runtime.sleep(for: limit)
                    return false
                }
            }
            defer { tasks.cancelAll() }
            return try await tasks.next() ?? false
        }
    }
}
