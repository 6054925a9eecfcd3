internal import MarbleDB
internal import MarbleRaft
internal import MarbleReplication
internal import NIOCore
internal import Synchronization

/// Takes the pieces of writes to their shards' leaders, and their commits to the root's: by a function call if this node leads,
/// else by a `PeerRequest`.
struct ShardRouter: Sendable {
    let pipeline: CommitPipeline

    private var node: NodeContext { pipeline.node }

    typealias Completion = @Sendable (ProposalResults.Results) -> Void

    /// A request that takes pieces to another node.
    final class ParkCall: Sendable {
        private let leader: RaftNodeID
        private let shards: [Int]
        /// Nil once the call has ended.
        fileprivate let task = Mutex<Task<Void, Never>?>(nil)

        fileprivate init(leader: RaftNodeID, shards: [Int]) {
            self.leader = leader
            self.shards = shards
        }

        var hasEnded: Bool { task.withLock { $0 == nil } }

        /// Fails the call if one of its shards has another leader, because a node that hangs would answer only after a timeout.
        func cancelIfOutdated(leaders: [RaftNodeID?]) {
            guard shards.contains(where: { leaders[$0] ?? leader != leader }) else { return }
            task.withLock { $0 }?.cancel()
        }
    }

    private static let requestByteCountMax = 4 << 20

    // MARK: The gateway

    /// Sends pieces to their shards. `completion` is called once for each request, on any thread but never within this call.
    ///
    /// - Returns: the requests to other nodes.
    func park(
        _ parcels: [LinkedWriteQueue.Parcel], in shards: any ShardsPort,
        completion: @escaping @Sendable ([LinkedWriteQueue.Parcel], ProposalResults.Results) -> Void
    ) -> [ParkCall] {
        let leaders = shards.targets
        var calls: [ParkCall] = []
        let byteCountMax = min(
            Self.requestByteCountMax, node.messageByteCountMax / 2)
        func send(_ request: [LinkedWriteQueue.Parcel], to leader: RaftNodeID) {
            let pieces = request.map { (shard: $0.shard % leaders.count, payload: $0.payload) }
            @Sendable func complete(_ results: ProposalResults.Results) {
                var failed: ShardSet = []
                for case (let piece, .failure) in zip(pieces, results) {
                    failed[piece.shard] = true
                }
                for shard in failed.shards { shards.noteFailure(of: leader, for: shard) }
                completion(request, results)
            }
            guard leader != node.id else {
                return shards.propose(
                    pieces, owner: ProposalResults(count: pieces.count, completion: complete))
            }
            let items = pieces.map { (number: UInt64($0.shard), bytes: $0.payload) }
            let parkCall = ParkCall(leader: leader, shards: pieces.map(\.shard))
            calls.append(parkCall)
            parkCall.task.withLock { task in
                task = call(.park, items, at: leader) { results in
                    parkCall.task.withLock { $0 = nil }
                    complete(results)
                }
            }
        }
        // A shard without a leader refuses its pieces here, like any shard that this node doesn't lead.
        let byLeader = Dictionary(grouping: parcels) {
            leaders[$0.shard % leaders.count] ?? node.id
        }
        for (leader, parcels) in byLeader.sorted(by: { $0.key < $1.key }) {
            var request: [LinkedWriteQueue.Parcel] = []
            var byteCount = 0
            for parcel in parcels {
                if !request.isEmpty, byteCount + parcel.payload.readableBytes > byteCountMax {
                    send(request, to: leader)
                    (request, byteCount) = ([], 0)
                }
                request.append(parcel)
                byteCount += parcel.payload.readableBytes + 24
            }
            send(request, to: leader)
        }
        return calls
    }

    /// Proposes entries with links to the root, all or none. `completion` is called on any thread, but never within this call.
    func commit(_ payloads: [ByteBuffer], preparedAt: RaftIndex, completion: @escaping Completion) {
        guard let leader = node.raft.leaderID, leader != node.id else {
            return commitHere(payloads, preparedAt: preparedAt, completion: completion)
        }
        call(.commitPieces, payloads.map { (preparedAt, $0) }, at: leader, completion: completion)
    }

    /// Asks the root's leader not to release parked pieces yet. If that fails, they may have to be parked again.
    func hold(_ links: [RaftLink]) {
        guard !links.isEmpty, let leader = node.raft.leaderID, let shards = node.raft.shards else {
            return
        }
        guard leader != node.id else { return shards.hold(links) }
        let trailer = RaftLinks(rootTerm: 0, links: links).appended(to: ByteBuffer())
        call(.holdPieces, [(0, trailer)], at: leader) { _ in }
    }

    @discardableResult
    private func call(
        _ request: PeerRequest, _ items: [ShardMessages.Item], at peer: RaftNodeID,
        completion: @escaping Completion
    ) -> Task<Void, Never> {
        node.runtime.spawn {
            let failure: RaftError
            do throws(EngineError) {
                let body = try await node.peers.call(
                    request, ShardMessages.encode(items), at: peer, timeout: nil)
                return completion(try ShardMessages.results(in: body, count: items.count))
            } catch {
                let endpoint: String = node.raft.endpoint(of: peer)
                failure =
                    error.delivery == .unprocessed
                    ? RaftError(
                        .unavailable, "\(endpoint) can't be reached: \(error.message)")
                    : RaftError(
                        .outcomeUnknown,
                        "the call to the leader \(endpoint) failed (\(error.message)), so the outcome is unknown; write the batch again with a session and the same sequence number, which makes the retry idempotent"
                    )
            }
            completion(items.map { _ in .failure(failure) })
        }
    }

    // MARK: The leaders

    /// Parks pieces, commits entries with links, or holds links for another node.
    func answer(_ request: PeerRequest, _ body: ByteBuffer) async throws -> ByteBuffer {
        let items: [ShardMessages.Item] = try ShardMessages.items(in: body)
        func refusing(_ error: RaftError) -> ByteBuffer {
            ShardMessages.encode(items.map { _ in .failure(error) } as ProposalResults.Results)
        }
        guard let shards = node.raft.shards else { return refusing(.notLeading) }
        guard request != .holdPieces else {
            shards.hold(items.flatMap { RaftLinks.split($0.bytes)?.trailer.links ?? [] })
            return ByteBuffer()
        }
        // In a log, such an item would stop the replicas.
        for (_, bytes) in items {
            let flaw: String? =
                request == .park
                ? CommandValidator.flaw(ofPiece: bytes) : CommandValidator.flaw(ofRecord: bytes)
            guard let flaw else { continue }
            return refusing(
                RaftError(
                    .malformed,
                    "nothing was written, because \(flaw); run the same version on all nodes"))
        }
        let results: ProposalResults.Results = await withCheckedContinuation { continuation in
            let completion: Completion = { continuation.resume(returning: $0) }
            guard request == .park else {
                return commitHere(
                    items.map(\.bytes), preparedAt: items[0].number, completion: completion)
            }
            shards.propose(
                items.map { (Int(clamping: $0.number), $0.bytes) },
                owner: ProposalResults(count: items.count, completion: completion))
        }
        return ShardMessages.encode(results)
    }

    private func commitHere(
        _ payloads: [ByteBuffer], preparedAt: RaftIndex, completion: @escaping Completion
    ) {
        guard let term = node.raft.leadingTerm else {
            node.runtime.spawn { completion(payloads.map { _ in .failure(.notLeading) }) }
            return
        }
        var proposal = Proposal(payloads, preparedAt: preparedAt)
        proposal.haveLinks = true
        Proposer(pipeline, term: term).submit(
            proposal, owner: ProposalResults(count: payloads.count, completion: completion))
    }
}
