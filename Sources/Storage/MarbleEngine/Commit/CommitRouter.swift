package import MarbleDB
internal import MarbleEnvironment
internal import MarbleRaft
internal import MarbleReplication
internal import NIOCore

/// Takes the commits and reservations of statements and transactions to the leader: by a function call if this node leads, else by
/// a `PeerRequest` (`docs/formats/commits.md`). Each request has a number and, except for a release, a commit. Its result is a number.
package struct CommitRouter: Sendable {
    let pipeline: CommitPipeline

    private var node: NodeContext { pipeline.node }

    /// A node that fails while it holds a reservation delays overlapping writes for at most this long.
    static let reservationMillisecondsMax: UInt64 = 300_000

    // MARK: The calling node

    /// Returns how many rows the commit changed; nil if the leader runs a release without commits.
    package func commit(_ commit: Commit, reservation: WriteGate.ReservationID?) async throws
        -> Int64?
    {
        try await call(.commit, reservation ?? 0, commit).map { Int64(clamping: $0) }
    }

    /// Has the leader change a catalog object.
    package func change(_ change: ObjectChange) async throws {
        var commit = Commit(reads: ReadSet(index: 0))
        commit.objectChange = change
        guard node.database.membersHave(change.subject.kind.feature),
            try await call(.commit, 0, commit) != nil
        else {
            throw EngineError(
                .failedPrecondition,
                "a \(change.subject.kind.noun) needs all nodes to run this version; upgrade the others",
                reason: .upgradeRequired)
        }
    }

    /// Has the leader commit a command of upkeep.
    func request(_ command: ByteBuffer) async throws {
        if let leader = node.raft.leaderID, leader != node.id {
            _ = try await node.peers.call(.upkeep, command, at: leader, timeout: .seconds(10))
        } else {
            try await pipeline.commit(command)
        }
    }

    /// Nil if the leader runs a release without reservations.
    func reserve(_ reads: ReadSet, for duration: Duration) async throws -> WriteGate
        .ReservationID?
    {
        try await call(.reserve, UInt64(duration / .milliseconds(1)), Commit(reads: reads))
    }

    /// If this fails, the reservation expires.
    package func release(_ reservation: WriteGate.ReservationID) async {
        _ = try? await call(.release, reservation, nil)
    }

    /// Nil if the leader doesn't know the request.
    private func call(_ request: PeerRequest, _ number: UInt64, _ commit: Commit?) async throws
        -> UInt64?
    {
        try await node.leader.perform(
            "the change", remedy: "check whether the rows were written",
            isLengthy: commit?.staged.isEmpty == false
        ) {
            _ -> UInt64? in
            try await perform(request, number, commit)
        } there: { leader in
            do {
                var answer: ByteBuffer = try await node.peers.call(
                    request, body(number, commit), at: leader, timeout: nil)
                return try Self.number(&answer)
            } catch let error as EngineError where error.code == .unimplemented {
                return nil
            }
        }
    }

    private func body(_ number: UInt64, _ commit: Commit?) throws -> ByteBuffer {
        var body = ByteBuffer(integer: number, endianness: .little)
        guard var commit else { return body }
        var bytes = try commit.encoded()
        if bytes.readableBytes + 1024 > node.messageByteCountMax {
            // Without their keys, the reads take no room.
            commit.reads = commit.reads.widened
            bytes = try commit.encoded()
        }
        body.writeBuffer(&bytes)
        return body
    }

    private static func number(_ bytes: inout ByteBuffer) throws(EngineError) -> UInt64 {
        guard let number = bytes.readInteger(endianness: .little, as: UInt64.self) else {
            throw EngineError(.invalidArgument, "the commit message from another node is truncated")
        }
        return number
    }

    // MARK: The leader

    func answer(_ request: PeerRequest, _ body: ByteBuffer) async throws -> ByteBuffer {
        var body: ByteBuffer = body
        let number: UInt64 = try Self.number(&body)
        let commit: Commit? = request == .release ? nil : try Commit(decoding: body)
        do {
            return ByteBuffer(
                integer: try await perform(request, number, commit), endianness: .little)
        } catch let error as RaftError where error.isLeaderChange {
            throw EngineError(
                .unavailable, "node \(node.id) isn't the leader; try again", reason: .noLeader,
                delivery: .declined)
        }
    }

    private func perform(_ request: PeerRequest, _ number: UInt64, _ commit: Commit?) async throws
        -> UInt64
    {
        defer { if request != .reserve, number != 0 { pipeline.gate.release(number) } }
        guard let commit else { return 0 }
        guard request == .commit else {
            try await pipeline.establishedTerm()
            return try await pipeline.reserve(
                commit.reads, for: .milliseconds(min(number, Self.reservationMillisecondsMax)))
        }
        let writer = CommitWriter(
            commit: commit, reservation: number == 0 ? nil : number, pipeline: pipeline)
        return UInt64(try await writer.write().rowCount)
    }
}
