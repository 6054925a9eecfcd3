internal import MarbleArrow
internal import MarbleDB
internal import MarbleEngine
internal import MarbleEnvironment
internal import MarbleRaft

/// Reads definitions and rows, and adds them to the history.
struct ScanClient {
    let context: WorkloadContext
    let node: SimulatedCluster.Node

    /// Reads the definitions for which the next requests are drawn. Returns whether the node answered.
    func survey() async -> Bool {
        let start: WorkloadHistory.Start = context.start(on: node)
        let state: DatabaseState? = await context.read("reading the catalog", on: node) { engine in
            try await engine.node.barrier.linearize()
            return try engine.node.database.reader.state(of: nil)
        }
        guard let state else { return false }
        context.history.observe(
            state, at: state.index...state.index, by: "the catalog of node \(node.id)")
        if state.index < start.seenIndex {
            context.history.observe(
                state, at: context.indexes(since: start), by: "the stale catalog of node \(node.id)"
            )
        }
        context.history.see(state.index)
        context.surveyIndexes.append(state.index)
        context.views = state.objects.materializedViews.all
        context.tables = Dictionary(
            uniqueKeysWithValues: state.outlines.map { ($0.name, KnownTable($0, at: state.index)) })
        return true
    }

    @discardableResult
    func scan(_ table: KnownTable, where filter: ModelFilter = ModelFilter()) async -> (
        rows: [ModelRow], index: RaftIndex
    )? {
        var request = ScanRequest(table: table.name)
        request.condition = filter.condition(in: table.definition)
        let seenIndex: RaftIndex = context.history.seenIndex
        guard
            let (rows, index) = await read(
                request, reasons: { $0.excuses(for: table.name, knownAt: table.index) })
        else { return nil }
        // A linearizable read may report an earlier index only if its rows haven't changed since.
        for index in Set([index, max(index, seenIndex)]).sorted() {
            context.history.observe(
                rows, of: table.name, where: filter, at: index,
                by: filter.ranges.isEmpty ? "scan" : "lookup", on: node.id)
        }
        context.history.see(index)
        return (rows, index)
    }

    /// A node loses its pins when it restarts or installs a snapshot.
    func scan(_ table: String, pinnedAt index: RaftIndex) async {
        var request = ScanRequest(table: table)
        request.pinnedIndex = index
        guard
            let (rows, _) = await read(
                request,
                reasons: {
                    $0.tables[table]?.namedAt ?? .max > index
                        ? [.pinNotFound, .tableNotFound] : [.pinNotFound]
                })
        else { return }
        context.history.observe(rows, of: table, at: index, by: "pinned scan", on: node.id)
    }

    private func read(_ request: ScanRequest, reasons: @escaping (ModelCatalog) -> [ErrorReason])
        async -> ([ModelRow], RaftIndex)?
    {
        await context.read(
            "a scan of \(request.table) where \(request.condition ?? "true")", on: node,
            reasons: reasons
        ) { engine in
            let sink = CollectingSink(node)
            try await engine.scans.write(request, to: sink)
            guard let index = try sink.messages.last?.number("index") else {
                throw EngineError(.internal, "the scan has no summary")
            }
            return (try sink.batches().flatMap(\.rows.modelRows), index)
        }
    }
}

extension WorkloadHistory {
    /// Records the definitions of all tables and views.
    mutating func observe(
        _ state: DatabaseState, at indexes: ClosedRange<RaftIndex>, by source: String
    ) {
        let tables = Dictionary(
            uniqueKeysWithValues: state.modelOutlines.filter { !$0.name.hasPrefix("marble.") }.map {
                ($0.name, ModelDefinition($0))
            })
        let views = Dictionary(
            uniqueKeysWithValues: state.objects.all(.view).map { ($0.name, $0.definition) })
        observe(source, at: indexes) { catalog in
            let expected: [String: ModelDefinition] = catalog.tables.filter {
                !StagingTable.isName($0.key)
            }.mapValues(\.definition)
            if let name = Set(tables.keys).union(expected.keys).sorted().first(where: {
                tables[$0] != expected[$0]
            }) {
                return
                    "\(name) is \(tables[name]?.description ?? "missing") instead of \(expected[name]?.description ?? "missing")"
            }
            return views == catalog.views
                ? nil
                : "the views are \(views.sorted(by: <)) instead of \(catalog.views.sorted(by: <))"
        }
    }
}
