import MarbleArrow

/// A comparison of a column with values that the condition names.
struct ColumnTest: Sendable {
    /// The column's position.
    let column: Int
    let type: ArrowType
    /// For which of its values it is true.
    let values: ValueSet
    /// Where these are among the column's keys.
    let keys: KeyRange

    init(column: Int, type: ArrowType, values: ValueSet) {
        self.column = column
        self.type = type
        self.values = values
        keys = KeyRange(of: values, type: type)
    }

    /// Both tests in one, if they are ranges of one column.
    func intersection(_ other: ColumnTest) -> ColumnTest? {
        values.intersection(other.values).map {
            ColumnTest(column: column, type: type, values: $0)
        }
    }
}

extension ColumnTest {
    /// Keeps the rows whose values give `outcome`. What it does with nulls means nothing.
    func keep(_ rows: inout RowBits, outcome: Bool, in array: ArrowArray) {
        switch values {
        case .numbers(let range): keep(&rows, outcome, in: array, range)
        case .numberTable(let table): array.keep(&rows, outcome, in: table)
        case .bytes(let range): keep(&rows, outcome, in: array, range)
        case .byteTable(let table):
            table.withLookup { lookup in
                keep(&rows, outcome, ByteTableFilter(lookup: lookup), in: array)
            }
        case .pattern(let pattern) where pattern.ignoresCase:
            let filter = LowerCasePatternFilter(pattern: pattern, buffer: LowerCaseBuffer())
            keep(&rows, outcome, filter, in: array)
        case .pattern(let pattern):
            if let end = pattern.end {
                end.withUnsafeBytes { keep(&rows, outcome, EndBytesFilter(value: $0), in: array) }
            } else {
                keep(&rows, outcome, PatternFilter(pattern: pattern), in: array)
            }
        }
    }

    private func keep(
        _ rows: inout RowBits, _ outcome: Bool, in array: ArrowArray, _ range: NumberRange
    ) {
        let all = array.type.numbers ?? .none
        let range = range.intersection(all)
        if range.isEmpty || range == all {
            if range.isEmpty == outcome { rows.removeAll() }
            return
        }
        array.keep(&rows, outcome, in: range)
    }

    private func keep(
        _ rows: inout RowBits, _ outcome: Bool, in array: ArrowArray, _ range: ByteRange
    ) {
        if range == .all || range.isEmpty {
            if range.isEmpty == outcome { rows.removeAll() }
        } else if let value = range.value {
            value.withUnsafeBytes { value in
                let filter = EqualBytesFilter(value: value, prefix: ShortBytes.prefix(value))
                keep(&rows, outcome, filter, count: value.count, in: array)
            }
        } else {
            range.lower.withUnsafeBytes { lower in
                (range.upper ?? []).withUnsafeBytes { upper in
                    let filter = ByteRangeFilter(
                        lower: lower, upper: range.upper == nil ? nil : upper)
                    keep(&rows, outcome, filter, in: array)
                }
            }
        }
    }

    private func keep(
        _ rows: inout RowBits, _ outcome: Bool, _ filter: some ByteFilter, count: Int? = nil,
        in array: ArrowArray
    ) {
        array.visitBytes(FilterVisitor(outcome: outcome, filter: filter, count: count), &rows)
    }
}
