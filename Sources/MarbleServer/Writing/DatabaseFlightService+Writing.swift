internal import MarbleCluster
internal import MarbleDB
internal import MarbleFlight
internal import NIOConcurrencyHelpers
internal import NIOCore

extension DatabaseFlightService {
    func writes(_ raft: RaftServer) -> LeaderWrites {
        LeaderWrites(database: database, gate: gate, largePutTurns: largePutTurns, raft: raft)
    }

    /// Proposes a command, and throws the error that its outcome holds, if it failed.
    @discardableResult
    func commit(_ command: ByteBuffer) async throws -> WriteReceipt {
        try await writes(raft()).propose(command)
    }

    /// Drops abandoned staging tables, if this node leads.
    func drop(_ abandoned: inout AbandonedStagingTables) async {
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
    ///   - deadline: how long a leader is waited for.
    ///   - isForwarded: another node passed the stream on to this one as the leader.
    func route(
        table: String, schema: ByteBuffer, isValid: Bool,
        until deadline: ContinuousClock.Instant, isForwarded: Bool
    ) async throws(FlightError) -> PutRoute {
        while true {
            switch try await findLeader(until: deadline, isForwarded: isForwarded) {
            case .there(let client, let endpoint): return .leader(client, endpoint)
            case .here(let raft):
                do {
                    try await catchUp(raft, in: raft.status.term)
                    return .here(
                        try await writer(raft, table: table, schema: schema, isValid: isValid),
                        raft)
                } catch let error as RaftError where error.code == .notLeader {
                    // Creating a table that is there already does no harm, so asking again is safe.
                    try await pauseForLeader(until: deadline)
                } catch {
                    throw FlightError(answering: error)
                }
            }
        }
    }

    /// A leader that has just been elected may not have applied its predecessors' entries yet: waits
    /// for that once a term, so that the catalog is the one that clients have seen.
    func catchUp(_ raft: RaftServer, in term: UInt64) async throws {
        guard barrierTerm.withLockedValue({ $0 }) != term else { return }
        _ = try await raft.readIndex()
        barrierTerm.withLockedValue { $0 = max($0, term) }
    }

    private func writer(
        _ raft: RaftServer, table: String, schema: ByteBuffer, isValid: Bool
    ) async throws -> TableWriter {
        while true {
            let writer = try database.openWriter(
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
