internal import MarbleArrow
internal import MarbleDB
internal import MarbleFlight
internal import MarbleQuery
internal import MarbleSQLProcess
internal import MarbleSQLSyntax

/// An `INSERT`, `UPDATE`, `DELETE` or `MERGE` that is bound to its table. Running, describing and explaining all begin with it.
///
/// It is a class because a copy of its clauses would cost about as much as a lookup by key.
final class RowChangePlan: Sendable {
    enum Method {
        /// Adds rows, or replaces those that they conflict with.
        case insert(SQLInsert, SQLConflictPlan?)
        /// Upserts or deletes rows by primary keys that stay the same.
        case byKey(SQLEdit, RowOperation, SQLPointChange?)
        /// Removes rows and adds others: a `MERGE`, an `UPDATE` of key columns, or a change of a table without a primary key.
        case replace(SQLEdit)
    }

    let table: DatabaseState.TableOutline
    let method: Method
    private let change: RowChange

    init(_ change: RowChange, of table: DatabaseState.TableOutline) throws(FlightError) {
        self.change = change
        self.table = table
        switch change {
        case .insert(var insert):
            try GeneratedValueRules(table.schema.fields)?.bind(&insert)
            method = .insert(insert, try SQLConflictPlan(insert, of: table))
        case .edit(var edit):
            let (key, assignments) = (table.primaryKey.map(\.sqlKey), edit.assignments)
            if edit.isMerge || key.isEmpty
                || assignments.contains(where: { key.contains($0.column.sqlKey) })
            {
                try parsing { () throws(SQLError) in try edit.hideRowIdentity() }
                method = .replace(edit)
            } else {
                let named = assignments.filter { $0.value != nil }.map(\.column)
                let keys = Set(named.map(\.sqlKey))
                let fields = table.schema.fields.filter {
                    !$0.metadata.isEmpty && keys.contains($0.name.sqlKey)
                }
                try GeneratedValueRules(fields)?.checkAssignment(to: named)
                method = .byKey(edit, assignments.isEmpty ? .delete : .upsert, SQLPointChange(edit))
            }
        }
    }

    var hasReturning: Bool { change.returning != nil }

    /// How DuckDB finds the rows.
    ///
    /// - Parameters:
    ///   - rowCountMax: the search for existing rows ends once it has found one more.
    ///   - isDescribed: whether only the parameters' types are wanted.
    ///   - sourceColumns: see `RowChangeRun.sourceColumns()`.
    func search(rowCountMax: Int? = nil, isDescribed: Bool = false, sourceColumns: [String]? = nil)
        throws(FlightError) -> SQLRowSearch
    {
        func replacing(_ edit: SQLEdit) throws(FlightError) -> SQLRowSearch {
            let edits = try SQLEditSearch(edit, of: table, sourceColumns: sourceColumns)
            var search = edits.search(rowCountMax: rowCountMax, isDescribed: isDescribed)
            search.effect = .edit(edit, edits)
            return search
        }
        switch method {
        case .insert(let insert, let conflicts):
            return try SQLRowSearch(insert, conflicts, of: table)
        case .byKey(var edit, .upsert, _) where !table.schema.hasDistinctSQLNames:
            // DuckDB would rename some of the columns, so it must return only the assigned values.
            try parsing { () throws(SQLError) in try edit.hideRowIdentity() }
            return try replacing(edit)
        case .byKey(let edit, _, _):
            return try SQLRowSearch(
                byKey: edit, of: table, rowCountMax: rowCountMax, isDescribed: isDescribed)
        case .replace(let edit): return try replacing(edit)
        }
    }

    /// A query with the columns of `RETURNING`; nil without that clause.
    var returningQuery: String? {
        let source = "\(table.name.sqlName) AS \(change.alias)"
        guard case .replace(let edit) = method else {
            return change.returning.map { "SELECT \($0) FROM \(source)" }
        }
        let action = edit.hasMergeAction(in: table) ? ", (SELECT '' AS merge_action)" : ""
        return edit.returning.map { "SELECT \($0) FROM \(source)\(action)" }
    }

    /// How many bytes of the commit the change of an existing row takes at least; nil for an insert.
    var rowByteCountMin: Int? {
        let isKeyOnly: Bool
        switch method {
        case .insert: return nil
        case .byKey(_, let operation, _): isKeyOnly = operation == .delete && !hasReturning
        case .replace(let edit):
            isKeyOnly = !table.primaryKey.isEmpty && edit.clauses.contains { $0.action == .delete }
        }
        let fields = table.schema.fields.filter { !isKeyOnly || table.primaryKey.contains($0.name) }
        return max(fields.reduce(0) { $0 + ($1.type.byteWidth ?? 0) }, 1)
    }

    /// Generated columns are stored as UTC computes them, but `RETURNING` would compute them in the session's time zone.
    func checkZonedReads() throws(FlightError) {
        var clauses = [change.returning]
        if case .insert(let insert, _) = method { clauses.append(insert.conflict?.action) }
        let (schema, use) = (table.schema, SQLColumnUse(by: clauses, alias: change.alias))
        for field in schema.generatedFields where use.mayRead(field.name) {
            let words = SQLColumnUse(
                by: [field.generation.flatMap { SQLText(expression: $0.expression) }],
                alias: table.name.sqlName)
            var isZoned = [
                "timestamptz", "timetz", "make_timestamptz", "to_timestamp", "timezone", "zone",
                "strptime", "try_strptime",
            ].contains(where: words.mayRead)
            let read = ArrowSchema([field]).generationColumns.compactMap(schema.index(of:))
            for case .timestamp(_, .some) in read.map({ schema.fields[$0].type }) { isZoned = true }
            guard isZoned else { continue }
            throw FlightError(
                .unimplemented,
                "RETURNING and ON CONFLICT can read the generated column \"\(field.name)\" only in the time zone UTC; query the row afterwards"
            )
        }
    }
}
