internal import MarbleDB
internal import MarbleRaft
internal import MarbleReplication
internal import NIOConcurrencyHelpers
internal import NIOCore

/// One attempt to copy a shard from a holder to this node.
///
/// This node records the shard's writes, the holder then captures its rows, and the recorded writes bring that capture up to date.
/// If too much is written meanwhile, the attempt fails, but its files stay, so the next one has less to fetch.
struct ShardFetch: Sendable {
    /// In bytes.
    typealias Progress = (received: UInt64, expected: UInt64)

    let shard: Int
    let source: RaftNodeID
    let node: NodeContext
    let worker: any BlockingWorker
    /// Returns how long to wait after some bytes.
    let pause: @Sendable (Int) -> Duration
    let progress = NIOLockedValueBox<Progress>((0, 0))

    private var local: LocalShards { node.database.localShards }

    private static let timeout = Duration.seconds(60)

    /// Returns whether this node then has the shard in all tables.
    func run() async throws -> Bool {
        var failure: (any Error)?
        do { try await fetch() } catch { failure = error }
        try await worker.run { local.endFetch(of: shard) }
        if let failure { throw failure }
        return try await worker.run { local.inventory.held[shard] }
    }

    private func fetch() async throws {
        // Entries that were resolved before the first call lack their pieces, and end the recording. After them, it begins again.
        try await worker.run { local.beginFetch(of: shard) }
        try await node.raft.readIndex()
        try await worker.run { local.beginFetch(of: shard) }
        // A holder that lags must catch up first: the writes before the recording began aren't here.
        var lease = try await call(.captureShard, UInt64(shard), at: node.database.lastApplied)
        let id = lease.number
        let renewal = node.runtime.spawn {
            while (try? await node.runtime.sleep(for: ShardSender.leaseDuration / 3)) != nil {
                _ = try? await call(.readShard, id, at: .max)
            }
        }
        defer {
            renewal.cancel()
            node.runtime.spawn { _ = try? await call(.releaseShard, id) }
        }
        guard
            let (index, byteCount) = lease.bytes.readMultipleIntegers(
                endianness: .little, as: (UInt64, UInt64).self)
        else { throw ShardMessages.malformed }
        let sections = try await read(id, byteCount: byteCount)
        let files = try await worker.run { try local.missingFiles(of: shard, in: sections) }
        progress.withLockedValue { $0.expected = files.map(\.byteCount).reduce(byteCount, &+) }
        try await ParallelFiles.run(files) { file, _ in
            try await node.replicas.host.fetch(file, from: source, pause: pause, received: count)
        }
        if node.database.lastApplied < index { try await node.raft.readIndex() }
        try await worker.run { try local.install(sections, of: shard) }
    }

    private func read(_ lease: UInt64, byteCount: UInt64) async throws -> [ByteBuffer] {
        progress.withLockedValue { $0.expected = byteCount }
        var bytes = ByteBuffer()
        while bytes.readableBytes < byteCount {
            let part = try await call(.readShard, lease, at: UInt64(bytes.readableBytes)).bytes
            guard part.readableBytes > 0, bytes.readableBytes < 1 << 30 else {
                throw ShardMessages.malformed
            }
            bytes.writeImmutableBuffer(part)
            count(received: part.readableBytes)
            try await node.runtime.sleep(for: pause(part.readableBytes))
        }
        return byteCount == 0 ? [] : try ShardMessages.items(in: bytes).map(\.bytes)
    }

    private func count(received: Int) {
        progress.withLockedValue { $0.received &+= UInt64(truncatingIfNeeded: received) }
    }

    private func call(_ request: PeerRequest, _ number: UInt64, at position: UInt64 = 0)
        async throws -> ShardMessages.Item
    {
        let item: ShardMessages.Item = (number, ByteBuffer(integer: position, endianness: .little))
        let answer: ByteBuffer = try await node.peers.call(
            request, ShardMessages.encode([item]), at: source, timeout: Self.timeout)
        return try ShardMessages.items(in: answer)[0]
    }
}
