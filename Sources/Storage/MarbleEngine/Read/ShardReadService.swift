internal import MarbleArrow
internal import MarbleDB
internal import NIOCore

/// Serves this node's shards to the nodes that answer clients' reads. It never passes a ticket on.
final class ShardReadService: Sendable {
    private let reads: ReadView
    private let tables: ScanService
    private let refresher: ShardRefresher
    private let cuts: LeasedCuts

    private static let batchByteCountMax = 4 << 20

    init(_ reads: ReadView, tables: ScanService, refresher: ShardRefresher) {
        (self.reads, self.tables, self.refresher) = (reads, tables, refresher)
        // A gateway searches for holders, and then waits for them to apply the cut's index.
        cuts = LeasedCuts(watchDuration: reads.peers.timeout * 2, runtime: reads.node.runtime)
    }

    /// Answers one of the requests about cuts.
    func answer(_ request: PeerRequest, _ body: ByteBuffer) async throws -> ByteBuffer {
        switch request {
        case .openCut:
            let opening: CutOpening = try body.cutMessage()
            return try CutContents(await open(opening), described: opening.described).answer
        case .fixCut:
            let reference: CutReference = try body.cutMessage()
            return try CutContents(
                await fix(reference), described: reference.described,
                includesStoredSizes: reference.includesStoredSizes == true
            ).answer
        case .renewCut: cuts.renew((try body.cutMessage() as CutReference).cut)
        default: cuts.close((try body.cutMessage() as CutReference).cut)
        }
        return ByteBuffer()
    }

    func read(_ ticket: ByteBuffer, to sink: any MessageSink) async throws {
        switch try PeerTicket(ticket) {
        case .forwarded(let request): try await tables.writeLocal(request, to: sink)
        case .delegated(let request): try await tables.write(request, to: sink, mayPassOn: false)
        case .scan(let request, let cut):
            let scan = try reads.database.reader.scan(request, of: state(of: cut))
            try await tables.write(.local(scan), request, to: sink, isForClient: false)
        case .query(let request, let statement, let cut):
            try await HolderQuery(request: request, statement: statement, reads: reads)
                .answer(in: state(of: cut), to: sink)
        case .refresh(let request, let cut):
            try await refresher.answer(request.cutMessage(), in: state(of: cut), to: sink)
        case .lookUp(let table, let keys, let cut):
            let state = try state(of: cut)
            let outline = try state.outline(of: table)
            let positions = outline.primaryKey.compactMap(outline.schema.index(of:))
            let keys = try keys.batch(of: outline.schema.select(positions))
            guard !positions.isEmpty, keys.columns.allSatisfy({ $0.nullCount == 0 }) else {
                throw EngineError.malformedCutMessage
            }
            let rows = try reads.database.reader.rows(withKeys: keys, of: table, in: state).rows
            try await sink.gather(StreamMessage(schema: outline.schema))
            for part in rows.parts(byteCountMax: Self.batchByteCountMax) {
                try await sink.gather(StreamMessage(batch: part))
            }
        }
    }

    private func open(_ opening: CutOpening) async throws -> DatabaseState {
        let state: DatabaseState
        switch opening.kind {
        case .watch:
            // A node that lags answers late, so that the gateway chooses another.
            try await reads.barrier.reach(committed: opening.index, in: reads.database)
            let watch = try await reads.watch(
                opening.tables, includesOrdinaryTables: opening.includesOrdinaryTables == true)
            try Task.checkCancellation()
            try cuts.open(opening.cut, as: .watch(watch))
            return watch.first
        case .stale:
            try await reads.barrier.waitUntilApplied(opening.index)
            state = try await reads.watch(opening.tables, includesOrdinaryTables: false).first
        case .pin:
            try await reads.barrier.waitUntilApplied(opening.index)
            state = try reads.database.reader.state(of: opening.tables, pinnedAt: opening.index)
        }
        try Task.checkCancellation()
        try cuts.open(opening.cut, as: .state(state.byOwnNames))
        return state
    }

    private func fix(_ reference: CutReference) async throws -> DatabaseState {
        guard let index = reference.index else { throw EngineError.malformedCutMessage }
        if case .state(let fixed) = cuts.renew(reference.cut), fixed.index == index { return fixed }
        try await reads.barrier.reach(committed: index, in: reads.database)
        guard case .watch(let watch) = cuts.renew(reference.cut),
            let state = try await watch.state(at: index),
            cuts.renew(reference.cut, as: .state(state.byOwnNames)) != nil
        else { throw Self.expired }
        return state
    }

    private func state(of cut: UInt64) throws(EngineError) -> DatabaseState {
        guard case .state(let state) = cuts.renew(cut) else { throw Self.expired }
        return state
    }

    private static let expired = EngineError(
        .unavailable, "the snapshot of this read has expired, or the node has restarted",
        reason: .shardUnavailable)
}
