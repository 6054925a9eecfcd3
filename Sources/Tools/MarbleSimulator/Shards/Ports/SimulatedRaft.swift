internal import MarbleEngine
internal import MarbleRaft
internal import MarbleReplication
internal import NIOCore

/// Gives an engine the driver of its node's root.
struct SimulatedRaft: RaftPort {
    let process: ShardProcess

    private var driver: RaftDriver { process.root.driver }

    var nodeID: RaftNodeID { process.id }
    var isWitness: Bool { process.tables == nil }
    var leaderID: RaftNodeID? { process.isRunning ? driver.core.leader : nil }
    var leadingTerm: RaftTerm? {
        process.isRunning && driver.core.role == .leader ? driver.core.term : nil
    }
    var appliedIndex: RaftIndex { driver.appliedIndex }
    var isSpaceLow: Bool { process.log.isSpaceLow }
    var shards: (any ShardsPort)? { process.isRunning ? SimulatedShards(process: process) : nil }

    func distance(to member: RaftNodeID) -> PeerDistance { PeerDistance() }

    func lastIndex() async throws -> RaftIndex {
        try await process.onLoop { driver.core.lastIndex }
    }

    func readIndex() async throws -> RaftIndex {
        try await withUnsafeThrowingContinuation { continuation in
            process.loop.execute {
                guard process.isAlive else {
                    return continuation.resume(throwing: ShardProcess.ended)
                }
                process.root.input { $0.readIndex(now: $1) { continuation.resume(with: $0) } }
            }
        }
    }

    func propose(
        _ payloads: [ByteBuffer], owner: any RaftProposalOwner, firstToken: UInt64,
        in sequence: RaftProposalSequence, haveLinks: Bool
    ) {
        process.loop.execute {
            guard process.isAlive else {
                return owner.proposalsFailed(
                    payloads.indices.map { firstToken + UInt64($0) }, ShardProcess.ended)
            }
            if haveLinks, let term = leadingTerm {
                process.world.checker.countLateness(of: payloads, in: term)
            }
            process.root.input {
                $0.propose(
                    payloads, owner: owner, firstToken: firstToken, in: sequence,
                    haveLinks: haveLinks, now: $1)
            }
            process.world.didStep(process.machine)
        }
    }

    func pieces(of links: [RaftLink], byteCountMax: Int) async throws -> [StoredLinks.Piece] {
        try await readLog { try StoredLinks($0).pieces(of: links, byteCountMax: byteCountMax) }
    }

    func entries(from first: RaftIndex, byteCountMax: Int) async throws -> [RaftEntry] {
        try await readLog { store in
            let log: RaftLogRecovery = try store.recovery(group: NodeProcess.groupID)
            let start: RaftIndex = max(first, log.baseIndex + 1)
            guard start <= log.lastIndex else { return [] }
            return try store.entries(
                group: NodeProcess.groupID, from: start, through: log.lastIndex,
                byteCountMax: byteCountMax)
        }
    }

    /// The log's thread reads after the writes that it was given before.
    private func readLog<Value: Sendable>(
        _ body: @escaping @Sendable (any RaftLogStore) throws -> Value
    ) async throws -> Value {
        let result = Promise<Value>()
        process.log.submit(
            .call { store in do { result.succeed(try body(store)) } catch { result.fail(error) } },
            in: process)
        return try await result.value
    }
}

/// Gives an engine the drivers of its node's shards.
struct SimulatedShards: ShardsPort {
    let process: ShardProcess

    var count: Int { process.shards.count }
    var members: RaftMembers? { process.root.driver.members }
    var pool: ShardPool? { process.pool }
    var rootTerm: RaftTerm? {
        process.root.driver.core.leader == nil ? nil : process.root.driver.core.term
    }
    var leaders: [RaftNodeID?] { leaders { shard, _ in process.routes.leader(of: shard) } }
    var targets: [RaftNodeID?] { leaders(guess: process.routes.target) }

    private func leaders(guess: (Int, ShardPlacement) -> RaftNodeID?) -> [RaftNodeID?] {
        process.shards.enumerated().map { shard, replica in
            let leader: RaftNodeID? = replica.driver.core.leader
            guard let placement = process.placement(of: shard) else { return leader }
            return (placement.replicas.contains(process.id) ? leader : nil)
                ?? guess(shard, placement)
        }
    }

    func endpoint(of member: RaftNodeID) -> String { "node-\(member)" }

    func noteFailure(of node: RaftNodeID, for shard: Int) {
        process.world.meet(.parkingFailed)
        guard let placement = process.placement(of: shard) else { return }
        process.routes.noteFailure(of: node, for: shard, placement)
    }

    func propose(_ pieces: [(shard: Int, payload: ByteBuffer)], owner: any RaftProposalOwner) {
        process.loop.execute {
            for (token, piece) in zip(UInt64(0)..., pieces) {
                guard process.isAlive, process.tables != nil,
                    let replica = process.replica(of: piece.shard)
                else {
                    owner.proposalsFailed(
                        [token], RaftError(.notLeader, "this node doesn't lead the shard"))
                    continue
                }
                replica.input {
                    $0.propose([piece.payload], owner: owner, firstToken: token, now: $1)
                }
                process.world.didStep(process.machine)
            }
        }
    }

    func hold(_ links: [RaftLink]) {
        guard process.world.profile.holdsPieces || process.world.isHealed else { return }
        process.loop.execute { process.coordinator?.hold(links) }
    }

    func recentPayloads(of links: [RaftLink]) async throws -> [ByteBuffer?] {
        try await process.onLoop {
            links.map { process.replica(of: $0.shard)?.driver.recentPayload(of: $0) }
        }
    }
}
