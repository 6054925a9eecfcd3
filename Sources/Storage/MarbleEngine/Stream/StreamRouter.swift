internal import MarbleDB
internal import MarbleRaft
internal import MarbleReplication
internal import NIOCore

/// Finds out where the batches of a stream go, and for which definition of their table they are encoded.
struct StreamRouter: Sendable {
    enum Route: Sendable {
        /// This node leads in `term`, or the table is partitioned. The writer has its definition as of the index `preparedAt`.
        case here(TableWriter, preparedAt: RaftIndex, term: RaftTerm)
        case leader(RaftNodeID)
    }

    let pipeline: CommitPipeline
    let catalog: CatalogService

    var node: NodeContext { pipeline.node }
    private var database: Database { node.database }

    /// - Parameter preparesTable: whether the table is created or altered if the stream needs that. Otherwise the writer's
    ///   `preparation` specifies what is needed.
    func route(_ request: StreamRequest, preparesTable: Bool, until deadline: Instant) async throws
        -> Route
    {
        if let route = try await gatewayRoute(request) { return route }
        while true {
            if case .there(let leader) = try await node.leader.find(
                until: deadline, isForwarded: request.isForwarded)
            {
                if !database.catalog.hasTable(named: request.table) {
                    try catalog.checkForwardedCreation(schema: request.schema)
                }
                return .leader(leader)
            }
            do {
                let term: RaftTerm = try await pipeline.establishedTerm()
                let declared: ByteBuffer? =
                    try await database.catalog.hasTable(named: request.table)
                    ? nil
                    : node.expressions.resolvingChecks(in: request.schema, table: request.table)
                let (writer, index): (TableWriter, RaftIndex) =
                    preparesTable
                    ? try await catalog.openWriter(
                        table: request.table, schemaMessage: request.schema, creating: declared)
                    : try writer(for: request, creating: declared)
                if writer.isPartitioned, writer.preparation == nil {
                    try await catalog.shardSetup.ensureShards()
                }
                return .here(writer, preparedAt: index, term: term)
            } catch let error as RaftError where error.isLeaderChange {
                // The preparation of a table is idempotent.
                try await node.leader.pause(until: deadline)
            }
        }
    }

    /// The route of a stream that a follower can write to shards itself. Nil if it needs the leader: to create or alter its table,
    /// to create the shards, or to report an error about a table that has changed.
    private func gatewayRoute(_ request: StreamRequest) async throws -> Route? {
        guard !request.isForwarded, !node.raft.isLeader, node.raft.shards?.count ?? 0 > 0 else {
            return nil
        }
        // The table of an open stream may have been renamed.
        guard
            database.catalog.isPartitioned(table: request.table)
                || request.tableID != nil && shardRoute(request) != nil
        else { return nil }
        try await node.barrier.linearize()
        return shardRoute(request)
    }

    private func shardRoute(_ request: StreamRequest) -> Route? {
        guard let (writer, index) = try? writer(for: request), writer.isPartitioned,
            writer.preparation == nil
        else { return nil }
        return .here(writer, preparedAt: index, term: 0)
    }

    private func writer(for request: StreamRequest, creating declared: ByteBuffer? = nil) throws
        -> (TableWriter, RaftIndex)
    {
        let index: RaftIndex = node.appliedIndex
        let (commands, table): (CommandBuilder, String) = (database.commands, request.table)
        if let id = request.tableID {
            return (
                try commands.resumedWriter(
                    table: table, schemaMessage: request.schema, writeID: id), index
            )
        }
        let canAlter: Bool = database.membersHave(.writeStreams)
        return (
            try commands.openWriter(
                table: table, schemaMessage: request.schema, creating: declared, canAlter: canAlter),
            index
        )
    }
}
