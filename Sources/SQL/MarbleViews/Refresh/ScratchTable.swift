/// A table that only one refresh sees. Its last column is a weight: 1 for a new row, −1 for a removed one, or 0.
package struct ScratchTable: Sendable {
    /// What decides which queries a refresh needs.
    package struct Summary: Codable, Sendable {
        package let rowCount: Int
        let insertedCount: Int
        let removedCount: Int
        let columnsWithNulls: Set<String>

        /// For new rows whose number isn't known.
        package static let insertions: Summary = Summary(
            rowCount: .max, insertedCount: .max, removedCount: 0, columnsWithNulls: [])

        package init(
            rowCount: Int, insertedCount: Int, removedCount: Int, columnsWithNulls: Set<String>
        ) {
            (self.rowCount, self.columnsWithNulls) = (rowCount, columnsWithNulls)
            (self.insertedCount, self.removedCount) = (insertedCount, removedCount)
        }
    }

    /// An item of `FROM`.
    package let name: String
    /// Nil unless all rows are in this process's memory.
    package let rows: WeightedBatch?
    private let summary: Summary

    package init(name: String, _ summary: Summary) {
        (self.name, self.summary, rows) = (name, summary, nil)
    }

    package init(name: String, _ rows: WeightedBatch) {
        (self.name, summary, self.rows) = (name, rows.summary, rows)
    }

    /// Some of its rows, as an item of `FROM`. The counts are then upper bounds.
    func narrowed(to name: String) -> ScratchTable { ScratchTable(name: name, summary) }

    var rowCount: Int { summary.rowCount }
    /// Whether removing duplicates would cost more than it saves. Any scan takes so many keys.
    var isSmall: Bool { rowCount <= 2048 }
    var insertedCount: Int { summary.insertedCount }
    var removedCount: Int { summary.removedCount }
    var columnsWithNulls: Set<String> { summary.columnsWithNulls }
    package var sql: String { "SELECT * FROM \(name)" }
}
