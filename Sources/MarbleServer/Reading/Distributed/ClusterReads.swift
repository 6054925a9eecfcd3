internal import MarbleArrow
internal import MarbleCluster
internal import MarbleDB
internal import MarbleFlight

/// Captures and counts tables whose shards may be on other nodes. Callers linearize first.
struct ClusterReads: Sendable {
    let database: Database
    let router: LeaderRouter
    let barrier: ReadBarrier

    var peers: ShardPeers { ShardPeers(router: router) }

    /// Like `Database.state(of:)`, with the shards that this node lacks in `remote`. A shard without a reachable holder fails only
    /// the reads that need it.
    func state(of names: [String]?) async throws -> DatabaseState {
        let local = try database.state(of: names)
        guard local.hasMissingShards else { return local }
        var builder = builder(of: names)
        let cut = try await builder.consistent()
        var state = cut.state
        if state.hasMissingShards { state.remote = CutShards(cut, self) }
        return state
    }

    /// The same tables with the rows and bytes of all shards that have a reachable holder.
    func descriptions(of tables: [TableDescription]) async -> [TableDescription] {
        await counts(of: tables).map(\.table)
    }

    /// Like `descriptions(of:)`, with the shards that could not be counted.
    func counts(
        of tables: [TableDescription]
    ) async -> [(table: TableDescription, uncounted: ShardSet)] {
        let names = tables.filter { $0.partitionBy != nil }.map(\.name)
        guard database.isDistributed, !names.isEmpty else { return tables.map { ($0, []) } }
        // Several names are refused if two of them differ only in case.
        var builder = builder(of: names.count == 1 ? names : nil)
        guard let cut = try? await builder.consistent() else {
            return tables.map { table in
                (table, (try? database.demand(of: ScanRequest(table: table.name)))?.missing ?? [])
            }
        }
        return tables.map { table in
            let shardCount = cut.shards(of: table.name).count
            guard shardCount > 0 else { return (table, []) }
            let (rowCount, byteCount) = cut.size(of: .all(shardCount), in: table.name)
            return (
                table.with(rowCount: rowCount, byteCount: byteCount),
                cut.unavailableShards(of: table.name)
            )
        }
    }

    /// Calls `body` with the batches of a request, wherever its shards are. For a pinned snapshot, waits until this node has it.
    func scan(_ request: ScanRequest, _ body: (ArrowRecordBatch) async throws -> Void) async throws
    {
        if let index = request.pinnedIndex { try await barrier.waitUntilApplied(index) }
        try await withHolderStatus {
            var route = ScanRouter(request, self)
            switch try await route.start() {
            case .local(let scan): while let batch = try scan.next() { try await body(batch) }
            case .sharded(var scan):
                while let batch = try await scan.next() { try await body(batch) }
            }
        }
    }

    /// How many rows a request returns; nil if a condition decides it, or a shard is unavailable.
    func rowCount(of request: ScanRequest) async throws -> Int? {
        do throws(DatabaseError) { return try database.rowCount(of: request) } catch {
            guard error.reason == .shardUnavailable else { throw error }
        }
        var builder = builder(of: request)
        let cut =
            if let index = request.pinnedIndex {
                try await builder.pinned(at: index)
            } else {
                try await builder.consistent()
            }
        guard let needed = try database.demand(of: request, in: cut.state)?.needed,
            needed.isDisjoint(with: cut.unavailableShards(of: request.table))
        else { return nil }
        return request.rowCount(outOf: cut.size(of: needed, in: request.table).rowCount)
    }

    func builder(of request: ScanRequest) -> CutBuilder {
        var builder = builder(of: [request.table])
        builder.request = request
        return builder
    }

    private func builder(of names: [String]?) -> CutBuilder {
        CutBuilder(database: database, barrier: barrier, peers: peers, names: names)
    }
}
