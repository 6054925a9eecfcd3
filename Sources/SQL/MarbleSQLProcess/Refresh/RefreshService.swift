internal import MarbleArrow
internal import MarbleFlight
internal import MarbleViews

/// Runs the incremental refreshes of the node's materialized views.
struct RefreshService: Sendable {
    let databases: SQLDatabases
    let node: NodeTables
    let threads: StatementThreads
    let memory: RefreshMemory

    func serve(_ call: RefreshCall) async throws {
        let request = try await call.receive().appMetadata.message(RefreshRequest.self)
        var sent: [ArrowRecordBatch] = []
        for case .sent? in request.changes + [request.partials] {
            sent.append(try await call.receive().rows())
        }
        let state = try await call.receive().appMetadata.message(RefreshState.self)
        let view = try await connection(for: request, in: state.state)
        let workspace = RefreshWorkspace(view, call, state: state, service: self)
        let columns = view.tables[request.table]?.schema.fields.map(\.name) ?? []
        let run = PlanRun(
            view.plan, view: (request.table, columns), stageTables: request.stageTables,
            relations: view.relations)
        do {
            try await workspace.addChanges(of: request, sent: &sent)
            let end: RefreshStep
            if let epoch = request.epoch,
                let windows = WindowRun(
                    run, in: workspace, scattersIdenticalRows: request.scattersIdenticalRows)
            {
                end = .finishEpoch(try await windows.apply(epoch))
            } else {
                let (count, skipsRows) = try await run.refresh(
                    in: workspace, times: request.times,
                    scattersIdenticalRows: request.scattersIdenticalRows, expiry: request.expiry,
                    aging: request.aging, share: request.share)
                let lateTimes =
                    count == 0
                    ? nil : try await run.lateTimes(in: workspace, expiry: request.expiry)
                end = .finish(ignoredChangeCount: count, lateTimes: lateTimes, skipsRows: skipsRows)
            }
            view.vacate()
            // After an error, the connection is discarded with whatever state it has.
            try Task.checkCancellation()
            memory.keep(view, of: request.viewID)
            try await call.send(end)
        } catch let error as FlightError {
            if let file = error.cause as? UnreadableFile { try await node.verify(file.path) }
            throw error.namingMemorySettings
        }
    }

    private func connection(for request: RefreshRequest, in state: SQLState) async throws
        -> ViewConnection
    {
        let names = Set(request.sources + request.stageTables + [request.table])
        let tables = state.tables.filter { names.contains($0.name) }
        let database = try databases.database(request.isLarge ? .parallel : .serial)
        if let kept = memory.takeConnection(of: request.viewID), kept.fits(tables, in: database) {
            return kept
        }
        return try await threads.run { try ViewConnection(request, tables: tables, in: database) }
    }
}
