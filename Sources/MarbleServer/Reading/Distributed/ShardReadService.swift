internal import MarbleArrow
internal import MarbleCluster
internal import MarbleDB
internal import MarbleFlight
internal import NIOCore

/// Serves this node's shards to the nodes that answer clients' reads. It never passes a ticket on.
final class ShardReadService: Sendable {
    private let database: Database
    private let barrier: ReadBarrier
    private let tables: TableReads
    private let cuts: LeasedCuts

    private static let batchByteCountMax = 4 << 20

    init(_ reads: ClusterReads, tables: TableReads) {
        (database, barrier) = (reads.database, reads.barrier)
        self.tables = tables
        // A gateway searches for holders, and then waits for them to apply the cut's index.
        cuts = LeasedCuts(watchDuration: reads.peers.timeout * 2)
    }

    /// Answers another node's action; nil for an action that isn't one of these.
    func answer(
        _ request: FlightAction, _ context: FlightCallContext
    ) async throws -> FlightResult? {
        guard let action = CutAction(rawValue: request.type) else { return nil }
        try context.require(.peer, for: "the action \(action.rawValue)")
        var contents: CutContents?
        switch action {
        case .open: contents = CutContents(try await open(request.body.cutMessage()))
        case .fix: contents = CutContents(try await fix(request.body.cutMessage()))
        case .renew: cuts.renew((try request.body.cutMessage() as CutReference).cut)
        case .close: cuts.close((try request.body.cutMessage() as CutReference).cut)
        }
        return FlightResult(body: try contents.map(ByteBuffer.init(cutMessage:)) ?? ByteBuffer())
    }

    func read(
        _ ticket: FlightTicket, to writer: FlightWriter<FlightData>, _ context: FlightCallContext
    ) async throws {
        try context.require(.peer, for: "a read of shards")
        switch try PeerTicket(ticket) {
        case .forwarded(let request): try await tables.writeLocal(request, to: writer)
        case .delegated(let request): try await tables.writeAsGateway(request, to: writer)
        case .scan(let request, let cut):
            let scan = try database.scan(request, of: state(of: cut))
            try await tables.write(scan, request, to: writer, isForClient: false)
        case .lookUp(let table, let keys, let cut):
            let state = try state(of: cut)
            let outline = try state.outline(of: table)
            let positions = outline.primaryKey.compactMap(outline.schema.index(of:))
            let keys = try keys.batch(of: outline.schema.select(positions))
            guard !positions.isEmpty, keys.columns.allSatisfy({ $0.nullCount == 0 }) else {
                throw FlightError.malformedCutMessage
            }
            let rows = try database.rows(withKeys: keys, of: table, in: state).rows
            try await writer.gather(FlightData(schema: outline.schema))
            for part in rows.parts(byteCountMax: Self.batchByteCountMax) {
                try await writer.gather(FlightData(batch: part))
            }
        }
    }

    private func open(_ opening: CutOpening) async throws -> DatabaseState {
        let state: DatabaseState
        switch opening.kind {
        case .watch:
            // A node that lags answers late, so that the gateway chooses another.
            try await barrier.reach(committed: opening.index, in: database)
            let watch = try await database.watch(opening.tables, includesOrdinaryTables: false)
            try Task.checkCancellation()
            try cuts.open(opening.cut, as: .watch(watch))
            return watch.first
        case .stale:
            try await barrier.waitUntilApplied(opening.index)
            state = try await database.watch(opening.tables, includesOrdinaryTables: false).first
        case .pin:
            try await barrier.waitUntilApplied(opening.index)
            state = try database.state(of: opening.tables, pinnedAt: opening.index)
        }
        try Task.checkCancellation()
        try cuts.open(opening.cut, as: .state(state.byOwnNames))
        return state
    }

    private func fix(_ reference: CutReference) async throws -> DatabaseState {
        guard let index = reference.index else { throw FlightError.malformedCutMessage }
        try await barrier.reach(committed: index, in: database)
        guard case .watch(let watch) = cuts.renew(reference.cut),
            let state = try await watch.state(at: index),
            cuts.renew(reference.cut, as: .state(state.byOwnNames)) != nil
        else { throw Self.expired }
        return state
    }

    private func state(of cut: UInt64) throws(FlightError) -> DatabaseState {
        guard case .state(let state) = cuts.renew(cut) else { throw Self.expired }
        return state
    }

    private static let expired = FlightError(
        .unavailable, "the snapshot of this read has expired, or the node has restarted",
        reason: .shardUnavailable)
}
