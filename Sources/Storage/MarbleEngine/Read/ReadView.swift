package import MarbleArrow
package import MarbleDB
package import MarbleReplication

/// Captures, scans and counts tables, wherever their shards are. A local read is one without remote shards. Callers linearize first.
package struct ReadView: Sendable {
    let node: NodeContext

    package init(_ node: NodeContext) { self.node = node }

    var database: Database { node.database }
    var barrier: ReadBarrier { node.barrier }
    var peers: ShardPeers { ShardPeers(context: node) }

    func watch(_ names: [String]?, includesOrdinaryTables: Bool = true) async throws -> TableWatch {
        try await database.watches.begin(
            names, includesOrdinaryTables: includesOrdinaryTables, offload: node.runtime.offload)
    }

    /// Like `TableReader.state(of:)`, with the shards that this node lacks in `remote`. A shard without a reachable holder fails only
    /// the reads that need it.
    ///
    /// - Parameter failure: converts the errors of `remote`, for modules that don't import the engine.
    package func state(
        of names: [String]?, allowsCaseVariants: Bool = false,
        failure: @escaping @Sendable (EngineError) -> any Error = { $0 }
    ) async throws -> DatabaseState {
        let local = try database.reader.state(of: names, allowsCaseVariants: allowsCaseVariants)
        guard local.hasMissingShards else { return local }
        var builder = CutBuilder(reads: self, names: names, defersSizes: true)
        let cut = try await builder.consistent()
        var state = cut.state
        if state.hasMissingShards {
            state.remote = CutShards(cut, reads: self, failure: failure)
        }
        return state
    }

    /// The same tables with the rows and bytes of all shards that have a reachable holder, and the other shards.
    package func counts(
        of tables: [TableDescription]
    ) async -> [(table: TableDescription, uncounted: ShardSet)] {
        let names = tables.filter { $0.partitionBy != nil }.map(\.name)
        guard database.isDistributed, !names.isEmpty else { return tables.map { ($0, []) } }
        // Releases up to 0.4.0 refuse several names if two of them differ only in case.
        var builder = CutBuilder(reads: self, names: names.count == 1 ? names : nil)
        guard let cut = try? await builder.consistent() else {
            return tables.map { table in
                let demand: ShardDemand? = try? database.reader.demand(
                    of: ScanRequest(table: table.name))
                return (table, demand?.missing ?? [])
            }
        }
        return tables.map { table in
            let shardCount = cut.shardCount(of: table.name)
            guard shardCount > 0 else {
                // A partitioned table that was renamed or dropped meanwhile has only this node's counts.
                guard table.partitionBy != nil, let placements = node.directory.pool?.placements
                else {
                    return (table, [])
                }
                return (table, .all(placements.count))
            }
            let (rowCount, byteCount, uncounted) = cut.size(of: .all(shardCount), in: table.name)
            return (table.with(rowCount: rowCount, byteCount: byteCount), uncounted)
        }
    }

    /// The sizes of some tables with all their shards, by name. A table that is gone or partly unavailable has none.
    package func storedSizes(of names: [String]) async -> [String: StoredSize] {
        var sizes: [String: StoredSize] = [:]
        for name in names { sizes[name] = StoredSize(of: name, in: database) }
        let partitioned = names.filter { sizes[$0]?.isPartitioned == true }
        guard database.isDistributed, !partitioned.isEmpty else { return sizes }
        var builder = CutBuilder(reads: self, names: partitioned, includesStoredSizes: true)
        let cut = try? await builder.consistent()
        for name in partitioned {
            guard let cut, case let count = cut.shardCount(of: name), count > 0,
                case let total = cut.size(of: .all(count), in: name, isStored: true),
                total.uncounted.isEmpty
            else {
                sizes[name] = nil
                continue
            }
            sizes[name]?.setTotals(rowCount: total.rowCount, byteCount: total.byteCount)
        }
        return sizes
    }

    /// Calls `body` with the batches of a request, wherever its shards are. For a pinned snapshot, waits until this node has it.
    package func scan(_ request: ScanRequest, _ body: (ArrowRecordBatch) async throws -> Void)
        async throws
    {
        if let index = request.pinnedIndex { try await barrier.waitUntilApplied(index) }
        var route = ScanRouter(request, self)
        let scan: ScanRouter.Scan = try await route.start()
        while let batch = try await scan.next() { try await body(batch) }
    }

    /// How many rows a request returns; nil if a condition decides it, or a shard is unavailable.
    package func rowCount(of request: ScanRequest) async throws -> Int? {
        do throws(DatabaseError) { return try database.reader.rowCount(of: request) } catch {
            guard error.reason == .shardUnavailable else { throw error }
        }
        var builder = CutBuilder(reads: self, names: [request.table], request: request)
        let cut =
            if let index = request.pinnedIndex {
                try await builder.pinned(at: index)
            } else {
                try await builder.consistent()
            }
        guard let needed = try database.reader.demand(of: request, in: cut.state)?.needed,
            needed.isDisjoint(with: cut.unavailableShards(of: request.table))
        else { return nil }
        return request.rowCount(outOf: cut.size(of: needed, in: request.table).rowCount)
    }
}
