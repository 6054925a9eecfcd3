internal import MarbleArrow
internal import MarbleFlight
internal import MarbleSQLSyntax
internal import NIOConcurrencyHelpers

/// One of DuckDB's table functions that take a table's name and list its columns.
final class TablePragma: SQLTableLookup {
    enum Function: String, CaseIterable {
        case tableInfo = "pragma_table_info"
        case show = "pragma_show"
    }

    private typealias Column = CatalogSource.Column<Row>
    /// `key` is `PRI` for a column of the primary key, and `UNI` for one of a `UNIQUE` constraint.
    private typealias Row = (position: Int32, column: CatalogColumn, key: String?)

    private let function: Function
    private let catalog: SQLCatalog
    private let database: SQLDatabase
    private let lastFailure = NIOLockedValueBox<FlightError?>(nil)

    init(_ function: Function, of catalog: SQLCatalog, in database: SQLDatabase) {
        self.function = function
        (self.catalog, self.database) = (catalog, database)
    }

    /// Why a lookup failed: DuckDB keeps the words of an error, but not its kind.
    var failure: FlightError? { lastFailure.withLockedValue { $0 } }

    func source(for name: String) throws(FlightError) -> any SQLTableSource {
        do throws(FlightError) {
            guard let rows = try rows(named: Self.parts(of: name)) else { return try builtIn(name) }
            return CatalogSource(estimatedRowCount: rows.count, rows: { rows }, columns: columns)
        } catch {
            lastFailure.withLockedValue { $0 = error }
            throw error
        }
    }

    /// Splits a name at the dots outside of double quotes.
    private static func parts(of name: String) -> [String] {
        let quote = UInt8(ascii: "\"")
        var parts: [[UInt8]] = [[]]
        var isQuoted: Bool = false
        var previous: UInt8?
        for byte in name.utf8 {
            defer { previous = byte }
            if byte == quote {
                if !isQuoted, previous == quote { parts[parts.count - 1].append(quote) }
                isQuoted.toggle()
            } else if byte == UInt8(ascii: "."), !isQuoted {
                parts.append([])
            } else {
                parts[parts.count - 1].append(byte)
            }
        }
        return isQuoted ? [] : parts.map { String(decoding: $0, as: UTF8.self) }
    }

    private func rows(named parts: [String]) throws(FlightError) -> [Row]? {
        func rows(of table: SQLCatalog.Table) throws(FlightError) -> [Row] {
            let primary = table.primaryKey.map(\.sqlKey)
            let unique = table.unique.flatMap(\.columns).map(\.sqlKey)
            return zip(Int32(0)..., try database.dialect.columns(of: [table], in: database)[0]).map
            {
                let name = $1.name.sqlKey
                return (
                    $0, $1, primary.contains(name) ? "PRI" : unique.contains(name) ? "UNI" : nil
                )
            }
        }
        if var table = catalog.systemTable(named: parts) {
            table.declaresTypes = true
            return try rows(of: table)
        }
        switch catalog.relation(named: parts) {
        case nil: return nil
        case .table(let position): return try rows(of: catalog.tables[position])
        case .view(let position):
            let columns = try database.dialect.columns(of: [catalog.views[position]], in: database)
            return zip(Int32(0)..., columns[0]).map { ($0, $1, nil) }
        }
    }

    private var columns: [Column] {
        switch function {
        case .tableInfo:
            [
                Column("cid") { $0.position },
                Column("name") { $0.column.name },
                Column("type") { $0.column.type.name },
                Column("notnull") { !$0.column.isNullable },
                Column("dflt_value") { $0.column.defaultValue },
                Column("pk") { $0.key == "PRI" },
            ]
        case .show:
            [
                Column("column_name") { $0.column.name },
                Column("column_type") { $0.column.type.name },
                Column("null") { $0.column.isNullable ? "YES" : "NO" },
                Column("key") { $0.key },
                Column("default") { $0.column.defaultValue },
                Column("extra", .utf8) { _ in .null },
            ]
        }
    }

    /// DuckDB's own result for one of its views, or its error for a name that stands for nothing.
    private func builtIn(_ name: String) throws(FlightError) -> CatalogSource {
        let rows = try database.connect().rows("FROM \(function.rawValue)(\(name.sqlText))")
        let columns = columns.map(\.field).enumerated().map { position, field in
            CatalogSource.Column<[ArrowValue]>(field.name, field.type) { $0[position] }
        }
        return CatalogSource(estimatedRowCount: rows.count, rows: { rows }, columns: columns)
    }
}
