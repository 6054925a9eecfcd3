internal import MarbleArrow

/// Finds out whether a copy loads exactly the rows that its target has, in constant memory. Such a copy gives sinks no row to repeat.
struct CopyBalance {
    /// The columns that identify a row: the key, or else all.
    private let columns: [String]
    private let hasKey: Bool
    /// The hashes of the copied rows, minus those of the stored ones.
    private var sum: Int = 0
    private var count: Int = 0

    init(_ target: TargetTable) {
        hasKey = !target.key.isEmpty
        columns = hasKey ? target.key.map { target.fields[$0].name } : target.fields.map(\.name)
    }

    /// What a query of the target must select.
    var selection: String { hasKey ? columns.map(\.identifier).joined(separator: ", ") : "*" }

    var isEven: Bool { sum == 0 && count == 0 }

    mutating func add(stored rows: ArrowRecordBatch) { add(rows, sign: -1) }

    mutating func add(copied rows: ArrowRecordBatch) { add(rows, sign: 1) }

    private mutating func add(_ rows: ArrowRecordBatch, sign: Int) {
        let arrays: [ArrowArray] = columns.compactMap { rows.column($0) }
        for row in 0..<rows.rowCount { sum &+= sign &* RowHash.of(row, in: arrays) }
        count += sign * rows.rowCount
    }
}
