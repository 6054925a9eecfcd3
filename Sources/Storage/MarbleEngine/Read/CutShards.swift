internal import MarbleArrow
internal import MarbleDB
internal import MarbleRaft
internal import MarbleReplication
internal import NIOCore
internal import Synchronization

/// The shards of a cut that are on other nodes, for SQL statements and transactions.
final class CutShards: RemoteShards {
    /// Only the sizes that it knows change.
    private let sizedCut: Mutex<ShardCut>
    /// This node's part of the cut, by the tables' own names.
    private let state: DatabaseState
    private let reads: ReadView
    private let failure: @Sendable (EngineError) -> any Error

    init(_ cut: ShardCut, reads: ReadView, failure: @escaping @Sendable (EngineError) -> any Error)
    {
        sizedCut = Mutex(cut)
        (state, self.reads, self.failure) = (cut.local, reads, failure)
    }

    private var cut: ShardCut { sizedCut.withLock { $0 } }

    func hasShards(of table: String) -> Bool {
        state.coverage(of: table)?.shards.missing.isEmpty == false
    }

    func fetchRowCounts(of tables: [String]?) async {
        let peers = ShardPeers(
            context: reads.node, tableCount: tables?.count ?? reads.database.catalog.tableCount)
        // Except for a catalog query, a statement can do without the counts, and may not need a holder that is slow.
        let answers: [RaftNodeID: CutContents] = await peers.contents(
            .fixCut, CutReference(cut: cut.lease.id, index: state.index, described: tables),
            on: cut.nodes(withoutSizesOf: tables), timeout: peers.timeout / (tables == nil ? 1 : 4))
        sizedCut.withLock { $0.addSizes(answers) }
    }

    func rowCount(of table: String) -> Int? {
        let cut: ShardCut = cut
        let (rowCount, _, uncounted) = cut.size(of: cut.remoteShards(of: table), in: table)
        return uncounted.isEmpty ? rowCount : nil
    }

    func scan(_ request: ScanRequest, _ body: (ArrowRecordBatch) async throws -> Void) async throws
        -> Int
    {
        precondition(request.order == nil && request.offset == 0, "remote rows have no order")
        guard let shards = try reads.database.reader.demand(of: request, in: state)?.missing,
            !shards.isEmpty
        else { return 0 }
        return try await convertingErrors {
            if request.limit != nil || request.part != nil {
                // The plan divides these among the shards by their row counts.
                await fetchRowCounts(of: [request.table])
            }
            let scan = try await ShardedScan(request, of: shards, in: cut, state: state, reads)
            while let batch = try await scan.next() { try await body(batch) }
            return await scan.finish().summary.rowsScanned
        }
    }

    func query(_ statement: ByteBuffer, on request: ScanRequest) async throws -> [HolderResult]? {
        guard let shards = try reads.database.reader.demand(of: request, in: state)?.missing else {
            return nil
        }
        let query: HolderQuery = HolderQuery(request: request, statement: statement, reads: reads)
        let cut: ShardCut = cut
        return try await convertingErrors {
            let places = try cut.places(of: shards, in: request.table, reads.node.directory)
            let nodes: Set<RaftNodeID> = Set(places.compactMap { $0?.node })
            return try await concurrently(on: nodes) { node in
                let own = ShardSet(shards: places.indices.filter { places[$0]?.node == node })
                return try await query.result(
                    of: ShardSelection(own, of: places.count), at: node, cut: cut.lease.id)
            }.map { try $0.result.get() }
        }
    }

    func rows(withKeys keys: ArrowRecordBatch, of table: String) async throws -> ArrowRecordBatch {
        let (shards, schema) = try state.shards(ofKeys: keys, in: table)
        let wanted = ShardSet(shards: shards).intersection(cut.remoteShards(of: table))
        let batches: [ArrowRecordBatch] = try await convertingErrors {
            let places = try cut.places(of: wanted, in: table, reads.node.directory)
            let rowsByNode = Dictionary(grouping: shards.indices) { places[shards[$0]]?.node }
            return try await withThrowingTaskGroup(of: [ArrowRecordBatch].self) { group in
                for case (let node?, let rows) in rowsByNode.sorted(by: {
                    $0.value[0] < $1.value[0]
                }) {
                    group.addTask {
                        try await self.lookUp(
                            keys.take(rows: rows), of: ShardSet(shards: rows.map { shards[$0] }),
                            in: table, schema: schema, at: node)
                    }
                }
                return try await group.reduce(into: []) { $0 += $1 }
            }
        }
        return batches.count > 1 ? try .concatenate(batches) : batches.first ?? .empty(schema)
    }

    private func convertingErrors<Value>(_ body: () async throws -> Value) async throws -> Value {
        do { return try await body() } catch
            where error is EngineError || error is RemoteRows.Failure
        {
            throw failure(EngineError(answering: error))
        }
    }

    private func lookUp(
        _ keys: ArrowRecordBatch, of shards: ShardSet, in table: String, schema: ArrowSchema,
        at node: RaftNodeID
    ) async throws -> [ArrowRecordBatch] {
        var batches: [ArrowRecordBatch] = []
        let byteCountMax = min(1 << 20, reads.node.messageByteCountMax / 2)
        for part in keys.parts(byteCountMax: byteCountMax) {
            var rows = try await RemoteRows(
                .lookUp(table: table, keys: StreamMessage(batch: part), cut: cut.lease.id),
                of: shards,
                at: node, schema: schema, reads.peers)
            while let batch = try await rows.next() { batches.append(batch) }
        }
        return batches
    }
}
