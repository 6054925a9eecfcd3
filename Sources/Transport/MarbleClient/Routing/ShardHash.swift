/// The hash that assigns keys to shards, as `docs/formats/shards.md` specifies it for clients.
struct ShardHash: Sendable {
    private static let goldenRatio: UInt64 = 0x9E37_79B9_7F4A_7C15

    /// The number of shards before the first split.
    private let firstCount: Int
    private let splitCount: Int
    private let isWholeKey: Bool

    /// Nil if that many splits can't have led to that many shards.
    ///
    /// - Parameter isWholeKey: whether the partition key is the whole primary key.
    init?(shardCount: Int, splitCount: Int, isWholeKey: Bool) {
        guard shardCount > 0, (0...shardCount.trailingZeroBitCount).contains(splitCount) else {
            return nil
        }
        firstCount = shardCount >> splitCount
        self.splitCount = splitCount
        self.isWholeKey = isWholeKey
    }

    /// - Parameter key: the encoded partition columns.
    func shard(ofKey key: [UInt8]) -> Int {
        var words = stride(from: 0, to: key.count, by: 8).map { start in
            key[start...].prefix(8).reduce(UInt64(0)) { $0 << 8 | UInt64($1) }
        }
        let last = words.popLast() ?? 0
        var hash = words.reduce(UInt64(key.count)) { Self.mix($0 ^ $1) }
        if isWholeKey {
            hash = Self.mix(hash ^ (last >> 16)) &+ ((last & 0xFFFF) >> 3) &* Self.goldenRatio
        } else {
            hash = Self.mix(hash ^ last)
        }
        let (first, fraction) = hash.multipliedFullWidth(by: UInt64(firstCount))
        return (0..<splitCount).reduce(Int(first)) { shard, split in
            shard + Int(fraction >> (63 - split) & 1) * (firstCount << split)
        }
    }

    /// The output function of SplitMix64.
    private static func mix(_ value: UInt64) -> UInt64 {
        var value = value &+ goldenRatio
        value = (value ^ value >> 30) &* 0xBF58_476D_1CE4_E5B9
        value = (value ^ value >> 27) &* 0x94D0_49BB_1331_11EB
        return value ^ value >> 31
    }
}
