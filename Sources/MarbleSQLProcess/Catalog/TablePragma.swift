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

    private struct Row: Sendable {
        var position: Int
        var column: CatalogColumn
        var isKey: Bool
        var isUnique: Bool

        var defaultValue: ArrowValue { column.defaultValue.map { .text($0) } ?? .null }
    }

    private let function: Function
    private let details: CatalogDetails
    private let lastFailure = NIOLockedValueBox<FlightError?>(nil)

    init(_ function: Function, details: CatalogDetails) {
        self.function = function
        self.details = details
    }

    /// Why a lookup failed: DuckDB keeps the words of an error, but not its kind.
    var failure: FlightError? { lastFailure.withLockedValue { $0 } }

    func source(for name: String) throws(FlightError) -> any SQLTableSource {
        do throws(FlightError) {
            guard let rows = try rows(named: Self.parts(of: name)) else { return try builtIn(name) }
            return CatalogSource(columns, estimatedRowCount: rows.count) { rows }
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
        if let table = details.catalog.systemTable(named: parts) {
            return try details.database.dialect.columns(of: [table.schema()], in: details.database)[
                0
            ]
            .enumerated().map { Row(position: $0, column: $1, isKey: false, isUnique: false) }
        }
        guard let relation = details.catalog.relation(named: parts) else { return nil }
        var (keys, unique): ([[UInt8]], [[UInt8]]) = ([], [])
        if case .table(let position) = relation {
            let table: SQLCatalog.Table = details.catalog.tables[position]
            keys = table.primaryKey.map(\.sqlKey)
            unique = table.unique.flatMap(\.columns).map(\.sqlKey)
        }
        return try details.columns(of: relation).enumerated().map {
            Row(
                position: $0, column: $1, isKey: keys.contains($1.name.sqlKey),
                isUnique: unique.contains($1.name.sqlKey))
        }
    }

    private var columns: [Column] {
        switch function {
        case .tableInfo:
            [
                Column("cid", .int32) { .int(Int64($0.position)) },
                Column("name", .utf8) { .text($0.column.name) },
                Column("type", .utf8) { .text($0.column.type.name) },
                Column("notnull", .bool) { .bool(!$0.column.isNullable) },
                Column("dflt_value", .utf8) { $0.defaultValue },
                Column("pk", .bool) { .bool($0.isKey) },
            ]
        case .show:
            [
                Column("column_name", .utf8) { .text($0.column.name) },
                Column("column_type", .utf8) { .text($0.column.type.name) },
                Column("null", .utf8) { .text($0.column.isNullable ? "YES" : "NO") },
                Column("key", .utf8) {
                    $0.isKey ? .text("PRI") : $0.isUnique ? .text("UNI") : .null
                },
                Column("default", .utf8) { $0.defaultValue },
                Column("extra", .utf8) { _ in .null },
            ]
        }
    }

    /// DuckDB's own result for one of its views, or its error for a name that stands for nothing.
    private func builtIn(_ name: String) throws(FlightError) -> CatalogSource {
        let rows: [[ArrowValue]] = try details.database.connect()
            .rows("FROM \(function.rawValue)(\(name.sqlText))")
        let columns: [CatalogSource.Column<[ArrowValue]>] = columns.enumerated().map {
            position, column in
            CatalogSource.Column(column.field.name, column.field.type) { $0[position] }
        }
        return CatalogSource(columns, estimatedRowCount: rows.count) { rows }
    }
}
