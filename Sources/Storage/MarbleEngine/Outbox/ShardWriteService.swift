internal import MarbleDB
internal import MarbleRaft
internal import MarbleReplication
internal import NIOCore

/// The leaders' side of writes to shards: it parks pieces, commits records and holds links for gateways.
struct ShardWriteService: Sendable {
    typealias Pieces = [(shard: Int, payload: ByteBuffer)]
    typealias Completion = @Sendable (ProposalResults.Results) -> Void

    private struct ParkRequest: Sendable {
        var pieces: Pieces
        var shards: any ShardsPort
        var completion: Completion
    }

    private let pipeline: CommitPipeline
    /// The pieces of all gateways share the rounds of the shards that this node leads, and so its syncs and packets.
    private let proposals: Outbox<ParkRequest>

    var node: NodeContext { pipeline.node }

    init(_ pipeline: CommitPipeline) {
        self.pipeline = pipeline
        proposals = Outbox(pipeline.node) { requests, end in
            let countdown = RequestCountdown(requests.count, end: end)
            for request in requests {
                let owner = ProposalResults(count: request.pieces.count) {
                    [completion = request.completion] in
                    countdown.requestEnded()
                    completion($0)
                }
                request.shards.propose(request.pieces, owner: owner)
            }
        }
    }

    func answer(_ request: PeerRequest, _ body: ByteBuffer) async throws -> ByteBuffer {
        try await withCheckedThrowingContinuation { continuation in
            do { try answer(request, body) { continuation.resume(returning: $0) } } catch {
                continuation.resume(throwing: error)
            }
        }
    }

    /// Unless it throws, it calls `reply` once, on any thread.
    func answer(
        _ request: PeerRequest, _ body: ByteBuffer, reply: @escaping @Sendable (ByteBuffer) -> Void
    ) throws(EngineError) {
        let items: [ShardMessages.Item] = try ShardMessages.items(in: body)
        let streams: [StreamRecords]? =
            request == .commitPieces ? try ShardMessages.streams(in: items) : nil
        let payloads: [ByteBuffer] = streams?.flatMap(\.payloads) ?? items.map(\.bytes)
        let complete: Completion = { reply(ShardMessages.encode($0)) }
        func refuse(_ error: RaftError) { complete(payloads.map { _ in .failure(error) }) }
        guard let shards = node.raft.shards else { return refuse(.notLeading) }
        guard request != .holdPieces else {
            shards.hold(payloads.flatMap { RaftLinks.split($0)?.trailer.links ?? [] })
            return reply(ByteBuffer())
        }
        // In a log, such an item would stop the replicas.
        for payload in payloads {
            let flaw: String? =
                request == .park
                ? CommandValidator.flaw(ofPiece: payload) : CommandValidator.flaw(ofRecord: payload)
            guard let flaw else { continue }
            return refuse(
                RaftError(
                    .malformed,
                    "nothing was written, because \(flaw); run the same version on all nodes"))
        }
        if let streams { return commit(streams, completion: complete) }
        park(items.map { (Int(clamping: $0.number), $0.bytes) }, in: shards, completion: complete)
    }

    func park(_ pieces: Pieces, in shards: any ShardsPort, completion: @escaping Completion) {
        proposals.add(
            ParkRequest(pieces: pieces, shards: shards, completion: completion),
            byteCount: pieces.reduce(0) { $0 + $1.payload.readableBytes })
    }

    /// Proposes each stream's records by themselves, so that a refusal affects no other stream. `completion` is called on any
    /// thread, but never within this call.
    func commit(_ streams: [StreamRecords], completion: @escaping Completion) {
        let count: Int = streams.reduce(0) { $0 + $1.payloads.count }
        guard let term = node.raft.leadingTerm else {
            node.runtime.spawn { completion(Array(repeating: .failure(.notLeading), count: count)) }
            return
        }
        let results = ProposalResults(count: count, completion: completion)
        var token: UInt64 = 0
        for stream in streams {
            var proposal = Proposal(
                stream.payloads, firstToken: token, preparedAt: stream.preparedAt)
            (proposal.haveLinks, proposal.keyHashes) = (true, stream.keyHashes)
            token = proposal.tokens.upperBound
            Proposer(pipeline, term: term).submit(proposal, owner: results)
        }
    }
}
