internal import MarbleDB
internal import MarbleRaft
internal import MarbleReplication
internal import NIOConcurrencyHelpers
internal import NIOCore

/// Gets the verdicts of shards on writes: asks one holder of each on the root's leader, and answers on a holder.
struct VerdictCollector: Sendable {
    /// A proposal, as holders need to know it.
    struct Question: Sendable {
        var payload: ByteBuffer
        var hasLinks: Bool
        /// Of distributed tables only.
        var reads: ReadSet?

        /// With placeholders for its pieces.
        var planned: (write: PlannedWrite, links: [RaftLink]) {
            guard hasLinks, let (command, trailer) = RaftLinks.split(payload) else {
                return (PlannedWrite(command: payload, reads: reads), [])
            }
            return (
                PlannedWrite(command: command, pieces: trailer.links.map(\.placeholder)),
                trailer.links
            )
        }
    }

    /// What holders are asked about: the tables as of an index, which have so many shards.
    private struct Request: Sendable {
        var questions: [Question]
        var index: RaftIndex
        var shardCount: Int
    }

    private let node: NodeContext
    private let database: Database
    private let thread: any BlockingWorker
    private let overdue: NIOLockedValueBox<OverdueHolders> = NIOLockedValueBox(OverdueHolders())

    init(_ node: NodeContext) {
        (self.node, database) = (node, node.database)
        thread = node.runtime.makeWorker(name: "marble-verdict")
    }

    private var patience: Duration { max(node.electionTimeout * 3, .seconds(3)) }

    // MARK: The leader

    func collect(_ questions: [Question], from shards: ShardSet, at index: RaftIndex) async
        -> VerdictPoll.Outcome
    {
        let request = Request(
            questions: questions, index: index, shardCount: database.shardLayout?.shardCount ?? 0)
        let leaders: [RaftNodeID?] = node.raft.shards?.leaders ?? []
        let skipped: ShardSet = database.skippedShards ?? []
        let others: [Int: [RaftNodeID]] =
            WriteChecker.isBulk(questions.lazy.map(\.payload))
            ? shards.shards.reduce(into: [:]) { $0[$1] = otherHolders(of: $1, leaders: leaders) }
            : [:]
        let preferred: [Int: RaftNodeID] = bulkHolders(among: others, leaders: leaders)
        return await VerdictPoll(
            writeCount: questions.count, localNode: node.id,
            holders: { shard in
                [preferred[shard], skipped[shard] ? nil : node.id].compactMap(\.self)
                    + (others[shard] ?? otherHolders(of: shard, leaders: leaders))
            },
            ask: { try await ask($0, request, shards: $1) },
            waitUntilOverdue: { try await waitUntilOverdue($0, request) }
        ).outcome(for: shards)
    }

    /// The root's leader is the busiest node, so it leaves the checks of many rows to a few responsive leaders of shards.
    private func bulkHolders(among holders: [Int: [RaftNodeID]], leaders: [RaftNodeID?]) -> [Int:
        RaftNodeID]
    {
        let candidates: [RaftNodeID] = holders.compactMap { shard, nodes in
            nodes.first == leaders.dropFirst(shard).first ?? nil ? nodes.first : nil
        }
        return HolderCover.assign(holders, to: node.runtime.shuffled(Set(candidates).sorted()))
    }

    /// Prefers the shard's leader, which certainly has the pieces.
    private func otherHolders(of shard: Int, leaders: [RaftNodeID?]) -> [RaftNodeID] {
        let likely: [RaftNodeID] = node.directory.likelyHolders(of: shard)
        let leader: [RaftNodeID] = likely.filter {
            leaders.dropFirst(shard).first == $0
                && node.directory.view?.nodes[$0]?.isStalled != true
        }
        return overdue.withLockedValue { $0.ranked(leader + likely, now: node.runtime.now) }
    }

    /// The delay is generous, because asking a second holder doubles the work of a check that is merely long.
    private func waitUntilOverdue(_ holder: RaftNodeID, _ request: Request) async throws {
        try await node.runtime.sleep(for: max(node.electionTimeout * 2, .seconds(1)))
        let body: ByteBuffer = try body(of: request, shards: [])
        try await node.runtime.sleep(
            for: extraTime(for: request, body: body) + node.raft.longestRoundTrip * 2)
        // By then, a holder that still hangs counts as stalled.
        overdue.withLockedValue { $0.insert(holder, until: node.runtime.now + patience * 12) }
    }

    private func ask(_ holder: RaftNodeID, _ request: Request, shards: ShardSet) async throws
        -> [Verdict?]
    {
        guard holder != node.id else { return try await verdicts(on: request, shards: shards) }
        let body: ByteBuffer = try body(of: request, shards: shards)
        let answer: ByteBuffer = try await node.peers.call(
            .check, body, at: holder, timeout: patience + extraTime(for: request, body: body))
        overdue.withLockedValue { $0.remove(holder) }
        return try ShardMessages.items(in: answer).map {
            $0.number == 0 ? nil : try Verdict(decoding: $0.bytes)
        }
    }

    private func body(of request: Request, shards: ShardSet) throws -> ByteBuffer {
        let body: ByteBuffer = try encode(request, shards: shards, widensReads: false)
        guard body.readableBytes + 1024 > node.messageByteCountMax else { return body }
        return try encode(request, shards: shards, widensReads: true)
    }

    /// A second for each 256 KiB suffices on a shared link of 10 Mbit/s.
    private func extraTime(for request: Request, body: ByteBuffer) -> Duration {
        .seconds(body.readableBytes >> 18) + rewriteTime(request)
    }

    /// A holder tries a change of columns on its rows.
    private func rewriteTime(_ request: Request) -> Duration {
        request.questions.compactMap { WriteChecker.scanTime(of: $0.payload) }.max() ?? .zero
    }

    private func encode(_ request: Request, shards: ShardSet, widensReads: Bool) throws
        -> ByteBuffer
    {
        var head = ByteBuffer()
        head.writeMultipleIntegers(request.index, UInt64(request.shardCount), endianness: .little)
        var items: [ShardMessages.Item] = [(shards.rawValue, head)]
        for question in request.questions {
            let reads = question.reads.map { Commit(reads: widensReads ? $0.widened : $0) }
            items += [
                (question.hasLinks ? 1 : 0, question.payload),
                (0, try reads?.encoded() ?? ByteBuffer()),
            ]
        }
        return ShardMessages.encode(items)
    }

    // MARK: A holder

    func answer(_ body: ByteBuffer) async throws -> ByteBuffer {
        var items = try ShardMessages.items(in: body)
        guard items.count % 2 == 1, items.count > 1,
            let (index, shardCount) = items[0].bytes.readMultipleIntegers(
                endianness: .little, as: (UInt64, UInt64).self)
        else { throw ShardMessages.malformed }
        let questions = try stride(from: 1, to: items.count, by: 2).map { position in
            let reads = items[position + 1].bytes
            return Question(
                payload: items[position].bytes, hasLinks: items[position].number == 1,
                reads: reads.readableBytes == 0 ? nil : try Commit(decoding: reads).reads)
        }
        let request = Request(
            questions: questions, index: index, shardCount: Int(clamping: shardCount))
        let verdicts = try await verdicts(on: request, shards: ShardSet(rawValue: items[0].number))
        return ShardMessages.encode(
            verdicts.map { ($0 == nil ? 0 : 1, $0?.encoded ?? ByteBuffer()) })
    }

    private func verdicts(on request: Request, shards: ShardSet) async throws -> [Verdict?] {
        // After a restore, the leader's index may be that of an entry which is no command.
        if max(database.lastApplied, node.raft.appliedIndex) < request.index,
            try await node.raft.readIndex() < request.index
        {
            throw node.directory.unavailable(shards)
        }
        let planned = request.questions.map(\.planned)
        let links = planned.flatMap(\.links).filter { shards[$0.shard] }
        var pieces = try await pieces(links)[...]
        let writes = planned.map { write, links in
            var write = write
            for (position, link) in links.enumerated() where shards[link.shard] {
                write.pieces[position] = pieces.removeFirst()
            }
            return write
        }
        // A check of a whole table must not delay the verdicts on other writes.
        let thread: any BlockingWorker =
            rewriteTime(request) == .zero ? thread : node.runtime.makeWorker(name: "marble-verdict")
        return try await thread.run { [database] in
            try WriteChecker(database).verdicts(on: writes, shards: shards, of: request.shardCount)
        }
    }

    /// The pieces are committed, so a replica that lacks one gets it soon.
    private func pieces(_ links: [RaftLink]) async throws -> [ByteBuffer] {
        guard !links.isEmpty, let shards = node.raft.shards else { return links.map(\.placeholder) }
        let deadline = node.runtime.now + node.electionTimeout / 4
        var found = try await shards.recentPayloads(of: links)
        while case let missing = found.indices.filter({ found[$0] == nil }), !missing.isEmpty {
            let stored = try await node.raft.pieces(
                of: missing.map { links[$0] }, byteCountMax: .max)
            for case (let position, .found(let payload)) in zip(missing, stored) {
                found[position] = payload
            }
            guard found.contains(where: { $0 == nil }) else { break }
            guard node.runtime.now < deadline else {
                throw node.directory.unavailable(
                    ShardSet(shards: missing.map { links[$0].shard }))
            }
            try await node.runtime.sleep(for: .milliseconds(1))
            found = zip(found, try await shards.recentPayloads(of: links)).map { $0 ?? $1 }
        }
        return found.compactMap(\.self)
    }
}
