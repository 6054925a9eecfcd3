internal import MarbleDB
internal import MarbleRaft
internal import MarbleReplication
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

    init(_ node: NodeContext) {
        (self.node, database) = (node, node.database)
        thread = node.runtime.makeWorker(name: "marble-verdict")
    }

    private var patience: Duration { max(node.electionTimeout * 3, .seconds(3)) }

    // MARK: The leader

    /// - Returns: the verdicts of all shards that have answered, with nil for a write that must wait for an earlier one; and
    ///   the shards that haven't.
    func collect(_ questions: [Question], from shards: ShardSet, at index: RaftIndex) async -> (
        verdicts: [Verdict?], unavailable: ShardSet
    ) {
        let request = Request(
            questions: questions, index: index, shardCount: database.shardLayout?.shardCount ?? 0)
        var verdicts: [Verdict?] = questions.map { _ in .accepted(rowCount: 0) }
        var left = shards
        var asked: [RaftNodeID: ShardSet] = [:]
        while case let round = assign(left, asked: asked), !round.isEmpty {
            asked.merge(round) { $0.union($1) }
            await withTaskGroup(of: (ShardSet, [Verdict?]?).self) { tasks in
                for (holder, shards) in round.sorted(by: { $0.key < $1.key }) {
                    tasks.addTask { (shards, try? await ask(holder, request, shards: shards)) }
                }
                for await case (let shards, let answers?) in tasks
                where answers.count == questions.count {
                    left.subtract(shards)
                    verdicts = zip(verdicts, answers).map { known, answer in
                        answer.flatMap { known?.merged(with: $0) }
                    }
                }
            }
        }
        return (verdicts, left)
    }

    /// Prefers this node, and then a shard's leader, which certainly has the pieces.
    private func assign(_ shards: ShardSet, asked: [RaftNodeID: ShardSet]) -> [RaftNodeID: ShardSet]
    {
        let leaders = node.raft.shards?.leaders ?? []
        let skipped = database.skippedShards ?? []
        var round: [RaftNodeID: ShardSet] = [:]
        for shard in shards.shards {
            let likely = node.directory.likelyHolders(of: shard)
            let leader = likely.filter { leaders.dropFirst(shard).first == $0 }
            let nodes = (skipped[shard] ? [] : [node.id]) + leader + likely
            guard let holder = nodes.first(where: { asked[$0]?[shard] != true }) else { continue }
            round[holder, default: []][shard] = true
        }
        return round
    }

    private func ask(_ holder: RaftNodeID, _ request: Request, shards: ShardSet) async throws
        -> [Verdict?]
    {
        guard holder != node.id else { return try await verdicts(on: request, shards: shards) }
        var body = try encode(request, shards: shards, widensReads: false)
        if body.readableBytes + 1024 > node.messageByteCountMax {
            body = try encode(request, shards: shards, widensReads: true)
        }
        // A second for each 256 KiB suffices on a shared link of 10 Mbit/s.
        let timeout: Duration = patience + .seconds(body.readableBytes >> 18) + rewriteTime(request)
        let answer: ByteBuffer = try await node.peers.call(
            .check, body, at: holder, timeout: timeout)
        return try ShardMessages.items(in: answer).map {
            $0.number == 0 ? nil : try Verdict(decoding: $0.bytes)
        }
    }

    /// A holder tries a change of columns on its rows.
    private func rewriteTime(_ request: Request) -> Duration {
        request.questions.contains { WriteChecker.rewritesRows($0.payload) } ? .seconds(120) : .zero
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
