internal import MarbleArrow
internal import MarbleDB
internal import MarbleEnvironment
internal import MarbleRaft
internal import MarbleReplication
internal import NIOCore

/// Parks the rows of refreshes in their shards, so that they reach only the nodes that store them.
struct CommitParker: Sendable {
    let node: NodeContext
    let router: ShardRouter

    /// Replicas hold all pieces of a commit in memory while they apply it. This limits those of one node's refreshes in a round.
    static let byteCountMax: Int = 64 << 20

    /// A commit whose large writes are parked, or the same commit if that fails or isn't worth a further round trip.
    func parkingWrites(of given: Commit) async -> Commit {
        let byteCountMin = node.database.drafting.shardRefreshByteCountMin
        guard node.database.isDistributed, given.drafts.isEmpty, !given.writes.isEmpty,
            given.writes.reduce(0, { $0 + $1.rows.byteCount }) >= byteCountMin,
            node.database.mayOptimize(with: .shardRefreshes), let term = node.raft.shards?.rootTerm
        else { return given }
        var commit = given
        guard
            let pieces = try? CommitPieces(
                taking: &commit, in: node.database, byteCountMax: Self.byteCountMax),
            let parked = try? await park(pieces, in: term)
        else { return given }
        commit.parked += parked
        return commit
    }

    /// It doesn't retry, because the caller has another way to commit.
    ///
    /// - Parameter term: the root's term, as some node has seen it before this call.
    func park(_ rows: CommitPieces, in term: RaftTerm) async throws -> [ParkedWrite] {
        guard !rows.pieces.isEmpty else { return [] }
        guard let shards = node.raft.shards,
            rows.writes.allSatisfy({ $0.write.shardCount <= shards.count })
        else { throw EngineError(.unavailable, "node \(node.id) doesn't know all shards yet") }
        var links = try await links(to: rows.pieces, in: shards, term: term)[...]
        return ParkedWrite.joining(
            rows.writes.map { write, count in
                var write = write
                (write.rootTerm, write.links) = (term, Array(links.prefix(count)))
                links.removeFirst(count)
                return write
            })
    }

    private func links(
        to pieces: [(shard: Int, payload: ByteBuffer)], in shards: any ShardsPort, term: RaftTerm
    ) async throws -> [RaftLink] {
        var queue = LinkedWriteQueue()
        queue.append(LinkedWriteQueue.Write(command: ByteBuffer(), pieces: pieces))
        let (answers, continuation) = AsyncStream.makeStream(
            of: ([LinkedWriteQueue.Parcel], ProposalResults.Results).self)
        var iterator = answers.makeAsyncIterator()
        while true {
            let parcels = queue.takeParcels(rootTerm: term)
            if !parcels.isEmpty {
                let submission = PieceSender.Submission(parcels: parcels, shards: shards) {
                    continuation.yield(($0, $1))
                }
                router.pieceSender.send([submission]) {}
            }
            if let trailer = queue.takeCommits().first.flatMap(RaftLinks.split)?.trailer {
                return trailer.links
            }
            guard let (sent, results) = await iterator.next() else { throw CancellationError() }
            for (parcel, result) in zip(sent, results) {
                let entry = try result.get()
                queue.parked(
                    parcel, at: RaftLink(shard: parcel.shard, index: entry.index, term: entry.term))
            }
        }
    }
}
