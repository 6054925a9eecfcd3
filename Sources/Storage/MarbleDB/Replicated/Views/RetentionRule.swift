/// The retention that a table needs, so that no row expires before a rollup has frozen its bucket.
package struct RetentionRule: Codable, Sendable, Equatable {
    private enum CodingKeys: String, CodingKey {
        case table = "table"
        case column = "column"
        case secondsMin = "secondsMin"
    }

    package var table: String
    /// The column that the rollup's time comes from; nil if none of this table is known to be.
    package var column: String?
    /// When the column has this age, the row's bucket is frozen.
    var secondsMin: Double

    package init(table: String, column: String?, secondsMin: Double) {
        (self.table, self.column, self.secondsMin) = (table, column, secondsMin)
    }

    /// The rule for a table that has the rollup's time column.
    init(source: String, _ freeze: MaterializedView.Freeze) {
        self.init(table: source, column: freeze.timeColumn, secondsMin: freeze.retentionSecondsMin)
    }
}
