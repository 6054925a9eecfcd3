internal import MarbleCluster
internal import MarbleDB
internal import MarbleFlight
internal import NIOCore
internal import NIOPosix

/// The parts of a pinned snapshot that this node lacks, and the nodes whose pins have them.
struct RemoteSections: Sendable {
    /// `index:u64 shards:u64 part:u8`.
    struct Request: Sendable {
        enum Part: UInt8 {
            /// One list of `ShardMessages` items: the requested shards that the pin has, then each table's rows in them and its name.
            case rowCounts = 0
            /// One message for each chunk of the sections.
            case sections = 1
        }

        var index: RaftIndex
        var shards: ShardSet
        var part: Part

        fileprivate func send(to client: FlightClient) async throws -> FlightReader<FlightData> {
            var bytes = ByteBuffer()
            bytes.writeMultipleIntegers(index, shards.rawValue, part.rawValue, endianness: .little)
            return try await HistoryTicket.sections.read(bytes, at: client)
        }
    }

    /// The rows in the remote shards, by table.
    private(set) var rowCounts: [String: Int] = [:]
    private var suppliers: [Int: RaftNodeID] = [:]
    private let index: RaftIndex
    private let router: LeaderRouter

    /// Finds a node for each missing shard.
    ///
    /// - Throws: `pinNotFound` if only a new pin can have a shard; `shardUnavailable` if a shard has no live holder.
    init(of snapshot: PinnedSnapshot, router: LeaderRouter) async throws {
        let index = snapshot.index
        self.index = index
        self.router = router
        var missing = snapshot.missingShards
        var search = ShardSearch(router)
        while !missing.isEmpty {
            let answers = try await search.ask(for: missing) { client, shards in
                try await Self.rowCounts(of: shards, at: index, client)
            }
            guard let answers else { throw failure(for: missing, search) }
            for (node, answer) in answers {
                for shard in answer.shards.shards { suppliers[shard] = node }
                missing.subtract(answer.shards)
                rowCounts.merge(answer.rowCounts, uniquingKeysWith: +)
            }
        }
    }

    private func failure(for shards: ShardSet, _ search: ShardSearch) -> FlightError {
        let view = router.directory.view
        let unheld = ShardSet(
            shards: shards.shards.filter {
                (view?.holders(of: $0) ?? []).allSatisfy(search.hasFailed)
            })
        guard unheld.isEmpty else {
            return search.outage(of: unheld) ?? router.directory.unavailable(unheld)
        }
        return FlightError(
            .notFound,
            "no reachable node has \(shards) in the pinned snapshot at index \(index), because the nodes that had it have failed or restarted; pin a new snapshot",
            reason: .pinNotFound)
    }

    static func encode(_ shards: ShardSet, rowCounts: [String: Int]) -> ByteBuffer {
        ShardMessages.encode(
            [(shards.rawValue, ByteBuffer())]
                + rowCounts.map { (UInt64($0.value), ByteBuffer(string: $0.key)) })
    }

    private static func rowCounts(
        of shards: ShardSet, at index: RaftIndex, _ client: FlightClient
    ) async throws -> (shards: ShardSet, rowCounts: [(String, Int)]) {
        var body = ByteBuffer()
        do {
            let request = Request(index: index, shards: shards, part: .rowCounts)
            for try await message in try await request.send(to: client) { body = message.dataBody }
        } catch let error as FlightError where error.reason == .pinNotFound {
            return ([], [])
        }
        let items = try ShardMessages.items(in: body)
        let held = ShardSet(rawValue: items[0].number)
        guard held.isSubset(of: shards), items.dropFirst().allSatisfy({ $0.number < 1 << 56 })
        else {
            throw HistoryTicket.malformed
        }
        return (held, items.dropFirst().map { (String(buffer: $0.bytes), Int($0.number)) })
    }

    /// The chunks of a missing shard. This call and the source block.
    func section(of shard: Int) throws -> any RaftSnapshotSource {
        guard let node = suppliers[shard] else {
            throw router.directory.unavailable(ShardSet(shard: shard))
        }
        let request = Request(index: index, shards: ShardSet(shard: shard), part: .sections)
        let client = try router.directory.client(of: node)
        let messages = try Source.wait(node, shard) { try await request.send(to: client) }
        return Source(node: node, shard: shard, messages: messages)
    }

    private struct Source: RaftSnapshotSource {
        let node: RaftNodeID
        let shard: Int
        let messages: FlightReader<FlightData>

        func next() throws -> ByteBuffer? {
            try Self.wait(node, shard) {
                var iterator = messages.makeAsyncIterator()
                return try await iterator.next()?.dataBody
            }
        }

        /// Every failure is `unavailable`, because another attempt can select another node.
        static func wait<Value: Sendable>(
            _ node: RaftNodeID, _ shard: Int, for body: @escaping @Sendable () async throws -> Value
        ) throws -> Value {
            do {
                return try MultiThreadedEventLoopGroup.singleton.next().makeFutureWithTask(body)
                    .wait()
            } catch let error as FlightError {
                throw FlightError(
                    .unavailable,
                    "node \(node) failed to send shard \(shard) for the backup: \(error.reasonForNode); try again",
                    cause: error)
            }
        }
    }
}

extension RemoteSections.Request {
    init(_ bytes: ByteBuffer) throws(FlightError) {
        var bytes = bytes
        guard
            let (index, shards, code) = bytes.readMultipleIntegers(
                endianness: .little, as: (UInt64, UInt64, UInt8).self),
            let part = Part(rawValue: code), bytes.readableBytes == 0
        else { throw HistoryTicket.malformed }
        self.init(index: index, shards: ShardSet(rawValue: shards), part: part)
    }
}
