internal import MarbleArrow
internal import MarbleDB
internal import MarbleFlight
internal import MarbleQuery
internal import MarbleSQLProcess
internal import MarbleSQLSyntax

/// How an `INSERT` resolves conflicts with existing rows: by `ON CONFLICT`, `OR IGNORE` or `OR REPLACE`.
///
/// Its steps begin with the new rows in `StatementTree.target`. A conflict with a constraint that the statement doesn't resolve is left
/// to the write, which fails.
struct SQLConflictPlan {
    enum Kind: Equatable {
        /// The result has the rows that conflict with none.
        case ignore
        /// The result has the rows that replace those with their primary keys.
        case upsert
        /// The result has the columns of a `SQLEditSearch` before those of `RETURNING`.
        case edit(SQLEdit)
    }

    let kind: Kind
    /// The columns that a conflicting row gets new values in; nil if it stays as it is.
    let assigned: [String]?
    private let insert: SQLInsert
    private let table: DatabaseState.TableOutline
    /// The columns of the constraints whose conflicts are resolved.
    private let constraints: [[String]]
    /// Those that the statement has values for, as the table spells them.
    private let columns: [String]

    private static let rows: String = "marble_rows"
    private static let hiddenPrefix: String = "marble:"
    /// 0 for an updated row, and 1 for a new one.
    private static let clauseColumn: String = "marble:clause".sqlName
    /// Distinguishes the new rows with a null in the constraint's columns, of which DuckDB 1.5 would keep only one.
    private static let nullColumn: String = "marble:null".sqlName

    /// Nil if the statement resolves no conflicts, or if an upsert of its rows does.
    init?(_ insert: SQLInsert, of table: DatabaseState.TableOutline) throws(FlightError) {
        guard insert.conflict != nil || insert.isIgnoring || insert.isReplacing else { return nil }
        let names: [String] = table.schema.fields.map(\.name)
        // With a conflict clause, DuckDB 1.5 silently drops the values of a column that is named in another case.
        let spellings = [[UInt8]: String](names.map { ($0.sqlKey, $0) }) { first, _ in first }
        func spelled(_ column: String) -> String { spellings[column.sqlKey] ?? column }
        let key: [String] = table.primaryKey
        (self.insert, self.table) = (insert, table)
        let generated: [String] = table.schema.generatedFields.map(\.name)
        let columns: [String] =
            insert.columns.map { $0.map(spelled).filter { !generated.contains($0) } + generated }
            ?? names
        self.columns = columns
        constraints = try Self.constraints(for: insert, of: table, spelled)
        if !generated.isEmpty {
            let returned: SQLColumnUse = SQLColumnUse(
                by: insert.isIgnoring ? [] : [insert.returning],
                alias: insert.alias ?? table.name.sqlName)
            if let column = generated.first(where: returned.mayRead)
                ?? constraints.joined().first(where: generated.contains)
            {
                throw FlightError(
                    .unimplemented,
                    "an INSERT that resolves conflicts can't return the generated column \"\(column)\", or find conflicts in it; use MERGE"
                )
            }
        }
        let isByKey: Bool = constraints == [key]
        let computed: [String] = insert.conflict?.computedColumns.map(spelled) ?? []
        let updated: [String] = insert.conflict.map { computed + $0.copiedColumns } ?? columns
        assigned = insert.isIgnoring ? nil : updated
        if isByKey, !computed.contains(where: { key.contains($0) }) {
            if insert.isReplacing, columns.count == names.count { return nil }
            kind = .upsert
        } else if insert.isIgnoring {
            kind = .ignore
        } else {
            kind = .edit(SQLEdit(resolvingConflictsOf: insert, updating: updated))
        }
        guard kind == .upsert || !names.contains(where: { $0.sqlKey == "rowid".sqlKey }) else {
            throw FlightError(
                .unimplemented,
                "this conflict clause isn't supported on table \"\(table.name)\", which has a column named rowid; rename the column"
            )
        }
    }

    private static func constraints(
        for insert: SQLInsert, of table: DatabaseState.TableOutline, _ spelled: (String) -> String
    ) throws(FlightError) -> [[String]] {
        let all: [[String]] =
            (table.primaryKey.isEmpty ? [] : [table.primaryKey])
            + table.options.unique.map(\.columns)
        guard !all.isEmpty else {
            throw FlightError(
                .failedPrecondition,
                "table \"\(table.name)\" has no primary key or UNIQUE constraint, so rows can't conflict; use a plain INSERT"
            )
        }
        let listed: String = all.map { "(\($0.joined(separator: ", ")))" }.joined(separator: ", ")
        guard let target = insert.conflict?.target?.map(spelled) else {
            guard all.count > 1, !insert.isIgnoring else { return all }
            throw FlightError(
                .invalidArgument,
                "table \"\(table.name)\" has several UNIQUE or PRIMARY KEY constraints, so updating a conflicting row needs a conflict target; use ON CONFLICT (…) DO UPDATE with one of \(listed)"
            )
        }
        guard let found = all.first(where: { Set($0) == Set(target) }) else {
            throw FlightError(
                .invalidArgument,
                "the conflict target (\(target.joined(separator: ", "))) isn't a UNIQUE or PRIMARY KEY constraint of table \"\(table.name)\"; specify one of \(listed)"
            )
        }
        return [found]
    }

    /// Sets the table for the new rows, and what follows the statement that finds them.
    func complete(_ change: inout SQLSearchSteps) {
        let isNumbered: Bool = table.primaryKey.isEmpty && kind != .ignore
        change.existing = constraints.enumerated().map { number, columns in
            var existing = SQLExistingRows(table: table.name, keys: columns, number: number)
            existing.isNumbered = isNumbered
            return existing
        }
        change.preparations = table.schema.creating(
            target, like: pruned("FROM \(table.name.sqlName)"))
        switch kind {
        case .ignore: change.steps = ignoringSteps(change.existing)
        case .upsert: upsert(&change, change.existing[0].view)
        case .edit: edit(&change, change.existing[0].view)
        }
    }

    /// The rows of the result that `RETURNING` asks for, in which a star also stands for the plan's own columns.
    static func returned(_ rows: ArrowRecordBatch, from start: Int) -> ArrowRecordBatch {
        rows.select(
            (start..<rows.columns.count).filter {
                !rows.schema.fields[$0].name.hasPrefix(hiddenPrefix)
            })
    }

    // MARK: Steps

    private var target: String { StatementTree.target }

    private static func isComplete(_ columns: [String]) -> String {
        columns.map { "\($0.sqlName) IS NOT NULL" }.joined(separator: " AND ")
    }

    /// Of new rows with the same value, the first is written.
    private func ignoringSteps(_ existing: [SQLExistingRows]) -> [String] {
        existing.map {
            "DELETE FROM \(target) WHERE rowid IN (SELECT \(target).rowid FROM \(target) SEMI JOIN \($0.view) USING (\($0.keys.sqlList)))"
        }
            + constraints.map {
                "DELETE FROM \(target) WHERE \(Self.isComplete($0)) AND rowid NOT IN (SELECT min(rowid) FROM \(target) GROUP BY \($0.sqlList))"
            }
    }

    /// In a table of only the rows with these keys, DuckDB decides what becomes of them.
    private func upsert(_ change: inout SQLSearchSteps, _ view: String) {
        let key: String = constraints[0].sqlList
        change.preparations += table.schema.creating(Self.rows, like: pruned("FROM \(view)"))
        change.steps = [copyOfConflicting("SELECT * FROM \(view)")] + refusalOfRepeats
        let mode: String =
            insert.isReplacing ? "OR REPLACE " : insert.conflict == nil ? "OR IGNORE " : ""
        let clause: String = insert.conflict.map { "ON CONFLICT (\(key)) \($0.action)" } ?? ""
        // A default must not be evaluated again, because the conflicts were found for its first value.
        let drawn: [String] = table.schema.fields.filter {
            !$0.sequenceNames.isEmpty && (!insert.isReplacing || table.primaryKey.contains($0.name))
        }.map(\.name)
        let columns: [String] = columns + drawn.filter { !self.columns.contains($0) }
        if let copies {
            // DuckDB runs ON CONFLICT as such a MERGE too, but requires an index, which costs more than the statement.
            change.preparations += constraints[0].map {
                "ALTER TABLE \(Self.rows) ALTER \($0.sqlName) SET NOT NULL"
            }
            let values = columns.map { "excluded.\($0.sqlName)" }.joined(separator: ", ")
            change.result = """
                MERGE INTO \(Self.rows) AS \(alias) USING \(target) AS excluded USING (\(key)) WHEN MATCHED THEN \(copies) \
                WHEN NOT MATCHED THEN INSERT (\(columns.sqlList)) VALUES (\(values)) RETURNING *
                """
            return
        }
        change.preparations.append("ALTER TABLE \(Self.rows) ADD PRIMARY KEY (\(key))")
        change.result = """
            INSERT \(mode)INTO \(Self.rows) AS \(alias) (\(columns.sqlList)) \
            SELECT \(columns.sqlList) FROM \(target) \(filter) \(clause) RETURNING *\(returning)
            """
    }

    /// The action of a `DO UPDATE` that only copies specified values. Nil if the clause or `RETURNING` has an expression, in
    /// which a `MERGE` would resolve names differently.
    private var copies: String? {
        guard let conflict = insert.conflict, !conflict.copiedColumns.isEmpty,
            conflict.computedColumns.isEmpty, alias.unquotedName.sqlKey != "excluded".sqlKey,
            !conflict.hasCondition, insert.returning == nil, table.inexactColumns.isEmpty,
            Set(columns).isSuperset(of: conflict.copiedColumns + constraints[0]),
            !table.schema.fields.contains(where: { $0.name.sqlKey == "merge_action".sqlKey })
        else { return nil }
        return String(conflict.action.description.dropFirst("DO".count))
    }

    /// The same in a table whose rows remember which stored rows they were.
    private func edit(_ change: inout SQLSearchSteps, _ view: String) {
        let unique: String = constraints[0].sqlList
        let identity: [String] =
            table.primaryKey.isEmpty ? [SQLNumberedRows.column] : table.primaryKey
        let identityNames: [String] = identity.indices.map { "\(Self.hiddenPrefix)\($0)".sqlName }
        let own: String = table.schema.fields.map(\.name).sqlList
        let existing: String = """
            SELECT \(own), 0 AS \(Self.clauseColumn), \
            \(zip(identity, identityNames).map { "\($0.sqlName) AS \($1)" }.joined(separator: ", ")), \
            0::BIGINT AS \(Self.nullColumn) FROM \(view)
            """
        let hidden: [String] = (["clause"] + identity.indices.map { "\($0)" } + ["null"])
            .map { Self.hiddenPrefix + $0 }
        change.preparations +=
            ["CREATE TEMP TABLE \(Self.rows) AS \(pruned(existing, others: hidden)) LIMIT 0"]
            + table.schema.settingDefaults(of: Self.rows) + [
                "CREATE UNIQUE INDEX marble_conflicts ON \(Self.rows) (\(unique), \(Self.nullColumn))"
            ]
        change.steps = [copyOfConflicting(existing, others: hidden)] + refusalOfRepeats
        let replacing: String = columns.map { "\($0.sqlName) = excluded.\($0.sqlName)" }
            .joined(separator: ", ")
        // A default may be among the constraint's values, so all columns are copied.
        change.result = """
            INSERT INTO \(Self.rows) AS \(alias) (\(own), \(Self.clauseColumn), \(Self.nullColumn)) \
            SELECT \(own), 1, CASE WHEN \(Self.isComplete(constraints[0])) THEN 0 ELSE rowid + 1 END \
            FROM \(target) \(filter) ON CONFLICT (\(unique), \(Self.nullColumn)) \
            \(insert.conflict?.action.description ?? "DO UPDATE SET \(replacing)") \
            RETURNING \(own), \(Self.clauseColumn), \(identityNames.joined(separator: ", "))\(returning)
            """
    }

    private var use: SQLColumnUse {
        SQLColumnUse(by: [insert.conflict?.action, insert.returning], alias: alias)
    }

    /// Unused columns lose their types: DuckDB can't resolve conflicts beside some, such as arrays of size 0.
    private func pruned(_ query: String, others: [String] = []) -> String {
        let defaulted: [String] = table.schema.fields.filter { $0.sqlDefault != nil }.map(\.name)
        let needed: [String] = columns + defaulted + constraints.flatMap { $0 }
        return table.pruned(query, for: use, needed: needed, others: others)
    }

    private func copyOfConflicting(_ existing: String, others: [String] = []) -> String {
        let query: String = "\(existing) SEMI JOIN \(target) USING (\(constraints[0].sqlList))"
        let rows: String = table.pruned(query, for: use, needed: constraints[0], others: others)
        return "INSERT INTO \(Self.rows) \(rows)"
    }

    private var alias: String { insert.alias ?? table.name.sqlName }

    private var returning: String { insert.returning.map { ", \($0)" } ?? "" }

    /// Of new rows with the same value, DuckDB would silently use only the first. `OR REPLACE` writes the last.
    private var filter: String {
        guard insert.isReplacing else { return "" }
        return
            "WHERE NOT (\(Self.isComplete(constraints[0]))) OR rowid IN (SELECT max(rowid) FROM \(target) GROUP BY \(constraints[0].sqlList))"
    }

    private var refusalOfRepeats: [String] {
        guard !insert.isReplacing, !insert.isIgnoring else { return [] }
        return [
            "SELECT error('ON CONFLICT DO UPDATE can''t change a row twice, and several new rows have the same key; combine them first') FROM \(target) WHERE \(Self.isComplete(constraints[0])) GROUP BY \(constraints[0].sqlList) HAVING count(*) > 1"
        ]
    }
}
