internal import MarbleCluster
internal import MarbleDB
internal import MarbleFlight
internal import MarbleRaft
internal import NIOCore

/// One attempt to copy a shard from a holder to this node.
///
/// This node records the shard's writes, the holder then captures its rows, and the recorded writes bring that capture up to date.
/// If too much is written meanwhile, the attempt fails, but its files stay, so the next one has less to fetch.
struct ShardFetch: Sendable {
    let shard: Int
    let source: RaftNodeID
    let database: Database
    let router: LeaderRouter
    let custodian: ShardCustodian
    /// For work that waits for the apply thread.
    let thread: BlockingThread
    let bytesPerSecond: @Sendable () -> Int
    /// Is told how many more bytes have come, and how many more are expected.
    let progress: @Sendable (_ received: Int, _ expected: Int) -> Void

    private static let timeout = Duration.seconds(60)

    func run() async throws {
        let local = database.localShards
        do {
            try await record(local)
            try await fetch(local)
        } catch {
            try await thread.run { local.endFetch(of: shard) }
            throw error
        }
        try await thread.run { local.endFetch(of: shard) }
    }

    /// Entries that were resolved before the first call lack their pieces, and end the recording. After them, it begins again.
    private func record(_ local: LocalShards) async throws {
        try await thread.run { local.beginFetch(of: shard) }
        try await router.raft().readIndex()
        try await thread.run { local.beginFetch(of: shard) }
    }

    private func fetch(_ local: LocalShards) async throws {
        // A holder that lags must catch up first: the writes before the recording began aren't here.
        var lease = try await call(.capture, UInt64(shard), at: database.lastApplied)
        let id = lease.number
        let renewal = Task {
            while (try? await Task.sleep(for: ShardSender.leaseDuration / 3)) != nil {
                _ = try? await call(.read, id, at: .max)
            }
        }
        defer {
            renewal.cancel()
            Task { _ = try? await call(.release, id) }
        }
        guard
            let (index, byteCount) = lease.bytes.readMultipleIntegers(
                endianness: .little, as: (UInt64, UInt64).self)
        else { throw ShardMessages.malformed }
        let sections = try await read(id, byteCount: byteCount)
        let files = try await thread.run { try local.missingFiles(of: shard, in: sections) }
        progress(0, files.reduce(0) { $0 &+ Int(clamping: $1.byteCount) })
        try await ParallelFiles.run(files) { file, _ in
            try await custodian.fetch(file, from: source, bytesPerSecond: bytesPerSecond) {
                progress($0, 0)
            }
        }
        if database.lastApplied < index { try await router.raft().readIndex() }
        try await thread.run { try local.install(sections, of: shard) }
    }

    private func read(_ lease: UInt64, byteCount: UInt64) async throws -> [ByteBuffer] {
        progress(0, Int(clamping: byteCount))
        var bytes = ByteBuffer()
        while bytes.readableBytes < byteCount {
            let part = try await call(.read, lease, at: UInt64(bytes.readableBytes)).bytes
            guard part.readableBytes > 0, bytes.readableBytes < 1 << 30 else {
                throw ShardMessages.malformed
            }
            bytes.writeImmutableBuffer(part)
            progress(part.readableBytes, 0)
            try await Task.sleep(
                for: custodian.pause(after: part.readableBytes, bytesPerSecond: bytesPerSecond()))
        }
        return byteCount == 0 ? [] : try ShardMessages.items(in: bytes).map(\.bytes)
    }

    private func call(_ action: ShardSender.Action, _ number: UInt64, at position: UInt64 = 0)
        async throws
        -> ShardMessages.Item
    {
        let body = ShardMessages.encode([
            (number, ByteBuffer(integer: position, endianness: .little))
        ]
        )
        let results = try await router.directory.client(of: source).doAction(
            FlightAction(type: action.rawValue, body: body),
            options: FlightCallOptions(timeout: Self.timeout))
        return try ShardMessages.items(in: results.first?.body ?? ByteBuffer())[0]
    }
}
