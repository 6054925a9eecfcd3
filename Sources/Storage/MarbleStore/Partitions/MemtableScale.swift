/// The ratio of all shards to those that one node holds. A table's ledger counts the rows of all shards, so its limits grow by
/// this factor. It is replicated, because every node must seal at the same entry.
package struct MemtableScale: Sendable, Comparable {
    package static let denominator: Int = 12
    package static let one: MemtableScale = MemtableScale(shardCount: 1, heldCount: 1)
    /// Bounds the memory of a process that has all shards regardless of the scale, as in a restore.
    private static let numeratorMax: Int = 8 * denominator

    package let numerator: Int

    /// Rounds down.
    ///
    /// - Parameter heldCount: the most shards that one node holds.
    package init(shardCount: Int, heldCount: Int) {
        let exact: Int = shardCount * Self.denominator / max(heldCount, 1)
        numerator = min(max(exact, Self.denominator), Self.numeratorMax)
    }

    /// Nil for a number that no scale has.
    package init?(numerator: UInt64) {
        guard (UInt64(Self.denominator)...UInt64(Self.numeratorMax)).contains(numerator) else {
            return nil
        }
        self.numerator = Int(numerator)
    }

    /// One node's part of an amount that is spread evenly over all shards.
    package func share(of amount: Int) -> Int {
        let (quotient, remainder): (Int, Int) = amount.quotientAndRemainder(dividingBy: numerator)
        return quotient * Self.denominator + remainder * Self.denominator / numerator
    }

    package static func < (left: MemtableScale, right: MemtableScale) -> Bool {
        left.numerator < right.numerator
    }
}
