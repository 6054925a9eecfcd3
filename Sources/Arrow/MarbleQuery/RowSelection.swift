/// The rows of a batch that a condition is true for.
package struct RowSelection: Sendable, Equatable {
    /// One bit a row: row `i` is bit `i % 64` of word `i / 64`. Bits behind the last row are zero.
    package let words: [UInt64]
    /// How many rows there are.
    package let count: Int

    init(_ rows: RowBits) {
        words = rows.words
        count = rows.count
    }
}
