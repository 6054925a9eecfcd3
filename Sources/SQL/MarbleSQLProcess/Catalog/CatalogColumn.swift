internal import MarbleArrow
internal import MarbleFlight
internal import MarbleQuery

/// A column of a table or view, as DuckDB's catalog describes it.
struct CatalogColumn: Sendable {
    /// DuckDB's description of a type.
    struct DataType: Sendable {
        var name: String
        var id: ArrowValue = .null
        var precision: ArrowValue = .null
        var radix: ArrowValue = .null
        var scale: ArrowValue = .null
    }

    var name: String
    var type: DataType
    var isNullable: Bool = true
    var defaultValue: String?
    var identity: ColumnIdentity?
    /// The expression of a generated column.
    var generation: String?
}

extension SQLConnection {
    /// Runs a query of our own whose result is small.
    func rows(_ sql: String) throws(FlightError) -> [[ArrowValue]] {
        let statement = try SQLStatement(sql, on: self, isOnlyRun: true)
        try statement.start()
        var rows: [[ArrowValue]] = []
        while let batch = try statement.next() {
            rows += (0..<batch.rowCount).map { row in batch.columns.map { $0.value(at: row) } }
        }
        return rows
    }
}

extension ArrowValue {
    /// The value of a `VARCHAR` column; empty for null.
    var sqlString: String {
        if case .text(let text) = self { text } else { "" }
    }
}
