internal import MarbleCluster
internal import MarbleDB
package import MarbleFlight
internal import MarbleJSON
internal import MarbleSQL
internal import MarbleSQLService
internal import NIOConcurrencyHelpers
internal import NIOCore

extension DatabaseFlightService {
    package func listActions(context: FlightCallContext) async throws -> [FlightActionType] {
        ServerAction.allCases.map {
            FlightActionType(type: $0.rawValue, description: $0.declaration.summary)
        } + Self.standardActions + FlightSQLAction.types
    }

    package func doAction(
        _ action: FlightAction, writer: FlightWriter<FlightResult>, context: FlightCallContext
    ) async throws {
        let results = try await answering {
            try await callLog.timing(action.body, action: action.type, context) {
                try await perform(action, context)
            }
        }
        try await writer.write(contentsOf: results)
    }

    private func perform(
        _ action: FlightAction, _ context: FlightCallContext
    ) async throws -> [FlightResult] {
        if isWitness,
            action.type == "sql"
                || FlightSQLAction.types.contains(where: { $0.type == action.type })
        {
            throw await needsTables("SQL")
        }
        if let result = try await CommitRouter(service: self).answer(action, context) {
            return [result]
        }
        if let result = try await performStandard(action, context) { return [result] }
        if let results = try await flightSQL.perform(action, context) {
            return results
        }
        if action.type == "sql" {
            return [try await flightSQL.sql.runAction(action.body, context: context)]
        }
        let kind = try ServerAction(type: action.type)
        try context.require(kind.requiredRole, for: "the action \(kind.rawValue)")
        guard kind.needsLeader || isWitness && kind.needsTables else {
            return try await callLog.auditing(kind, action.body, context) {
                [try await perform(kind, action.body)]
            }
        }
        return try await performOnLeader(kind, action, context)
    }

    /// Carries the action out here if this node leads, else passes it on to the leader.
    func performOnLeader(
        _ kind: ServerAction, _ action: FlightAction, _ context: FlightCallContext
    ) async throws -> [FlightResult] {
        let isForwarded = context.metadata.first(Forwarding.header) != nil
        // The node that the client has asked knows who it is, and has it in its log.
        if isForwarded, context.identity?.role ?? .peer == .peer {
            return try await performOnLeader(kind, action, context, isForwarded: true)
        }
        return try await callLog.auditing(kind, action.body, context) {
            try await performOnLeader(kind, action, context, isForwarded: isForwarded)
        }
    }

    private func performOnLeader(
        _ kind: ServerAction, _ action: FlightAction, _ context: FlightCallContext,
        isForwarded: Bool
    ) async throws -> [FlightResult] {
        let deadline = leaderDeadline
        while true {
            let place: LeaderPlace
            do {
                place = try await findLeader(until: deadline, isForwarded: isForwarded)
            } catch {
                if isForwarded { context.addResponseTrailer(Forwarding.refusedTrailer, "1") }
                throw error
            }
            switch place {
            case .here:
                do {
                    return [try await perform(kind, action.body)]
                } catch let error as RaftError where error.code == .notLeader {
                    // Nothing happened: whoever leads now can be asked.
                    try await pauseForLeader(until: deadline)
                }
            case .there(let client, let endpoint):
                if let results = try await forward(kind, action, to: client, endpoint) {
                    return results
                }
                // The leader may have just died: wait for another one.
                try await pauseForLeader(until: deadline)
            }
        }
    }

    /// Returns nil when the action certainly had no effect, since the leader wasn't reached or doesn't lead.
    func forward(
        _ kind: ServerAction, _ action: FlightAction, to client: FlightClient, _ leader: String
    ) async throws(FlightError) -> [FlightResult]? {
        let response = FlightResponseMetadata()
        var options = FlightCallOptions(responseMetadata: response)
        options.metadata.add(Forwarding.header, String(nodeID))
        do {
            return try await client.doAction(action, options: options)
        } catch {
            let isRefused = response.trailers.first(Forwarding.refusedTrailer) != nil
            if isRefused || error.isUnprocessed { return nil }
            // A status that the leader itself has sent says what became of the action.
            guard error.code == .unavailable, response.trailers.first("grpc-status") == nil else {
                throw error.ofLeader
            }
            throw FlightError(
                .unavailable,
                "the connection to the leader \(leader) broke (\(error.message)): whether"
                    + " \(kind == .writeTables ? "the change" : kind.rawValue) took effect is unknown; \(kind.remedyForUnknownOutcome)",
                reason: .outcomeUnknown, cause: error)
        }
    }

    private func perform(_ kind: ServerAction, _ body: ByteBuffer) async throws -> FlightResult {
        let reader = try JSONObjectReader(text: body, subject: "the body of \(kind.rawValue)")
        let text: ByteBuffer =
            switch kind {
            case .tables: try await listTables(reader)
            case .createTable: try await createTable(reader)
            case .dropTable: try await dropTable(reader)
            case .truncateTable: try await truncateTable(reader)
            case .alterTable: try await alterTable(reader)
            case .writeTables: try await writeTables(reader)
            case .status: try await status(reader)
            case .health: try await health(reader)
            case .metrics: try await metrics(reader)
            case .setLogLevel: try setLogLevel(reader)
            case .settings: try settings(reader)
            case .changeSetting: try changeSetting(reader)
            case .reloadSettings: try await reloadSettings(reader)
            case .transferLeadership: try await transferLeadership(reader)
            case .members: try await members(reader)
            case .addMember: try await addMember(reader)
            case .promoteMember: try await promoteMember(reader)
            case .removeMember: try await removeMember(reader)
            case .replaceMember: try await replaceMember(reader)
            case .pin: try await pin(reader, purpose: .client)
            case .unpin: try await unpin(reader, purpose: .client)
            case .pinBackup: try await pin(reader, purpose: .backup)
            case .unpinBackup: try await unpin(reader, purpose: .backup)
            case .recordBackup: try await backups.recordBackup(reader)
            case .retainLog:
                try await backups.retainLog(
                    reader, of: raft(),
                    byteCountMax: runningConfiguration.withLockedValue { $0.archiveLogByteCountMax }
                )
            case .compact: try await compact(reader)
            case .session: try await session(reader)
            case .cancelStatement: try cancelStatement(reader)
            }
        return FlightResult(body: text)
    }

    /// `cancel_statement`: `{"id"}` → `{"id"}`.
    private func cancelStatement(_ reader: JSONObjectReader) throws -> ByteBuffer {
        var reader = reader
        let given = try reader.count("id")
        try reader.finish()
        guard let id = given.map({ UInt64($0) }) else { throw reader.missing("id") }
        guard sql.running.cancel(id) else {
            throw FlightError(
                .notFound,
                "statement \(id) isn't running on node \(nodeID); the system flight statements lists each node's own"
            )
        }
        return JSONWriter.object { $0.member("id", id) }
    }
}
