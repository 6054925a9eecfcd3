/// A set of shard numbers, which are less than `ShardPool.countMax`.
package struct ShardSet: OptionSet, Hashable, Sendable {
    /// Bit `s` is set if shard `s` is a member.
    package var rawValue: UInt64

    package init(rawValue: UInt64) { self.rawValue = rawValue }

    package init(shard: Int) { rawValue = 1 << UInt64(clamping: shard) }

    package init(shards: some Sequence<Int>) {
        rawValue = shards.reduce(0) { $0 | ShardSet(shard: $1).rawValue }
    }

    /// The shards from 0 up to, but not including, `count`.
    package static func all(_ count: Int) -> ShardSet {
        ShardSet(rawValue: ~(UInt64.max << UInt64(clamping: count)))
    }

    /// Whether a shard is a member.
    package subscript(shard: Int) -> Bool {
        get { shard >= 0 && rawValue >> UInt64(shard) & 1 == 1 }
        set {
            if newValue { formUnion(.init(shard: shard)) } else { subtract(.init(shard: shard)) }
        }
    }

    package var count: Int { rawValue.nonzeroBitCount }

    /// The members, in ascending order.
    package var shards: [Int] {
        var shards: [Int] = []
        var left = rawValue
        while left != 0 {
            shards.append(left.trailingZeroBitCount)
            left &= left - 1
        }
        return shards
    }

    /// The shards of a map with `count` shards that have the rows of these shards of a map with `ownCount`. One map is the result
    /// of splitting the other. For an earlier map, the result has other rows too.
    package func converted(from ownCount: Int, to count: Int) -> ShardSet {
        guard ownCount > 0, count > 0 else { return [] }
        return count < ownCount
            ? ShardSet(shards: shards.map { $0 % count })
            : ShardSet(shards: (0..<count).filter { self[$0 % ownCount] })
    }
}

extension ShardSet: CustomStringConvertible {
    /// For messages: "shard 3", or "shards 3, 7".
    package var description: String {
        (count == 1 ? "shard " : "shards ") + shards.map(String.init).joined(separator: ", ")
    }
}
