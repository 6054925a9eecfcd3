internal import MarbleArrow
internal import MarbleDB
internal import MarbleFlight
internal import MarbleSQL

/// How DuckDB finds the rows of a change: a statement that fills a temporary table, and what is read of that.
struct SQLRowSearch {
    var text: String
    var change: SQLRowChange
    /// Whether the rows depend on those that are there.
    var isDependent: Bool

    init(_ insert: SQLInsert, of table: DatabaseState.TableOutline) throws(FlightError) {
        let (target, keys) = (SQLChange.target, table.primaryKey)
        let name = insert.alias ?? table.name.sqlName
        let names = table.schema.fields.map(\.name)
        // With a conflict clause, DuckDB 1.5 silently drops the values of a column that is named in another case.
        let columns =
            insert.columns?.map { column in names.first { $0.sqlKey == column.sqlKey } ?? column }
            ?? names
        text = insert.text
        change = SQLRowChange(
            preparations: [Self.target(like: table, columns: nil)]
                + table.schema.settingDefaults(of: target),
            result: "SELECT \(name).*\(Self.list(insert.returning)) FROM \(target) AS \(name)",
            reads: insert.reads, tables: [table.name])
        let isPartial = columns.count < table.schema.fields.count
        isDependent = insert.conflict != nil || insert.isIgnoring || insert.isReplacing && isPartial
        guard !keys.isEmpty else {
            guard !isDependent, !insert.isReplacing else {
                throw FlightError(
                    .failedPrecondition,
                    "table \"\(table.name)\" has no primary key, so rows can't conflict; use a plain INSERT"
                )
            }
            return
        }
        guard isDependent else { return }
        // In a table of only the rows with these keys, DuckDB decides what becomes of them.
        let key = keys.map(\.sqlName).joined(separator: ", ")
        let list = columns.map(\.sqlName).joined(separator: ", ")
        let mode = insert.isReplacing ? "OR REPLACE " : insert.conflict == nil ? "OR IGNORE " : ""
        change.existing = SQLExistingRows(table: table.name, keys: keys)
        change.steps = [
            "CREATE TEMP TABLE marble_rows AS SELECT * FROM \(SQLExistingRows.view) LIMIT 0"
        ]
        change.steps += table.schema.settingDefaults(of: "marble_rows")
        change.steps += [
            "ALTER TABLE marble_rows ADD PRIMARY KEY (\(key))",
            "INSERT INTO marble_rows SELECT * FROM \(SQLExistingRows.view) SEMI JOIN \(target) USING (\(key))",
        ]
        // Of new rows with the same key, DuckDB would silently use only the first.
        var source = target
        if insert.isReplacing {
            source =
                "(FROM \(target) WHERE rowid IN (SELECT max(rowid) FROM \(target) GROUP BY \(key)))"
        } else if !insert.isIgnoring {
            change.steps.append(
                "SELECT error('ON CONFLICT DO UPDATE can''t change a row twice, and several new rows have the same key; combine them first') FROM \(target) GROUP BY \(key) HAVING count(*) > 1"
            )
        }
        change.result = """
            INSERT \(mode)INTO marble_rows AS \(name) (\(list)) SELECT \(list) FROM \(source) \
            \(insert.conflict ?? "") RETURNING *\(Self.list(insert.returning))
            """
    }

    /// - Parameter rowCountMax: the search ends once it has found one row more; nil for no limit.
    init(_ rows: SQLRows, of table: DatabaseState.TableOutline, rowCountMax: Int? = nil) {
        let name = rows.alias ?? table.name.sqlName
        let query =
            rowCountMax.map { "SELECT * FROM (\(rows.query)) LIMIT \($0 + 1)" } ?? rows.query
        text = "INSERT INTO \(SQLChange.target) \(query)"
        change = SQLRowChange(
            preparations: [Self.target(like: table, columns: rows.columns)],
            result:
                "SELECT \(name).*\(Self.list(rows.returning)) FROM \(SQLChange.target) AS \(name)",
            reads: rows.query, tables: [table.name])
        isDependent = true
    }

    /// A search that depends on the table's rows.
    init(text: String, change: SQLRowChange) {
        self.text = text
        self.change = change
        isDependent = true
    }

    /// What follows the table's own columns.
    private static func list(_ returning: String?) -> String { returning.map { ", \($0)" } ?? "" }

    static func target(like table: DatabaseState.TableOutline, columns: [String]?) -> String {
        let columns = columns?.map(\.sqlName).joined(separator: ", ") ?? "*"
        return
            "CREATE TEMP TABLE \(SQLChange.target) AS SELECT \(columns) FROM \(table.name.sqlName) LIMIT 0"
    }
}
