internal import MarbleCluster
internal import MarbleDB
internal import MarbleFlight
internal import NIOCore

/// Takes a node's writes to the leader's log: commands, and the batches of `do_put` streams.
final class WriteService: Sendable {
    let database: Database
    let router: LeaderRouter
    let barrier: ReadBarrier
    let gate: WriteGate
    let budget = WriteBudget()
    let largePutTurns = TurnQueue()
    let puts = OpenPuts()

    /// How long streams may continue after the node was told to stop.
    private static let lastWritesLimit = Duration.seconds(2)

    init(_ database: Database, router: LeaderRouter, barrier: ReadBarrier) {
        self.database = database
        self.router = router
        self.barrier = barrier
        gate = WriteGate(database)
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
        LeaderWrites(database: database, gate: gate, largePutTurns: largePutTurns, raft: raft)
    }

    /// Proposes a command, and throws the error that its outcome holds, if it failed.
    @discardableResult
    func commit(_ command: ByteBuffer) async throws -> WriteReceipt {
        try await leaderWrites(router.raft()).propose(command)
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
        while true {
            switch try await router.findLeader(until: deadline, isForwarded: isForwarded) {
            case .there(let client, let endpoint): return .leader(client, endpoint)
            case .here(let raft):
                do {
                    guard let term = raft.leadingTerm else { continue }
                    try await barrier.catchUp(raft, in: term)
                    let writer = try await writer(
                        raft, table: table, schema: schema, isValid: isValid)
                    guard tableID ?? writer.writeID == writer.writeID else {
                        throw FlightError(
                            .notFound,
                            "table \"\(table)\" was dropped or altered while the stream was open; check its columns, then write again",
                            reason: .tableAltered)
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

    private func writer(
        _ raft: RaftServer, table: String, schema: ByteBuffer, isValid: Bool
    ) async throws -> TableWriter {
        while true {
            let writer = try database.commands.openWriter(
                table: table, schemaMessage: schema,
                canAlter: raft.memberFeatures.contains(.writeStreams))
            guard isValid, let preparation = writer.preparation else { return writer }
            do {
                try await commit(preparation.command)
            } catch let error as DatabaseError where error.code == .alreadyExists {
                // Another stream was faster, with other types perhaps: the rows become the table's.
            }
        }
    }
}
