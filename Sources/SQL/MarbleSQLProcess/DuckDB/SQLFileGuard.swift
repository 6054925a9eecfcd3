internal import MarbleFlight
internal import MarbleSQLSyntax

/// Keeps DuckDB from reading a file in place of a table.
///
/// DuckDB exempts its spill directory from `enable_external_access`, and can't spill without its local file system. The allow list
/// refuses calls of file readers, but DuckDB also turns an unknown table such as `'x.csv'` into such a call while it binds. That
/// call is unqualified, so a macro takes precedence, wherever the table's name has come from.
enum SQLFileGuard {
    /// The functions that the replacement scans of DuckDB and its core extensions call.
    private static let readers: [String] = [
        "read_csv_auto", "read_json_auto", "parquet_scan", "read_duckdb", "read_xlsx", "read_avro",
        "st_read",
    ]
    /// The beginning of the macros' error.
    static let refusal: String = "statements can't access the node's files"

    static func install(on connection: SQLConnection) throws(FlightError) {
        let message: String =
            "\(refusal.sqlText) || ', and no table is named \"' || path || '\". Load files with marble import'"
        for reader in readers {
            // The argument of range() is evaluated while the statement is bound.
            try connection.run(
                "CREATE MACRO \(reader)(path) AS TABLE FROM range(error(\(message))::BIGINT)")
        }
    }
}
