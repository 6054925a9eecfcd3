internal import MarbleDB
internal import MarbleJSON
internal import MarbleRaft
internal import MarbleReplication
internal import MarbleStore
internal import NIOCore

/// Serves a pinned snapshot to `marble backup`, with the shards that this node lacks from the nodes whose pins have them.
///
/// A request to another node is `index:u64 shards:u64 part:u8`.
struct BackupStream: Sendable {
    private enum Part: UInt8 {
        /// One list of `ShardMessages` items: the requested shards that the pin has, then each table's rows in them and its name.
        case rowCounts = 0
        /// One message for each chunk of the sections.
        case sections = 1
    }

    private static let batchByteCount: Int = 64 << 10

    private let node: NodeContext
    private let snapshot: PinnedSnapshot

    init(at index: RaftIndex, on node: NodeContext) async throws {
        try await node.barrier.waitUntilApplied(index)
        (self.node, snapshot) = (node, try node.database.pinnedSnapshot(at: index))
    }

    func write(to sink: any MessageSink) async throws {
        try await waitForJournals()
        let (suppliers, rowCounts) = try await findMissingShards()
        let summary: ByteBuffer = JSONWriter.object { writer in
            writer.member("index", snapshot.index)
            writer.member("term", snapshot.term)
            writer.key("tables")
            writer.array(snapshot.tables) { writer, table in
                writer.object { writer in
                    writer.member("table", table.name)
                    writer.member("rows", table.rowCount + rowCounts[table.name, default: 0])
                }
            }
        }
        try await sink.write(StreamMessage(appMetadata: summary))
        let file = PinnedSnapshot.FileEncoder(snapshot)
        @Sendable func send(_ chunk: ByteBuffer) async throws {
            if let bytes = file.add(chunk) { try await sink.write(StreamMessage(body: bytes)) }
        }
        try await stream(snapshot.write) {
            if case .chunk(let chunk) = $0 { chunk.readableBytes } else { Self.batchByteCount }
        } to: { content, _ in
            switch content {
            case .chunk(let chunk): try await send(chunk)
            case .missing(let shard): try await relay(shard, from: suppliers[shard], to: send)
            }
        }
        try await sink.write(StreamMessage(body: file.finish()))
    }

    /// Sends another node a part of a pinned snapshot.
    static func answer(_ request: ByteBuffer, _ node: NodeContext, to sink: any MessageSink)
        async throws
    {
        var request: ByteBuffer = request
        guard
            let (index, bits, code) = request.readMultipleIntegers(
                endianness: .little, as: (UInt64, UInt64, UInt8).self),
            let part = Part(rawValue: code), request.readableBytes == 0
        else { throw EngineError.malformedHistoryMessage }
        let backup: BackupStream = try await BackupStream(at: index, on: node)
        let (snapshot, shards) = (backup.snapshot, ShardSet(rawValue: bits))
        switch part {
        case .rowCounts:
            try await backup.waitForJournals()
            let held: ShardSet = shards.subtracting(snapshot.missingShards)
            let rowCounts = try held.isEmpty ? [:] : snapshot.sections(of: held).rowCounts
            let items = rowCounts.sorted(by: <).map { (UInt64($1), ByteBuffer(string: $0)) }
            let body: ByteBuffer = ShardMessages.encode([(held.rawValue, ByteBuffer())] + items)
            try await sink.write(StreamMessage(body: body))
        case .sections:
            try await backup.stream(snapshot.sections(of: shards).write) {
                $0.readableBytes
            } to: {
                try await sink.write(StreamMessage(body: $0), isFollowed: $1)
            }
        }
    }

    private func waitForJournals() async throws {
        guard snapshot.awaitsJournals else { return }
        try await stream { [snapshot] (_: (Int) throws -> Void) in
            try snapshot.waitForJournals()
        } byteCount: { _ in
            0
        } to: { _, _ in
        }
    }

    /// `body` may block, as files may still be written. Each shard of each table has a few small chunks, so they change threads in batches.
    private func stream<Value: Sendable>(
        _ body: @escaping @Sendable ((Value) throws -> Void) throws -> Void,
        byteCount: @escaping @Sendable (Value) -> Int,
        to consume: @escaping @Sendable (Value, _ isFollowed: Bool) async throws -> Void
    ) async throws {
        do {
            try await node.runtime.makeWorker(name: "marble-backup").stream {
                (emit: ([Value]) throws -> Void) in
                var (batch, size): ([Value], Int) = ([], 0)
                try body { value in
                    batch.append(value)
                    size += byteCount(value)
                    guard size >= Self.batchByteCount else { return }
                    try emit(batch)
                    (batch, size) = ([], 0)
                }
                try emit(batch)
            } to: { (batch: [Value]) in
                for (number, value) in zip(1..., batch) {
                    try await consume(value, number < batch.count)
                }
            }
        } catch let error as StoreError {
            throw EngineError(
                error.code == .noSpace ? .resourceExhausted : .unavailable,
                "node \(node.id) can't flush the newest rows to table files for the backup: \(error.message)",
                reason: error.code == .noSpace ? .diskFull : nil,
                cause: error)
        }
    }

    // MARK: The shards of other nodes

    private func request(_ part: Part, of shards: ShardSet) -> ByteBuffer {
        var bytes = ByteBuffer()
        bytes.writeMultipleIntegers(
            snapshot.index, shards.rawValue, part.rawValue, endianness: .little)
        return bytes
    }

    /// Returns a node for each missing shard, and the rows in those shards by table.
    private func findMissingShards() async throws -> ([Int: RaftNodeID], [String: Int]) {
        var (suppliers, rowCounts): ([Int: RaftNodeID], [String: Int]) = ([:], [:])
        var missing: ShardSet = snapshot.missingShards
        var search = ShardSearch(node)
        while !missing.isEmpty {
            let answers = try await search.ask(.sections, for: missing) {
                request(.rowCounts, of: $0)
            } decode: { messages in
                let items = try ShardMessages.items(in: messages.last?.body ?? ByteBuffer())
                let (held, tables) = (ShardSet(rawValue: items[0].number), items.dropFirst())
                guard held.isSubset(of: missing), tables.allSatisfy({ $0.number < 1 << 56 })
                else { throw EngineError.malformedHistoryMessage }
                missing.subtract(held)
                for (count, name) in tables {
                    rowCounts[String(buffer: name), default: 0] += Int(count)
                }
                return held
            }
            guard let answers else { throw failure(for: missing, search) }
            for (supplier, held) in answers {
                for shard in held.shards { suppliers[shard] = supplier }
            }
        }
        return (suppliers, rowCounts)
    }

    /// `shardUnavailable` if a shard has no live holder; `pinNotFound` if only a new pin can have it.
    private func failure(for shards: ShardSet, _ search: ShardSearch) -> EngineError {
        let view = node.directory.view
        let unheld = ShardSet(
            shards: shards.shards.filter {
                (view?.holders(of: $0) ?? []).allSatisfy(search.hasFailed)
            })
        guard unheld.isEmpty else {
            return search.outage(of: unheld) ?? node.directory.unavailable(unheld)
        }
        return EngineError(
            .notFound,
            "no reachable node has \(shards) in the pinned snapshot at index \(snapshot.index), because the nodes that had it have failed or restarted; pin a new snapshot",
            reason: .pinNotFound)
    }

    /// Every failure of the supplier is `unavailable`, because another attempt can select another node.
    private func relay(
        _ shard: Int, from supplier: RaftNodeID?, to send: (ByteBuffer) async throws -> Void
    ) async throws {
        guard let supplier else { throw node.directory.unavailable(ShardSet(shard: shard)) }
        let request: ByteBuffer = request(.sections, of: ShardSet(shard: shard))
        do {
            let source = try await node.peers.read(.sections, request, at: supplier)
            while let message = try await source.next() { try await send(message.body) }
        } catch let error as EngineError {
            throw EngineError(
                .unavailable,
                "node \(supplier) failed to send shard \(shard) for the backup: \(error.message); try again",
                cause: error)
        }
    }
}
