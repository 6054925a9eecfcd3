internal import MarbleArrow
internal import MarbleSink

/// The commit that added columns. Appends pass over the values that it gave to existing rows, if it changed no other column.
struct Backfill {
    private let index: UInt64
    private let earlierColumns: [RecordEncoder.Field]
    private let hasKey: Bool
    private let buffer: MessageBuffer = MessageBuffer()
    private var hasDeletes: Bool = false
    /// The hashes of the earlier columns in the new rows, minus those in the old rows.
    private var balance: Int = 0

    init(index: UInt64, earlierColumns: [RecordEncoder.Field], hasKey: Bool) {
        (self.index, self.earlierColumns, self.hasKey) = (index, earlierColumns, hasKey)
    }

    /// Passes the other changes to `body`.
    mutating func filter(_ rows: SinkRows, _ body: (SinkRows) throws -> Void) throws {
        var start = 0
        for row in 0..<rows.count
        where try rows.indexes.uint64(at: row) == index && absorbs(row, of: rows) {
            if start < row { try body(SinkRows(rows, start..<row)) }
            start = row + 1
        }
        if start < rows.count { try body(SinkRows(rows, start..<rows.count)) }
    }

    /// Follows the commit's last row.
    func check() throws {
        guard balance == 0 else { throw AppendRules.inexpressibleUpdate(index: index) }
    }

    /// Without a key, the commit deletes the old rows and then inserts the new ones.
    private mutating func absorbs(_ row: Int, of rows: SinkRows) throws -> Bool {
        switch rows.operations[row] {
        case .update:
            guard let old = rows.previous, !old.isNull(row) else { return false }
            return try hash(old.children, old.offset + row) == hash(rows.rows.columns, row)
        case .delete where !hasKey:
            hasDeletes = true
            balance &-= try hash(rows.rows.columns, row)
        case .insert where hasDeletes: balance &+= try hash(rows.rows.columns, row)
        default: return false
        }
        return true
    }

    private func hash(_ columns: some Sequence<ArrowArray>, _ row: Int) throws -> Int {
        defer { buffer.removeAll() }
        var hasher = Hasher()
        for (field, column) in zip(earlierColumns, columns) {
            let value = try buffer.part { try field.encode(column, row, buffer) }
            hasher.combine(value.count)
            hasher.combine(bytes: buffer[value])
        }
        return hasher.finalize()
    }
}
