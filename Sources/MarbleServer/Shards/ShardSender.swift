internal import MarbleCluster
internal import MarbleDB
internal import MarbleFlight
internal import NIOConcurrencyHelpers
internal import NIOCore

/// Captures shards for the nodes that fetch them, and keeps each capture, with its files, while its lease is renewed.
final class ShardSender: Sendable {
    enum Action: String {
        /// The shard, with the lowest acceptable index → the lease, with the capture's index and size.
        case capture = "marble.capture_shard"
        /// The lease, with an offset → the next bytes. It renews the lease, also at the end.
        case read = "marble.read_shard"
        /// The lease → nothing.
        case release = "marble.release_shard"
    }

    private struct Lease {
        var sections: ShardSections
        /// The sections' chunks, as a list of items.
        var bytes: ByteBuffer
        var end: ContinuousClock.Instant
    }

    static let leaseDuration = Duration.seconds(30)
    private static let leaseCountMax = 64

    private let database: Database
    private let barrier: ReadBarrier
    private let partByteCount: Int
    private let thread = BlockingThread(name: "marble-send")
    private let leases = NIOLockedValueBox<[UInt64: Lease]>([:])

    init(_ database: Database, barrier: ReadBarrier, messageByteCountMax: Int) {
        self.database = database
        self.barrier = barrier
        partByteCount = min(1 << 20, messageByteCountMax / 2)
    }

    func answer(_ action: Action, _ item: ShardMessages.Item) async throws -> ShardMessages.Item {
        switch action {
        case .capture:
            try await barrier.waitUntilApplied(Self.position(in: item))
            return try await capture(Int(clamping: item.number))
        case .release:
            _ = leases.withLockedValue { $0.removeValue(forKey: item.number) }
            return (0, ByteBuffer())
        case .read:
            let bytes = leases.withLockedValue { leases in
                leases[item.number]?.end = .now + Self.leaseDuration
                return leases[item.number]?.bytes
            }
            guard var bytes else {
                throw FlightError(.notFound, "the capture of the shard has expired")
            }
            let offset: UInt64 = try Self.position(in: item)
            bytes.moveReaderIndex(forwardBy: min(Int(clamping: offset), bytes.readableBytes))
            return (
                0, bytes.readSlice(length: min(partByteCount, bytes.readableBytes)) ?? ByteBuffer()
            )
        }
    }

    /// The index or the offset that a request specifies.
    private static func position(in item: ShardMessages.Item) throws -> UInt64 {
        var bytes: ByteBuffer = item.bytes
        guard let position = bytes.readInteger(endianness: .little, as: UInt64.self) else {
            throw ShardMessages.malformed
        }
        return position
    }

    private func capture(_ shard: Int) async throws -> ShardMessages.Item {
        guard shard < database.shardLayout?.shardCount ?? 0,
            leases.withLockedValue(\.count) < Self.leaseCountMax
        else { throw FlightError(.unavailable, "this node can't send shard \(shard) now") }
        let lease = try await thread.run { [database] in
            let sections = try database.localShards.sections(of: shard)
            var chunks: [ShardMessages.Item] = []
            try sections.write { chunks.append((0, $0)) }
            return Lease(
                sections: sections, bytes: ShardMessages.encode(chunks),
                end: .now + Self.leaseDuration)
        }
        let id = UInt64.random(in: .min ... .max)
        leases.withLockedValue { $0[id] = lease }
        var head = ByteBuffer()
        head.writeMultipleIntegers(
            lease.sections.index, UInt64(lease.bytes.readableBytes), endianness: .little)
        return (id, head)
    }

    /// To be called regularly.
    func releaseExpired() {
        leases.withLockedValue { $0 = $0.filter { $0.value.end > .now } }
    }
}
