internal import Logging
internal import MarbleArrow
internal import MarbleCluster
internal import MarbleDB
internal import MarbleFlight
internal import MarbleSQLService
internal import NIOCore
internal import Synchronization

/// Takes a node's writes to the leader's log: commands, and the batches of `do_put` streams.
final class WriteService: Sendable {
    let database: Database
    let router: LeaderRouter
    let barrier: ReadBarrier
    let gate: WriteGate
    let expressions: SQLExpressionEngine
    let budget = WriteBudget()
    let largePutTurns = TurnQueue()
    let puts = OpenPuts()
    let shards: ShardRouter
    let shardSetup: ShardSetup
    private let logger: Logger
    private let streamSeed = Atomic(UInt64.random(in: 0...UInt64(UInt32.max)))

    /// How long streams may continue after the node was told to stop.
    private static let lastWritesLimit = Duration.seconds(2)

    init(
        _ database: Database, router: LeaderRouter, barrier: ReadBarrier,
        expressions: SQLExpressionEngine, logger: Logger
    ) {
        self.expressions = expressions
        self.logger = logger
        self.database = database
        self.router = router
        self.barrier = barrier
        gate = WriteGate(database)
        shards = ShardRouter(database, router: router, gate: gate, barrier: barrier)
        shardSetup = ShardSetup(database: database, router: router, latch: shards.latch)
        Task { [weak router] in
            var warmup = LeaderWarmup()
            while (try? await Task.sleep(for: LeaderWarmup.checkInterval)) != nil, let router {
                warmup.check(router)
            }
        }
        Task { [weak self] in
            var tables = AbandonedStagingTables()
            while (try? await Task.sleep(for: AbandonedStagingTables.idleTimeMax / 12)) != nil {
                guard await self?.drop(&tables) != nil else { return }
            }
        }
    }

    /// Releases the writes that are held back, and ends all streams soon.
    func prepareToStop() {
        gate.releaseAll()
        let error = FlightError(
            .unavailable,
            "node \(router.nodeID) is stopping and accepts no more writes; write to another node")
        Task { [puts] in
            try? await Task.sleep(for: Self.lastWritesLimit)
            puts.end(error)
        }
    }

    func leaderWrites(_ raft: RaftServer) -> LeaderWrites {
        LeaderWrites(
            database: database, gate: gate, shards: shards, largePutTurns: largePutTurns, raft: raft
        )
    }

    /// Proposes a command, and throws the error that its outcome holds, if it failed.
    @discardableResult
    func commit(_ command: ByteBuffer) async throws -> WriteReceipt {
        let creation = TableCreation(command: command)
        if let creation {
            try await expressions.validateExpressions(in: creation.schema, table: creation.name)
        }
        let receipt = try await leaderWrites(router.raft()).propose(command)
        if let creation { await created(creation) }
        return receipt
    }

    private func created(_ table: TableCreation) async {
        if !table.unknownOptions.isEmpty {
            logger.warning(
                "a new table has unknown options, which have no effect",
                metadata: [
                    "table": "\(table.name)",
                    "options": "\(table.unknownOptions.joined(separator: ", ").prefix(256))",
                ])
        }
        // The table exists either way. If this fails, its first stream tries again, and reports why.
        if table.isPartitioned { try? await shardSetup.ensureShards() }
    }

    /// Consecutive numbers, so that a node's streams take turns among the shards.
    func nextStreamSeed() -> UInt64 { streamSeed.wrappingAdd(1, ordering: .relaxed).newValue }

    /// Throws if a schema asks for options or partitions while the leader may be of a release that would ignore that.
    func checkForwardedCreation(schema: ByteBuffer) throws(FlightError) {
        if !database.membersHave(.streamTables) && TableCreation.asksForOptions(schema)
            || !database.membersHave(.sqlObjects) && TableCreation.asksForConstraints(schema)
        {
            throw FlightError(
                .failedPrecondition,
                "a table with options needs all nodes to run this version; upgrade the others",
                reason: .upgradeRequired)
        }
        guard !database.membersHave(.shards), try router.raft().shards?.count == 0,
            TableCreation.asksForPartitions(schema)
        else { return }
        throw FlightError(
            .failedPrecondition,
            "a partitioned table needs all nodes to run this version; upgrade the others",
            reason: .upgradeRequired)
    }

    /// Drops abandoned staging tables, if this node leads.
    private func drop(_ abandoned: inout AbandonedStagingTables) async {
        let staged = database.tablesIncludingStaged.filter { StagingTable.isName($0.name) }
        for name in abandoned.update(staged.map { ($0.name, $0.changedIndex) }, now: .now) {
            _ = try? await commit(database.dropTableCommand(name: name))
        }
    }

    /// Finds out where a `do_put` stream goes.
    ///
    /// - Parameters:
    ///   - table: the name in the stream's descriptor.
    ///   - schema: the stream's schema message.
    ///   - isValid: whether the stream was checked up to its first batch, and is valid. Then its table is
    ///     created or altered where the stream needs that; else the writer's `preparation` says what is
    ///     needed.
    ///   - tableID: the write ID that the table must have; nil for any.
    ///   - deadline: how long a leader is waited for.
    ///   - isForwarded: another node passed the stream on to this one as the leader.
    func route(
        table: String, schema: ByteBuffer, isValid: Bool, tableID: UInt64?,
        until deadline: ContinuousClock.Instant, isForwarded: Bool
    ) async throws(FlightError) -> PutRoute {
        if !isForwarded,
            let route = try await gatewayRoute(table: table, schema: schema, tableID: tableID)
        {
            return route
        }
        while true {
            switch try await router.findLeader(until: deadline, isForwarded: isForwarded) {
            case .there(let client, let endpoint):
                if !database.hasTable(named: table) { try checkForwardedCreation(schema: schema) }
                return .leader(client, endpoint)
            case .here(let raft):
                do {
                    guard let term = raft.leadingTerm else { continue }
                    try await barrier.catchUp(raft, in: term)
                    let writer: TableWriter? =
                        if let tableID {
                            try database.commands.resumedWriter(
                                table: table, schemaMessage: schema, writeID: tableID)
                        } else {
                            try await writer(raft, table: table, schema: schema, isValid: isValid)
                        }
                    guard let writer else {
                        throw FlightError(
                            .notFound,
                            "table \"\(table)\" was dropped or altered while the stream was open; check its columns, then write again",
                            reason: .tableAltered)
                    }
                    if writer.isPartitioned, writer.preparation == nil {
                        try await shardSetup.ensureShards()
                    }
                    return .here(writer, raft)
                } catch let error as RaftError where error.isLeaderChange {
                    // Creating a table that is there already does no harm, so asking again is safe.
                    try await router.pauseForLeader(until: deadline)
                } catch {
                    throw FlightError(answering: error)
                }
            }
        }
    }

    /// The route of a stream that this node can write to shards itself. Nil if it needs the leader: to create or alter its table,
    /// to create the shards, or to report an error about a table that has changed.
    private func gatewayRoute(
        table: String, schema: ByteBuffer, tableID: UInt64?
    ) async throws(FlightError) -> PutRoute? {
        guard database.isPartitioned(table: table) else { return nil }
        let raft = try router.raft()
        guard !raft.isLeader, raft.shards?.count ?? 0 > 0 else { return nil }
        try await barrier.linearize()
        let writer: TableWriter? =
            if let tableID {
                try? database.commands.resumedWriter(
                    table: table, schemaMessage: schema, writeID: tableID)
            } else {
                try? database.commands.openWriter(
                    table: table, schemaMessage: schema, canAlter: true)
            }
        guard let writer, writer.isPartitioned, writer.preparation == nil else { return nil }
        return .here(writer, raft)
    }

    private func writer(
        _ raft: RaftServer, table: String, schema: ByteBuffer, isValid: Bool
    ) async throws -> TableWriter {
        if isValid { try await shardSetup.prepareForNewTable() }
        while true {
            let writer = try database.commands.openWriter(
                table: table, schemaMessage: schema,
                canAlter: raft.memberFeatures.contains(.writeStreams))
            guard isValid, let preparation = writer.preparation else { return writer }
            try await expressions.validateExpressions(
                in: ArrowSchema(preparation.addedColumns), table: table)
            do {
                try await commit(preparation.command)
            } catch let error as DatabaseError where error.code == .alreadyExists {
                // Another stream was faster, with other types perhaps: the rows become the table's.
            }
        }
    }
}
