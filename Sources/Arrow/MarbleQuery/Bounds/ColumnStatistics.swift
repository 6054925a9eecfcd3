package import MarbleArrow

/// What is known of a column's values in some rows: enough to say that a condition can't be true there.
package struct ColumnStatistics: Sendable, Equatable {
    /// Key bytes (`docs/formats/keys.md`) that no value's come before: those of the least value, or
    /// what they begin with. Nil if nothing is known, as for types without an order.
    package var minimum: [UInt8]?
    /// Key bytes that no value's come behind: those of the greatest value, or more. Nil if nothing is
    /// known.
    package var maximum: [UInt8]?
    /// How many rows are null.
    package var nullCount: Int
    package var rowCount: Int

    /// Makes statistics of what is known. Of floats, not-a-number counts as the greatest value,
    /// whatever its sign is.
    package init(minimum: [UInt8]?, maximum: [UInt8]?, nullCount: Int, rowCount: Int) {
        self.minimum = minimum
        self.maximum = maximum
        self.nullCount = nullCount
        self.rowCount = rowCount
    }

    /// Texts and binary are known by so many of their key's bytes.
    private static let byteCountMax = 64

    /// Looks at all values of a column once.
    package init(of array: ArrowArray) {
        self.init(minimum: nil, maximum: nil, nullCount: array.nullCount, rowCount: array.length)
        guard array.nullCount < array.length else { return }
        if let (least, greatest) = array.extremeNumbers {
            minimum = array.type.keyBytes(of: least).lower
            maximum = array.type.keyBytes(of: greatest).upper
        } else if let (least, greatest) = array.extremeRows {
            var (lower, upper): ([UInt8], [UInt8]) = ([], [])
            array.appendKeyBytes(least, to: &lower)
            array.appendKeyBytes(greatest, to: &upper)
            minimum = Array(lower.prefix(Self.byteCountMax))
            maximum =
                upper.count > Self.byteCountMax
                ? ByteOrder.end(ofThoseWith: Array(upper.prefix(Self.byteCountMax))) : upper
        }
    }
}
