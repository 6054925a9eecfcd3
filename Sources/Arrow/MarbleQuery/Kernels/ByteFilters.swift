import MarbleArrow

/// Says of a column's texts or binary whether they are among those that are looked for.
protocol ByteFilter {
    func matches(_ column: some ColumnBytes, _ row: Int) -> Bool
}

/// One value only; it is asked only about those of its length.
struct EqualBytesFilter: ByteFilter {
    let value: UnsafeRawBufferPointer
    let prefix: UInt64

    @inline(__always)
    func matches(_ column: some ColumnBytes, _ row: Int) -> Bool {
        column.prefix(row) == prefix
            && (value.count <= 8 || ByteOrder.areSame(column[row], value))
    }
}

/// From `lower` on, and before `upper` if it isn't nil.
struct ByteRangeFilter: ByteFilter {
    private let lower: UnsafeRawBufferPointer
    private let upper: UnsafeRawBufferPointer?
    private let lowerPrefix: UInt64
    private let upperPrefix: UInt64

    init(lower: UnsafeRawBufferPointer, upper: UnsafeRawBufferPointer?) {
        self.lower = lower
        self.upper = upper
        lowerPrefix = ShortBytes.prefix(lower)
        upperPrefix = upper.map { ShortBytes.prefix($0) } ?? .max
    }

    @inline(__always)
    func matches(_ column: some ColumnBytes, _ row: Int) -> Bool {
        // Mostly the first eight bytes say enough.
        let prefix = column.prefix(row)
        if prefix != lowerPrefix && prefix != upperPrefix {
            return (prefix > lowerPrefix ? 1 : 0) & (prefix < upperPrefix ? 1 : 0) != 0
        }
        if prefix < lowerPrefix || prefix > upperPrefix { return false }
        if prefix == lowerPrefix && ByteOrder.order(column[row], lower) < 0 { return false }
        guard prefix == upperPrefix, let upper else { return true }
        return ByteOrder.order(column[row], upper) < 0
    }
}

/// The values of an `in` list.
struct ByteTableFilter: ByteFilter {
    let lookup: ByteTable.Lookup

    @inline(__always)
    func matches(_ column: some ColumnBytes, _ row: Int) -> Bool {
        lookup.contains(column[row], prefix: column.prefix(row))
    }
}

/// Those that end with a value.
struct EndBytesFilter: ByteFilter {
    let value: UnsafeRawBufferPointer

    @inline(__always)
    func matches(_ column: some ColumnBytes, _ row: Int) -> Bool {
        let found = column[row]
        guard found.count >= value.count else { return false }
        return ByteOrder.areSame(
            UnsafeRawBufferPointer(rebasing: found.suffix(value.count)), value)
    }
}

/// What `like` finds.
struct PatternFilter: ByteFilter {
    let pattern: TextPattern

    @inline(__always)
    func matches(_ column: some ColumnBytes, _ row: Int) -> Bool { pattern.matches(column[row]) }
}

/// What `ilike` finds.
struct LowerCasePatternFilter: ByteFilter {
    let pattern: TextPattern
    let buffer: LowerCaseBuffer

    @inline(__always)
    func matches(_ column: some ColumnBytes, _ row: Int) -> Bool {
        buffer.withLowerCase(column[row]) { pattern.matches($0) }
    }
}

/// Keeps the rows whose texts a filter takes, or those whose texts it doesn't.
struct FilterVisitor<Filter: ByteFilter>: ColumnBytesVisitor {
    let outcome: Bool
    let filter: Filter
    /// The length of all texts that the filter takes, if it takes only one.
    let count: Int?

    func visit(_ column: some ColumnBytes, _ rows: inout RowBits) {
        let predicate = FilterPredicate(column: column, filter: filter)
        guard let count else { return rows.keep(predicate, matching: outcome) }
        // Lengths are compared much faster than texts.
        let hasCount = CountPredicate(column: column, count: count)
        if outcome {
            rows.keep(hasCount, matching: true)
            rows.keep(predicate, matching: true)
        } else {
            var found = rows
            found.keep(hasCount, matching: true)
            found.keep(predicate, matching: true)
            rows.remove(found)
        }
    }
}

private struct FilterPredicate<Column: ColumnBytes, Filter: ByteFilter>: RowPredicate {
    static var isCheap: Bool { false }

    let column: Column
    let filter: Filter

    @inline(__always)
    func matches(_ row: Int) -> Bool { filter.matches(column, row) }
}

private struct CountPredicate<Column: ColumnBytes>: RowPredicate {
    static var isCheap: Bool { true }

    let column: Column
    let count: Int

    @inline(__always)
    func matches(_ row: Int) -> Bool { column.count(row) == count }
}
