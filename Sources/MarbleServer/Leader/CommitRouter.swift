internal import Foundation
internal import MarbleArrow
internal import MarbleArrowNIO
internal import MarbleCluster
internal import MarbleDB
internal import MarbleFlight
internal import MarbleJSON
internal import NIOCore

/// Takes commits and reservations to the leader: by a function call if this node leads, else by an action between peers
/// (`docs/formats/commits.md`).
struct CommitRouter: Sendable {
    let writes: WriteService
    let admin: AdminService

    private var router: LeaderRouter { writes.router }

    /// The actions. Each has a number and, except for `release`, a commit; each is answered with a number.
    private enum Action: String {
        /// The reservation's ID or 0 → how many rows were changed.
        case commit = "marble.commit"
        /// Milliseconds → the reservation's ID.
        case reserve = "marble.reserve"
        /// The reservation's ID → 0.
        case release = "marble.release"
    }

    /// A node that fails while it holds a reservation delays overlapping writes for at most this long.
    private static let reservationMillisecondsMax: UInt64 = 300_000

    // MARK: The calling node

    /// Returns how many rows the commit changed.
    func commit(
        _ commit: Commit, reservation: WriteGate.ReservationID?, _ context: FlightCallContext
    ) async throws -> Int64 {
        guard let rowCount = try await call(.commit, reservation ?? 0, commit) else {
            return try await commitConditionally(commit, context)
        }
        return Int64(clamping: rowCount)
    }

    /// Has the leader change a catalog object.
    func change(_ change: ObjectChange) async throws {
        var commit = Commit(reads: ReadSet(index: 0))
        commit.objectChange = change
        guard writes.database.membersHave(.sqlObjects), try await call(.commit, 0, commit) != nil
        else {
            throw FlightError(
                .failedPrecondition,
                "a \(change.subject.kind) needs all nodes to run this version; upgrade the others",
                reason: .upgradeRequired)
        }
    }

    /// Nil if the leader runs a release without reservations.
    func reserve(_ reads: ReadSet, for duration: Duration) async throws -> WriteGate.ReservationID?
    {
        try await call(.reserve, UInt64(duration / .milliseconds(1)), Commit(reads: reads))
    }

    /// If this fails, the reservation expires.
    func release(_ reservation: WriteGate.ReservationID) async {
        _ = try? await call(.release, reservation, nil)
    }

    /// Nil if the leader doesn't know the action.
    private func call(_ action: Action, _ number: UInt64, _ commit: Commit?) async throws -> UInt64?
    {
        let deadline = router.leaderDeadline
        while true {
            switch try await router.findLeader(until: deadline, isForwarded: false) {
            case .here(let raft):
                if let answer = try await perform(action, number, commit, raft) { return answer }
            case .there(let client, let endpoint):
                let request = FlightAction(type: action.rawValue, body: try body(number, commit))
                do throws(FlightError) {
                    if var answer = try await router.forward(
                        .writeTables, request, to: client, endpoint)?.first?.body
                    {
                        return try Self.number(&answer)
                    }
                } catch {
                    guard error.code == .unimplemented else { throw error }
                    return nil
                }
            }
            try await router.pauseForLeader(until: deadline)
        }
    }

    private func body(_ number: UInt64, _ commit: Commit?) throws -> ByteBuffer {
        var body = ByteBuffer(integer: number, endianness: .little)
        guard var commit else { return body }
        var bytes = try commit.encoded()
        if bytes.readableBytes + 1024 > router.configuration.messageByteCountMax {
            // Without their keys, the reads take no room.
            commit.reads = commit.reads.widened
            bytes = try commit.encoded()
        }
        body.writeBuffer(&bytes)
        return body
    }

    private static func number(_ bytes: inout ByteBuffer) throws(FlightError) -> UInt64 {
        guard let number = bytes.readInteger(endianness: .little, as: UInt64.self) else {
            throw FlightError(.invalidArgument, "the commit message from another node is truncated")
        }
        return number
    }

    /// For a leader that can't validate read sets: the commit is refused if any row of a table that it read has changed.
    private func commitConditionally(_ commit: Commit, _ context: FlightCallContext) async throws
        -> Int64
    {
        guard commit.publication == nil, commit.emptiedTables.isEmpty else {
            throw FlightError(
                .failedPrecondition,
                "this operation requires all nodes to run this version; upgrade the other nodes",
                reason: .upgradeRequired)
        }
        let tables = commit.reads.tablesWithRows
        func writeCondition(_ writer: inout JSONWriter) {
            guard !tables.isEmpty else { return }
            writer.member("unchanged_since", commit.reads.index)
            writer.key("unchanged_tables")
            writer.array(tables) { $0.value($1) }
        }
        let answer: ByteBuffer?
        if commit.writes.count == 1, let write = commit.writes.first {
            // Unlike the action, a stream takes a batch of any size.
            let options = JSONWriter.object { writer in
                writer.member("operation", write.operation.rawValue)
                writeCondition(&writer)
            }
            do throws(FlightError) {
                answer = try await router.leaderClient()
                    .put(write.rows, to: .path([write.table]), appMetadata: options).first?
                    .appMetadata
            } catch {
                guard !error.isAnswer, !error.isUnprocessed, error.code == .unavailable else {
                    throw error.ofLeader
                }
                throw FlightError(
                    .unavailable,
                    "the connection to the leader broke (\(error.message)): whether the change took effect is unknown; \(ServerAction.writeTables.remedyForUnknownOutcome)",
                    reason: .outcomeUnknown, cause: error)
            }
        } else {
            let streams = try commit.writes.map { try $0.rows.base64Stream() }
            let body = JSONWriter.object { writer in
                writer.key("writes")
                writer.array(Array(zip(commit.writes, streams))) { writer, write in
                    writer.object { writer in
                        writer.member("table", write.0.table)
                        writer.member("operation", write.0.operation.rawValue)
                        writer.member("rows", write.1)
                    }
                }
                writeCondition(&writer)
            }
            let action = FlightAction(type: ServerAction.writeTables.rawValue, body: body)
            answer = try await admin.performOnLeader(.writeTables, action, context).first?.body
        }
        return try answer?.writtenRowCount() ?? 0
    }

    // MARK: The leader

    /// Whether an action is one of these.
    static func handles(_ request: FlightAction) -> Bool { Action(rawValue: request.type) != nil }

    /// Answers another node's action; nil for an action that isn't one of these.
    func answer(_ request: FlightAction, _ context: FlightCallContext) async throws -> FlightResult?
    {
        guard let action = Action(rawValue: request.type) else { return nil }
        try context.require(.peer, for: "the action \(action.rawValue)")
        var body = request.body
        let number = try Self.number(&body)
        let commit = action == .release ? nil : try Commit(decoding: body)
        let raft = try router.raft()
        guard !raft.isWitness, let answer = try await perform(action, number, commit, raft) else {
            context.addResponseTrailer(Forwarding.refusedTrailer, "1")
            throw FlightError(
                .unavailable, "node \(router.nodeID) isn't the leader; try again",
                reason: .noLeader)
        }
        return FlightResult(body: ByteBuffer(integer: answer, endianness: .little))
    }

    /// Nil if the action had no effect, because this node no longer leads.
    private func perform(
        _ action: Action, _ number: UInt64, _ commit: Commit?, _ raft: RaftServer
    ) async throws -> UInt64? {
        guard let commit else {
            writes.gate.release(number)
            return 0
        }
        let leaderWrites = writes.leaderWrites(raft)
        do {
            guard let term = raft.leadingTerm else { return nil }
            try await writes.barrier.catchUp(raft, in: term)
            guard action == .commit else {
                let milliseconds = min(number, Self.reservationMillisecondsMax)
                return try await leaderWrites.reserve(
                    commit.reads, for: .milliseconds(milliseconds))
            }
            let receipt = try await leaderWrites.commit(
                commit, reservation: number == 0 ? nil : number, term: term)
            return UInt64(receipt.rowCount)
        } catch let error as RaftError
            where [.notLeader, .superseded, .unavailable].contains(error.code)
        {
            return nil
        }
    }
}

extension ArrowRecordBatch {
    /// The rows as actions accept them.
    func base64Stream() throws(ArrowError) -> String {
        Data(try stream().readableBytesView).base64EncodedString()
    }
}

extension ByteBuffer {
    /// The member `rows` of the JSON with which a write or an action is answered; 0 if it has none.
    func writtenRowCount() throws -> Int64 {
        try JSONValue(parsing: self, subject: "the write's result")["rows"]?.integerValue ?? 0
    }
}
