internal import MarbleDB
internal import NIOConcurrencyHelpers
internal import NIOCore

/// Captures shards for the nodes that fetch them, and keeps each capture, with its files, while its lease is renewed.
final class ShardSender: Sendable {
    private struct Lease {
        var sections: ShardSections
        /// The sections' chunks, as a list of items.
        var bytes: ByteBuffer
        var end: Instant
    }

    static let leaseDuration = Duration.seconds(30)
    private static let leaseCountMax = 64

    private let node: NodeContext
    private let worker: any BlockingWorker
    private let leases = NIOLockedValueBox<[UInt64: Lease]>([:])

    init(_ node: NodeContext) {
        (self.node, worker) = (node, node.runtime.makeWorker(name: "marble-send"))
    }

    /// Captures a shard, or reads or releases a capture (`docs/formats/shard-calls.md`).
    func answer(_ request: PeerRequest, _ body: ByteBuffer) async throws -> ByteBuffer {
        var (number, bytes): (UInt64, ByteBuffer) = try ShardMessages.items(in: body)[0]
        var result: ShardMessages.Item = (0, ByteBuffer())
        switch (request, bytes.readInteger(endianness: .little, as: UInt64.self)) {
        case (.captureShard, let index?):
            result = try await capture(Int(clamping: number), from: index)
        case (.readShard, let offset?): result.bytes = try read(number, at: Int(clamping: offset))
        case (.releaseShard, _): _ = leases.withLockedValue { $0.removeValue(forKey: number) }
        default: throw ShardMessages.malformed
        }
        return ShardMessages.encode([result])
    }

    /// Renews the lease, also at the end of the bytes.
    private func read(_ id: UInt64, at offset: Int) throws -> ByteBuffer {
        let bytes: ByteBuffer? = leases.withLockedValue { leases in
            leases[id]?.end = node.runtime.now + Self.leaseDuration
            return leases[id]?.bytes
        }
        guard var bytes else {
            throw EngineError(.notFound, "the capture of the shard has expired")
        }
        bytes.moveReaderIndex(forwardBy: min(offset, bytes.readableBytes))
        return bytes.readSlice(length: min(1 << 20, node.messageByteCountMax / 2)) ?? bytes
    }

    /// Returns a lease, with the index and the size of a capture that is no older than `index`.
    private func capture(_ shard: Int, from index: UInt64) async throws -> ShardMessages.Item {
        try await node.barrier.waitUntilApplied(index)
        guard shard < node.database.shardLayout?.shardCount ?? 0,
            leases.withLockedValue(\.count) < Self.leaseCountMax
        else { throw EngineError(.unavailable, "this node can't send shard \(shard) now") }
        let lease = try await worker.run { [node] in
            let sections = try node.database.localShards.sections(of: shard)
            var chunks: [ShardMessages.Item] = []
            try sections.write { chunks.append((0, $0)) }
            return Lease(
                sections: sections, bytes: ShardMessages.encode(chunks),
                end: node.runtime.now + Self.leaseDuration)
        }
        let id: UInt64 = node.runtime.random()
        leases.withLockedValue { $0[id] = lease }
        var head = ByteBuffer()
        head.writeMultipleIntegers(
            lease.sections.index, UInt64(lease.bytes.readableBytes), endianness: .little)
        return (id, head)
    }

    /// To be called regularly.
    func releaseExpired() {
        leases.withLockedValue { $0 = $0.filter { $0.value.end > node.runtime.now } }
    }
}
