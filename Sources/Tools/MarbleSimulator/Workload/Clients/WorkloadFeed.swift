internal import MarbleArrow
internal import MarbleDB
internal import MarbleEngine
internal import MarbleEnvironment
internal import MarbleRaft
internal import NIOCore

/// A subscriber that maintains a copy of the rows that match a filter. The copy is compared after every commit that it receives.
final class WorkloadFeed: @unchecked Sendable {
    // Unchecked: a simulation has one thread.

    private let context: WorkloadContext
    private let table: KnownTable
    private let filter: ModelFilter
    private var copy: [ModelRow] = []
    /// Nil until it has a snapshot.
    private var index: RaftIndex?
    private var hasEnded: Bool = false
    private var follower: Task<Void, Never>?

    init?(
        of table: KnownTable, on node: SimulatedCluster.Node, _ context: WorkloadContext,
        _ draws: inout WorkloadDraws
    ) async {
        let drawn: ModelFilter = draws.filter(on: table.definition)
        let canFilter: Bool =
            drawn.usesOnlyKey || !table.definition.isKeyed
            || table.definition.keptChangesSeconds != nil
        (self.context, self.table, filter) = (
            context, table, canFilter && !draws.oneIn(4) ? drawn : ModelFilter()
        )
        if draws.oneIn(2) {
            guard
                let scanned = await ScanClient(context: context, node: node).scan(
                    table, where: filter)
            else { return nil }
            (copy, index) = (scanned.rows, scanned.index)
        }
        if index == nil || draws.oneIn(2) { follow(on: node) }
    }

    /// Subscribes until the next `catchUp`.
    func follow(on node: SimulatedCluster.Node) {
        follower = context.cluster.spawn { await self.receive(on: node, follows: true) }
    }

    /// Returns whether the subscriber can continue.
    func catchUp(on node: SimulatedCluster.Node) async -> Bool {
        follower?.cancel()
        await follower.take()?.value
        if !hasEnded { await receive(on: node, follows: false) }
        return !hasEnded
    }

    private func receive(on node: SimulatedCluster.Node, follows: Bool) async {
        var request = ChangesRequest(table: table.name)
        (request.index, request.includesSnapshot, request.follows) = (index, index == nil, follows)
        request.options.condition = filter.condition(in: table.definition)
        let text: String =
            "node \(node.id): subscribe \(String(decoding: request.json.readableBytesView, as: UTF8.self))"
        context.history.note(text)
        let (sink, start) = (CollectingSink(node), context.start(on: node))
        let answer = await node.perform(timeout: follows ? nil : WorkloadContext.timeout) {
            [request] in try await $0.history.subscribe(request, to: sink)
        }
        do { try consume(sink) } catch { context.cluster.fail("\(text): \(error)") }
        switch answer {
        case .success: compare(at: max(index ?? 0, start.seenIndex), on: node)
        case .failure(let error):
            hasEnded = hasEnded || !error.isCausedByFault
            context.observe(error, of: text, since: start) {
                [table, filter] in Self.reasons(toEnd: table, filter, in: $0)
            }
        case nil: break
        }
    }

    private static func reasons(
        toEnd known: KnownTable, _ filter: ModelFilter, in catalog: ModelCatalog
    ) -> [ErrorReason] {
        let lost: [ErrorReason] = [.changesUnavailable, ErrorReason(.outOfRange)]
        guard let table = catalog.tables[known.name], table.namedAt <= known.index else {
            return lost + catalog.excuses(for: known.name, knownAt: known.index)
        }
        guard table.redefinedAt > known.index else {
            return table.definition.keptChangesSeconds ?? 0 > 1 ? [] : lost
        }
        // The filter may name a column that was renamed before the subscriber's position, or need changes that are no longer kept.
        return lost + [ErrorReason(.invalidArgument)]
            + (filter.usesOnlyKey ? [] : [ErrorReason(.failedPrecondition)])
    }

    /// Rows after the last reported index are discarded, because they are delivered again.
    private func consume(_ sink: CollectingSink) throws {
        var pending: ArraySlice<(index: RaftIndex, operation: ArrowValue, row: ModelRow)> = []
        for (batch, message) in try sink.batches() {
            guard let indexes = batch.column("_index"), let operations = batch.column("_operation")
            else { throw EngineError(.internal, "the changes lack a column") }
            pending += batch.modelRows.enumerated().map {
                (indexes.uint64(at: $0), operations.value(at: $0), $1)
            }
            guard let reported = try message.number("index") else { continue }
            while let change = pending.first, change.index <= reported {
                guard change.index > index ?? 0 else {
                    throw EngineError(.internal, "change \(change.index) is delivered again")
                }
                apply(change.operation, pending.removeFirst().row)
                if pending.first?.index != change.index, change.index < reported {
                    compare(at: change.index, on: sink.node)
                }
            }
            index = reported
            compare(at: reported, on: sink.node)
        }
    }

    private func apply(_ operation: ArrowValue, _ row: ModelRow) {
        switch operation {
        case .text("truncate"): copy = []
        case .text("expire"): copy.removeAll { $0["t", default: .max] < row["t", default: .min] }
        case .text("delete") where !table.definition.isKeyed: copy = copy.subtracting([row])
        default:
            if table.definition.isKeyed {
                copy.removeAll { $0["k"] == row["k"] && $0["id"] == row["id"] }
            }
            if operation != .text("delete") { copy.append(row) }
        }
    }

    private func compare(at index: RaftIndex, on node: SimulatedCluster.Node) {
        // If the table was replaced before the snapshot, the subscriber may have the wrong idea of its key.
        context.history.observe(
            copy, of: table.name, where: filter, at: index, by: "feed", on: node.id,
            ifKeyed: table.definition.isKeyed)
    }
}
