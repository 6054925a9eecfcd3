internal import MarbleDB
internal import MarbleEngine
internal import MarbleRaft
internal import MarbleReplication
internal import NIOCore

/// Creates, replaces, renames and drops tables and views.
struct CatalogClient {
    let context: WorkloadContext
    let node: SimulatedCluster.Node

    func perform(
        _ kind: WorkloadPlan.CatalogKind, on table: KnownTable, _ draws: inout WorkloadDraws
    ) async {
        switch kind {
        case .recreate: if await send(.drop(table.name)) { await create(table.name, &draws) }
        case .truncate: await send(.truncate(table.name))
        case .compact: await send(.compact(table.name))
        case .swap:
            let (first, second, aside): (String, String, String) = (
                WorkloadPlan.tables[0], WorkloadPlan.tables[1], "aside"
            )
            if context.tables[aside] != nil { await send(.drop(aside)) }
            for (name, other) in [(first, aside), (second, first), (aside, second)] {
                guard await send(.rename(name, to: other)) else { return }
            }
        case .publish: await replace(table, &draws)
        case .adoptShards:
            // The recovery of a lost shard may lose rows, which the model forbids. So the command names no shard.
            await propose { node in
                node.database.isDistributed
                    ? [node.database.commands.adoptShardsCommand([], nodeID: node.id)] : []
            }
        case .upkeep:
            // The engine's own upkeep runs only every few seconds, so it rarely meets other requests. A rewrite needs two searches.
            await propose { [id = table.outline.id] node in
                var planner = UpkeepPlanner(node.database)
                _ = planner.commands(
                    at: node.runtime.wallTime, uptime: .seconds(60), isLeader: true)
                let commands = planner.commands(
                    at: node.runtime.wallTime, uptime: .seconds(120), isLeader: true)
                // The workload's rows are too narrow for the planner to request a seal.
                let seals = node.database.isDistributed ? [id] : []
                return commands + planner.plannedExpiries.filter(\.views.isEmpty).map(\.command)
                    + seals.compactMap { try? node.database.commands.sealTableCommand(writeID: $0) }
            }
        case .view:
            let (name, other): (String, String) = draws.pick([("v", "w"), ("w", "v")])
            await send(
                .defineView(name, text: "select \(context.makeID())", isReplacing: draws.oneIn(2)))
            await send(draws.pick([.dropView(other), .renameView(name, to: other)]))
        }
    }

    /// Creates a table, and writes its first rows. Returns whether it was created.
    @discardableResult
    func create(_ name: String, _ draws: inout WorkloadDraws) async -> Bool {
        let definition: ModelDefinition = draws.definition(id: context.makeID())
        let knownAt: RaftIndex = context.history.seenIndex
        guard await send(.create(name, definition)) else { return false }
        let stream = WorkloadStream(
            to: name, definition, knownAt: knownAt, on: node, context, &draws)
        await stream.send(count: 3)
        stream.close()
        return true
    }

    /// Like `CREATE OR REPLACE TABLE … AS`, whose query may read the table itself.
    private func replace(_ table: KnownTable, _ draws: inout WorkloadDraws) async {
        let staged: String = StagingTable.name(
            "00000000-0000-0000-0000-\(100_000_000_000 + context.makeID())")
        guard await create(staged, &draws) else { return }
        var request = PublicationRequest(stagingTable: staged, table: table.name)
        var reads = ReadSet(index: table.index)
        if draws.oneIn(2) {
            reads.add(scanOf: table.outline, condition: nil)
            reads.add(settingsOf: table.outline)
            request.source = context.history.claim(
                .reads([], ModelFilter()), on: table.name, at: table.index)
        }
        let commit = Commit(
            reads: reads,
            publication: .init(stagingTable: staged, name: table.name, isReplacing: true))
        let start: WorkloadHistory.Start = context.start(on: node)
        let answer = await node.perform(timeout: WorkloadContext.timeout) {
            try await $0.commits.commit(commit, reservation: nil)
        }
        if !context.record(request, since: start, answer?.map { _ in nil }) {
            await send(.drop(staged))
        }
    }

    /// Has the leader commit commands for which there is no request.
    private func propose(_ commands: @escaping @Sendable (NodeContext) -> [ByteBuffer]) async {
        for node in context.cluster.nodes where node.process.engine?.node.raft.leadingTerm != nil {
            _ = await context.read("upkeep", on: node) { engine in
                for command in commands(engine.node) {
                    _ = try await engine.pipeline.commit(command)
                }
            }
        }
    }

    @discardableResult
    private func send(_ request: CatalogRequest) async -> Bool {
        let change: CatalogChange =
            switch request {
            case .create(let name, let definition):
                .create(
                    table: name, schema: definition.schema,
                    primaryKey: definition.isKeyed ? ModelRow.keyRoles : [])
            case .drop(let name): .drop(table: name)
            case .truncate(let name): .truncate(table: name)
            case .compact(let name): .compact(table: name)
            case .rename(let name, let other): .rename(table: name, to: other)
            case .defineView(let name, let text, let isReplacing):
                .object(
                    .define(
                        CatalogObject(kind: .view, name: name, definition: text),
                        isReplacing: isReplacing))
            case .dropView(let name): .object(.drop(.view, name: name, isCascading: false))
            case .renameView(let name, let other): .object(.renameView(name, to: other))
            }
        return await context.apply(change, meaning: request, on: node)
    }
}
