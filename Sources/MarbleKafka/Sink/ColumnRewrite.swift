internal import MarbleArrow
internal import MarbleSink

/// The commit that renamed, converted or dropped columns of a table without a key. Each row that it changes arrives as a delete and
/// an insert, so a sink that ignores deletes would append the row again.
struct ColumnRewrite {
    private let index: UInt64
    private var hasDeletes: Bool = false

    init(index: UInt64) { self.index = index }

    /// Throws if the commit replaces rows. Its deletes precede its inserts.
    mutating func check(_ rows: SinkRows) throws {
        for row in 0..<rows.count where rows.indexes.uint64(at: row) == index {
            switch rows.operations[row] {
            case .delete: hasDeletes = true
            case .insert where hasDeletes: throw AppendRules.inexpressibleUpdate(index: index)
            default: break
            }
        }
    }
}
