internal import Logging
internal import MarbleArrow
internal import MarbleDB
internal import MarbleEnvironment
internal import MarbleRaft
internal import MarbleReplication
internal import NIOConcurrencyHelpers
internal import NIOCore
internal import Synchronization

/// Has one holder of each shard compute its part of a round's refreshes, and collects the results by view.
final class ShardRound: Sendable {
    typealias View = ShardRefreshRequest.View

    /// What all holders have computed for one view.
    struct Result: Sendable {
        var isCombined: Bool
        var parked: [ParkedWrite] = []
        var partials: WeightedRows?
        /// For a build: the staging tables, by the names of the view's tables. Otherwise it is empty.
        var staged: [String: StagedRowsReference.Part] = [:]
        var isBuild: Bool = false
        var examinedRowCount: Int = 0
    }

    private struct Progress {
        /// Nil once a holder has declined or failed.
        var result: Result?
        var awaited: Set<RaftNodeID>
        /// For a build: what the holders have written to each staging table.
        var sizes: [StagedRowsReference.Part] = []
    }

    /// A holder that stays silent for so long counts as failed.
    private static let patience: Duration = .seconds(4)

    private let views: [View]
    private let holder: ShardRefresher
    /// By view. Appending rows may block.
    private let progress: NIOLockedValueBox<[Progress]>
    /// By view: finishes once nothing more is awaited.
    private let ends: [(stream: AsyncStream<Void>, continuation: AsyncStream<Void>.Continuation)]
    /// Those of the parked pieces, until the round ends.
    private let links: Mutex<[Int: RaftLink]> = Mutex([:])
    private let tasks: Mutex<[Task<Void, Never>]> = Mutex([])

    private var node: NodeContext { holder.parker.node }

    /// - Parameter requests: by holder, with the same views.
    init(_ requests: [RaftNodeID: ShardRefreshRequest], in cut: ShardCut, holder: ShardRefresher) {
        let views = requests.values.first?.views ?? []
        (self.views, self.holder) = (views, holder)
        progress = NIOLockedValueBox(
            views.map {
                Progress(
                    result: Result(isCombined: $0.isCombined, isBuild: $0.stagingTables != nil),
                    awaited: Set(requests.keys),
                    sizes: ($0.stagingTables ?? []).map { _ in StagedRowsReference.Part() })
            })
        ends = views.map { _ in AsyncStream.makeStream() }
        var started = requests.sorted { $0.key < $1.key }.map { id, request in
            node.runtime.spawn { await self.run(request, at: id, in: cut) }
        }
        started.append(node.runtime.spawn { await self.holdPieces() })
        tasks.withLock { [started] in $0 = started }
    }

    /// Stops the holders, and drops the staging tables that no commit has taken. The round must call it when it ends.
    func end() {
        for task in tasks.withLock({ exchange(&$0, with: []) }) { task.cancel() }
        holder.stager.discard(
            views.flatMap { $0.stagingTables ?? [] })
    }

    func includes(_ view: MaterializedView) -> Bool { views.contains { $0.id == view.id } }

    /// Waits for all holders, once for each view that it `includes`. Nil if one of them has declined or failed. It may block.
    func takeResult(of view: MaterializedView) async throws -> Result? {
        guard let number = views.firstIndex(where: { $0.id == view.id }) else { return nil }
        for await _ in ends[number].stream {}
        try Task.checkCancellation()
        guard var result = progress.withLockedValue({ $0[number].result.take() }) else {
            return nil
        }
        result.parked = ParkedWrite.joining(result.parked)
        try result.partials?.finish()
        let sizes = progress.withLockedValue { $0[number].sizes }
        for (position, name) in (views[number].stagingTables ?? []).enumerated()
        where sizes[position].rowCount > 0 {
            guard let part = try? await holder.stager.verified(sizes[position], in: name) else {
                return nil
            }
            result.staged[view.ownTables[position]] = part
        }
        return result
    }

    private func run(_ request: ShardRefreshRequest, at id: RaftNodeID, in cut: ShardCut) async {
        var reason = "the holder has ended its response early"
        do {
            if id == node.id {
                await holder.run(request, in: cut.local) { self.receive($0, from: id) }
            } else {
                let ticket = PeerTicket.refresh(
                    try ByteBuffer(cutMessage: request), cut: cut.lease.id)
                try await Heartbeats.read(
                    .shards, ticket.bytes, at: id, on: node, patience: Self.patience
                ) {
                    self.receive(try ShardRefreshEvent($0), from: id)
                }
            }
        } catch { reason = EngineError(answering: error).message }
        // The lease keeps the cut on the holder.
        withExtendedLifetime(cut) {}
        for number in views.indices { receive(.declined(view: number, reason: reason), from: id) }
    }

    private func receive(_ event: ShardRefreshEvent, from id: RaftNodeID) {
        switch event {

        case .rows(let number, let rows):
            update(number, from: id) { own in
                if own.result?.partials == nil {
                    own.result?.partials = try WeightedRows(schema: rows.schema, in: node.database)
                }
                try own.result?.partials?.append(rows)
            }
        case .finished(let number, let delivery, let count):
            links.withLock { earliest in
                for link in delivery.parked.flatMap(\.links)
                where link.index < earliest[link.shard]?.index ?? .max {
                    earliest[link.shard] = link
                }
            }
            update(number, from: id) { own in
                guard delivery.staged.count == own.sizes.count else {
                    throw EngineError.malformedCutMessage
                }
                for (position, part) in delivery.staged.enumerated() {
                    own.sizes[position].rowCount += part.rowCount
                    own.sizes[position].byteCount += part.byteCount
                }
                own.result?.parked += delivery.parked
                own.result?.examinedRowCount += count
                own.awaited.remove(id)
            }
        case .declined(let number, let reason):
            update(number, from: id) { _ in throw EngineError(.aborted, reason) }
        }
    }

    /// Changes a view that awaits a holder. After an error, it awaits none, and has no result.
    private func update(
        _ number: Int, from id: RaftNodeID, _ change: (inout Progress) throws -> Void
    ) {
        let hasEnded = progress.withLockedValue { all in
            guard all.indices.contains(number), all[number].awaited.contains(id) else {
                return false
            }
            do { try change(&all[number]) } catch {
                all[number] = Progress(result: nil, awaited: [])
                node.logger.info(
                    "a holder has not computed its part of a refresh",
                    metadata: [
                        "holder": "\(id)", "reason": "\(EngineError(answering: error).message)",
                    ])
            }
            return all[number].awaited.isEmpty
        }
        if hasEnded { ends[number].continuation.finish() }
    }

    /// Keeps the shards from discarding the pieces of quick holders while the round waits for others.
    private func holdPieces() async {
        while (try? await node.runtime.sleep(for: node.electionTimeout / 2)) != nil {
            holder.parker.router.hold(links.withLock { $0.values.sorted { $0.shard < $1.shard } })
        }
    }
}
