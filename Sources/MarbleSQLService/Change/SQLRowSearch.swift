internal import MarbleArrow
internal import MarbleDB
internal import MarbleFlight
internal import MarbleQuery
internal import MarbleSQL

/// How DuckDB finds the rows of a change: a statement that fills a temporary table, and what is read of that.
struct SQLRowSearch {
    var text: String
    var change: SQLRowChange
    /// Whether the rows depend on those that are there.
    var isDependent: Bool = true
    /// Nil unless an `INSERT` has to look for conflicting rows.
    var conflicts: SQLConflictPlan?
}

extension SQLRowSearch {
    init(_ insert: SQLInsert, of table: DatabaseState.TableOutline) throws(FlightError) {
        let target: String = SQLChange.target
        let name = insert.alias ?? table.name.sqlName
        text = insert.text
        change = SQLRowChange(
            preparations: table.schema.creating(target, like: "FROM \(table.name.sqlName)"),
            result: "SELECT \(name).*\(Self.list(insert.returning)) FROM \(target) AS \(name)",
            reads: insert.reads, tables: [table.name])
        conflicts = try SQLConflictPlan(insert, of: table)
        isDependent = conflicts != nil
        conflicts?.complete(&change)
        // With BY NAME, only the rows show whether the statement has specified generated columns.
        let generated: [ArrowField] = insert.columns == nil ? table.schema.generatedFields : []
        let refusals: [String] = generated.map {
            "SELECT error(\(GeneratedValueRules.refusal(of: $0).message.sqlText)) FROM \(target) WHERE \($0.name.sqlName) IS NOT NULL"
        }
        change.steps =
            refusals
            + (isDependent || insert.returning != nil ? table.schema.generating(in: target) : [])
            + change.steps
    }

    /// - Parameter rowCountMax: the search ends once it has found one row more; nil for no limit.
    init(_ rows: SQLRows, of table: DatabaseState.TableOutline, rowCountMax: Int? = nil) {
        let name = rows.alias ?? table.name.sqlName
        var query: String = rows.replacement?.query(listing: table.schema) ?? rows.query
        if rows.columns == nil {
            query = table.pruned(
                query, for: SQLColumnUse(by: rows.returning, alias: name),
                needed: rows.assigned ?? [], isInserted: true)
        }
        if let rowCountMax { query = "SELECT * FROM (\(query)) LIMIT \(rowCountMax + 1)" }
        text = "INSERT INTO \(SQLChange.target) \(query)"
        change = SQLRowChange(
            preparations: [Self.target(like: table, columns: rows.columns)],
            result:
                "SELECT \(name).*\(Self.list(rows.returning)) FROM \(SQLChange.target) AS \(name)",
            reads: rows.query, tables: [table.name])
        // The write computes the generated columns, but only after RETURNING.
        if rows.returning != nil, rows.assigned != nil {
            change.steps = table.schema.generating(in: SQLChange.target)
        }
        // Each batch of sorted keys touches few files.
        if rows.columns == table.primaryKey, rows.returning == nil {
            change.result += " ORDER BY ALL"
        }
    }

    /// What follows the table's own columns.
    private static func list(_ returning: String?) -> String { returning.map { ", \($0)" } ?? "" }

    static func target(like table: DatabaseState.TableOutline, columns: [String]?) -> String {
        let columns = columns?.map(\.sqlName).joined(separator: ", ") ?? "*"
        return
            "CREATE TEMP TABLE \(SQLChange.target) AS SELECT \(columns) FROM \(table.name.sqlName) LIMIT 0"
    }
}
