internal import MarbleArrow
internal import MarbleFlight
internal import MarbleQuery
internal import MarbleSQLSyntax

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

    /// The columns of a temporary view of a connection.
    static func columns(
        ofView name: String, on connection: SQLConnection
    ) throws(FlightError) -> [CatalogColumn] {
        try connection.rows(
            """
            SELECT column_name, data_type, data_type_id, numeric_precision, numeric_precision_radix, numeric_scale \
            FROM system.main.duckdb_columns() WHERE database_name = 'temp' AND table_name = \(name.sqlText) \
            ORDER BY column_index
            """
        ).map { row in
            CatalogColumn(
                name: row[0].sqlString,
                type: DataType(
                    name: row[1].sqlString, id: row[2], precision: row[3], radix: row[4],
                    scale: row[5]))
        }
    }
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
