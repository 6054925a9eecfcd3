internal import MarbleArrow
internal import MarbleDB
internal import MarbleFlight
internal import MarbleQuery
internal import MarbleSQLProcess
internal import MarbleSQLSyntax

/// How DuckDB finds the rows of a change: a statement that fills a temporary table, and what is read of that.
struct SQLRowSearch {
    /// What becomes of the rows that were found.
    enum Effect {
        case write(Write)
        /// They have the columns of the search, and go to a `RowEditWriter`.
        case edit(SQLEdit, SQLEditSearch)
    }

    struct Write {
        var operation: RowOperation
        /// The columns that get new values; nil unless the rows were made of stored rows with the same keys.
        var assigned: [String]?
        var mayBeNew: Bool = false
        /// Whether the table's version column applies.
        var dropsLateRows: Bool = false
    }

    /// Up to this many replacements, `* REPLACE` is faster than a list of all columns.
    private static let starredCountMax: Int = 32

    var text: String
    var change: SQLSearchSteps
    var effect: Effect = .write(Write(operation: .insert))
    /// Nil unless an `INSERT` has to look for conflicting rows.
    var conflicts: SQLConflictPlan?
}

extension SQLRowSearch {
    init(_ insert: SQLInsert, _ conflicts: SQLConflictPlan?, of table: DatabaseState.TableOutline)
        throws(FlightError)
    {
        let target: String = StatementTree.target
        let name = insert.alias ?? table.name.sqlName
        text = insert.text(into: target)
        change = SQLSearchSteps(
            preparations: table.schema.creating(target, like: "FROM \(table.name.sqlName)"),
            result: "SELECT \(name).*\(Self.list(insert.returning)) FROM \(target) AS \(name)",
            reads: insert.reads, tables: [table.name])
        self.conflicts = conflicts
        if case .edit(let edit)? = conflicts?.kind {
            effect = .edit(edit, try SQLEditSearch(edit, of: table))
        } else {
            let isUpsert = insert.isReplacing || conflicts?.kind == .upsert
            effect = .write(
                Write(
                    operation: isUpsert ? .upsert : .insert, assigned: conflicts?.assigned,
                    mayBeNew: true, dropsLateRows: insert.isReplacing))
        }
        conflicts?.complete(&change)
        // With BY NAME, only the rows show whether the statement has specified generated columns.
        let generated: [ArrowField] = insert.columns == nil ? table.schema.generatedFields : []
        let refusals: [String] = generated.map {
            "SELECT error(\(GeneratedValueRules.refusal(of: $0).message.sqlText)) FROM \(target) WHERE \($0.name.sqlName) IS NOT NULL"
        }
        change.steps =
            refusals
            + (conflicts != nil || insert.returning != nil
                ? table.schema.generating(in: target) : [])
            + change.steps
    }

    /// Finds the rows as an `UPDATE` leaves them, or the keys of a `DELETE`.
    init(
        byKey edit: SQLEdit, of table: DatabaseState.TableOutline, rowCountMax: Int?,
        isDescribed: Bool
    ) throws(FlightError) {
        let (target, name, assigned) = (
            StatementTree.target, edit.alias, edit.assignments.map(\.column)
        )
        let key = table.primaryKey.map { "\(name).\($0.sqlName)" }.joined(separator: ", ")
        func select(_ list: String) -> String {
            "\(edit.prefix)SELECT \(list) FROM \(edit.target)\(edit.filter(identity: key))"
        }
        let fields = table.schema.fields
        var seen: Set<[UInt8]> = []
        for column in assigned where !seen.insert(column.sqlKey).inserted {
            throw SQLError(.syntax, "Duplicate entry \"\(column)\" in SET; assign it once").status
        }
        seen.subtract(fields.map(\.name.sqlKey))
        for column in assigned where seen.contains(column.sqlKey) {
            throw FlightError(
                .invalidArgument,
                "Column \"\(column)\" not found in table \"\(table.name)\"; its columns are "
                    + fields.prefix(32).map(\.name).joined(separator: ", "),
                cause: SQLDiagnosis(.undefinedColumn))
        }
        let positions = try SQLEditSearch.positions(of: assigned, in: table)
        let items = zip(edit.assignments, positions).map { assignment, position in
            let (column, value) = (
                assignment.column.sqlName,
                assignment.value?.description ?? fields[position].sqlDefault ?? "NULL"
            )
            // Alone, a parameter has no type; but to give it one in a run would change how its value is cast.
            return
                "(\(value == "?" && isDescribed ? "CASE WHEN true THEN ? ELSE \(name).\(column) END" : value)) AS \(column)"
        }
        let isKeyOnly = assigned.isEmpty && edit.returning == nil
        let replacement = assigned.isEmpty ? "" : " REPLACE (\(items.joined(separator: ", ")))"
        let reads = select(isKeyOnly ? key : "\(name).*\(replacement)")
        var query = reads
        // DuckDB binds the star in time proportional to columns times replacements.
        if items.count > Self.starredCountMax, table.schema.hasDistinctSQLNames {
            let kept = Set(fields.indices).subtracting(positions).sorted().map {
                "\(name).\(fields[$0].name.sqlName)"
            }
            // The values stay in their order, which gives each `?` its number.
            query =
                "SELECT \(fields.map(\.name).sqlList) FROM (\(select((items + kept).joined(separator: ", "))))"
        }
        if !isKeyOnly {
            query = table.pruned(
                query, for: SQLColumnUse(by: [edit.returning], alias: name), needed: assigned,
                isInserted: true)
        }
        if let rowCountMax { query = "SELECT * FROM (\(query)) LIMIT \(rowCountMax + 1)" }
        text = "INSERT INTO \(target) \(query)"
        change = SQLSearchSteps(
            preparations: [Self.target(like: table, columns: isKeyOnly ? table.primaryKey : nil)],
            result: "SELECT \(name).*\(Self.list(edit.returning)) FROM \(target) AS \(name)",
            reads: reads, tables: [table.name])
        // The write computes the generated columns, but only after RETURNING.
        if edit.returning != nil, !assigned.isEmpty {
            change.steps = table.schema.generating(in: target)
        }
        // Each batch of sorted keys touches few files.
        if isKeyOnly { change.result += " ORDER BY ALL" }
        effect = .write(
            assigned.isEmpty
                ? Write(operation: .delete) : Write(operation: .upsert, assigned: assigned))
    }

    /// What follows the table's own columns.
    private static func list(_ returning: SQLText?) -> String { returning.map { ", \($0)" } ?? "" }

    static func target(like table: DatabaseState.TableOutline, columns: [String]?) -> String {
        let columns = columns?.map(\.sqlName).joined(separator: ", ") ?? "*"
        return
            "CREATE TEMP TABLE \(StatementTree.target) AS SELECT \(columns) FROM \(table.name.sqlName) LIMIT 0"
    }
}
