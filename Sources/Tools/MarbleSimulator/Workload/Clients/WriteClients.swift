internal import MarbleDB
internal import MarbleEngine
internal import MarbleRaft

/// Performs the actions that write rows, and keeps the streams and transactions that stay open.
final class WriteClients: @unchecked Sendable {
    // Unchecked: a simulation has one thread.

    private static let openCountMax: Int = 4

    private let context: WorkloadContext
    /// Those that no action is using.
    private var streams: [WorkloadStream] = []
    private var transactions: [WorkloadTransaction] = []

    init(_ context: WorkloadContext) { self.context = context }

    func perform(
        _ kind: WorkloadPlan.WriteKind, on table: KnownTable, node: SimulatedCluster.Node,
        _ draws: inout WorkloadDraws
    ) async {
        let workerCount: Int = draws.features.contains(.competingWorkers) ? 2 : 1
        switch kind {
        case .put, .conditionalPut:
            let stream = WorkloadStream(to: table, on: node, context, &draws)
            await stream.send(
                count: kind == .put ? draws.pick([1, 2, 4, 8]) : 1,
                condition: kind == .put ? nil : context.condition(on: table.name, &draws))
            stream.close()
        case .openStream: await advance(WorkloadStream(to: table, on: node, context, &draws), by: 1)
        case .continueStreams:
            await withDiscardingTaskGroup { group in
                for stream in exchange(&streams, with: []) {
                    let count: Int = draws.pick([1, 1, 2, 5])
                    group.addTask { await self.advance(stream, by: count) }
                }
            }
        case .retriedPut:
            let sequence: Int = context.makeID()
            for node in [node, draws.pickIfAny(context.cluster.nodes) ?? node] {
                let stream = WorkloadStream(to: table, on: node, context, &draws)
                await stream.send(sharedSequence: sequence)
                stream.close()
            }
        case .writeTables: await writeTables(beginningWith: table, node: node, &draws)
        case .statement: await WorkloadTransaction(on: table, node: node, context)?.finish(&draws)
        case .contendedStatements:
            let others = (0..<draws.pick([1, 2, 3])).map { _ in
                draws.pickIfAny(context.cluster.nodes) ?? node
            }
            await withDiscardingTaskGroup { [draws] group in
                for node in [node] + others {
                    let statement = WorkloadStatement(on: table.name, node: node, context, draws)
                    group.addTask { await statement.run() }
                }
            }
        case .begin:
            guard let transaction = await WorkloadTransaction(on: table, node: node, context) else {
                return
            }
            transactions =
                transactions.suffix(Self.openCountMax - workerCount)
                + Array(repeating: transaction, count: workerCount)
        case .commit: for _ in 0..<workerCount { await transactions.popLast()?.finish(&draws) }
        }
    }

    func close() {
        for stream in exchange(&streams, with: []) { stream.close() }
        transactions = []
    }

    private func advance(_ stream: WorkloadStream, by count: Int) async {
        guard await stream.send(count: count), streams.count < Self.openCountMax else {
            return stream.close()
        }
        streams.append(stream)
    }

    private func writeTables(
        beginningWith first: KnownTable, node: SimulatedCluster.Node, _ draws: inout WorkloadDraws
    ) async {
        var tables: [KnownTable] = [first]
        // The model tests UNIQUE after each write, and the database may do so only after the last.
        if let second = context.tables[draws.pick(WorkloadPlan.tables)],
            second.name != first.name || !draws.features.contains(.unique)
        {
            tables.append(second)
        }
        let writes: [(table: String, batch: ModelBatch)] = tables.map { table in
            let operation: ModelBatch.Operation = draws.pick([
                .upsert, .insert, table.definition.isKeyed ? .delete : .upsert,
            ])
            return (
                table.name,
                draws.batch(
                    operation, draws.columns(of: table.definition, for: operation),
                    for: table.definition)
            )
        }
        let condition: ClaimTicket? =
            draws.oneIn(2) ? context.condition(on: draws.pick(WorkloadPlan.tables), &draws) : nil
        var extras: WriteExtras = WriteExtras()
        extras.positions = await context.positionChanges(on: node, &draws)
        if draws.uses(.positions), draws.oneIn(4) {
            extras.truncated = Set(tables.map(\.name)).sorted()
        }
        await context.apply(
            .write(
                writes.map { TableWrite($1, to: $0) }, unchangedSince: condition?.index,
                tables: condition.map { [$0.table] }, extras: extras),
            meaning: WriteTablesRequest(
                writes: writes, knownAt: first.index, condition: condition, extras: extras),
            on: node)
    }
}

extension WorkloadContext {
    /// Advances or removes a position as a node has it, which may be outdated. Some changes also pause a table's expiry.
    func positionChanges(on node: SimulatedCluster.Node, _ draws: inout WorkloadDraws) async
        -> [PositionChange]
    {
        guard draws.uses(.positions),
            let known = await read("positions", on: node, { $0.node.database.catalog.positions })
        else { return [] }
        let name: String = draws.pick(["first", "second"])
        let expected: String? = draws.oneIn(8) ? nil : known[name]?.value
        let id = draws.oneIn(8) ? nil : makeID()
        let change = PositionChange(name: name, expected: expected, value: id.map { "\($0)" })
        guard let id, id.isMultiple(of: 3) else { return [change] }
        // A lease ends by itself, and one that is too long has no effect, so rows still expire by the end of a run.
        let table = WorkloadPlan.tables[id % WorkloadPlan.tables.count]
        let seconds: [Int64] = [-1, 1, 2, 4, 86400]
        let end = CommitTime(
            microseconds: cluster.wallTime.microseconds + seconds[id % seconds.count] * 1_000_000)
        return [
            change,
            PositionChange(
                name: table, expected: known[table]?.value, value: ExpiryLease.value(until: end)),
        ]
    }
}
