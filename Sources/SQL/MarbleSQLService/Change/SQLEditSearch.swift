internal import MarbleArrow
internal import MarbleDB
internal import MarbleFlight
internal import MarbleQuery
internal import MarbleSQLProcess
internal import MarbleSQLSyntax

/// The query with which DuckDB finds the changes of a `SQLEdit`.
///
/// Each row of the result is one change. It has the table's columns, the position of its clause, the identity of the row that it
/// removes, and then what `RETURNING` wants. A row's identity is its key, or else its number in `SQLNumberedRows`.
struct SQLEditSearch {
    /// An expression for the column at a position of the table.
    typealias Assignment = (column: Int, expression: String)

    /// By clause.
    let assignments: [[Assignment]]
    private let edit: SQLEdit
    private let table: DatabaseState.TableOutline

    private static let clauseColumn: String = "marble:clause".sqlName
    private static let materializedSource: String = "marble_source"

    /// - Parameter sourceColumns: those of a `MERGE`'s source. Without them, clauses that copy the source assign nothing.
    init(_ edit: SQLEdit, of table: DatabaseState.TableOutline, sourceColumns: [String]? = nil)
        throws(FlightError)
    {
        self.edit = edit
        self.table = table
        for field in table.schema.fields where field.name.sqlKey.starts(with: "marble:".utf8) {
            throw FlightError(
                .unimplemented,
                "this statement reserves the column names that begin with \"marble:\"; rename the column \"\(field.name)\""
            )
        }
        assignments = try edit.clauses.map { clause throws(FlightError) in
            try Self.assignments(of: clause.action, to: table, sourceColumns: sourceColumns)
        }
    }

    private static func assignments(
        of action: SQLEdit.Action, to table: DatabaseState.TableOutline, sourceColumns: [String]?
    ) throws(FlightError) -> [Assignment] {
        let fields: [ArrowField] = table.schema.fields
        // The source comes first in the FROM clause.
        let copied: [String?] = (sourceColumns ?? []).indices.map { "#\($0 + 1)" }
        let (names, expressions): ([String]?, [String?])
        switch action.values {
        case .listed(let columns, let listed):
            (names, expressions) = (columns, listed.map { $0?.description })
        case .byName where sourceColumns != nil: (names, expressions) = (sourceColumns, copied)
        case .byPosition where sourceColumns != nil: (names, expressions) = (nil, copied)
        default: return []
        }
        let columns: [Int] =
            try names.map { names throws(FlightError) in try positions(of: names, in: table) }
            ?? fields.indices.filter { fields[$0].generation == nil }
        guard columns.count == expressions.count else {
            throw FlightError(
                .invalidArgument,
                "a clause of the MERGE has \(expressions.count) values for \(columns.count) columns of table \"\(table.name)\"; name the columns that get values"
            )
        }
        try GeneratedValueRules(fields)?.checkAssignment(
            to: zip(columns, expressions).filter { $1 != nil }.map { fields[$0.0].name })
        let omitted: [Int] =
            action.removesRow ? [] : Set(fields.indices).subtracting(columns).sorted()
        return zip(columns + omitted, expressions + omitted.map { _ in nil }).map {
            ($0, $1 ?? fields[$0].sqlDefault ?? "NULL")
        }
    }

    static func positions(of names: [String], in table: DatabaseState.TableOutline)
        throws(FlightError) -> [Int]
    {
        let known = Dictionary(zip(table.schema.fields.map(\.name.sqlKey), 0...)) { first, _ in
            first
        }
        var seen: Set<Int> = []
        return try names.map { name throws(FlightError) in
            guard let position = table.schema.index(of: name) ?? known[name.sqlKey] else {
                throw FlightError(
                    .invalidArgument,
                    "table \"\(table.name)\" has no column \"\(name)\"; its columns are "
                        + table.schema.fields.prefix(32).map(\.name).joined(separator: ", "),
                    cause: SQLDiagnosis(.undefinedColumn))
            }
            guard seen.insert(position).inserted else {
                throw FlightError(
                    .invalidArgument, "column \"\(name)\" gets several values; assign it once")
            }
            return position
        }
    }

    // MARK: Requests

    /// The columns of a row's identity in the target, and in the result.
    private var identity: [(source: String, result: String)] {
        let names: [String] = table.primaryKey.isEmpty ? [SQLNumberedRows.column] : table.primaryKey
        return names.enumerated().map { ($1.sqlName, "marble:\($0)".sqlName) }
    }

    /// The positions of those columns in the result.
    var identityColumns: Range<Int> { clauseColumn + 1..<clauseColumn + 1 + identity.count }

    /// The position of the clause's number in the result.
    var clauseColumn: Int { table.schema.fields.count }

    /// - Parameter rowCountMax: the search ends once it has found one change more; nil for no limit.
    func search(rowCountMax: Int?, isDescribed: Bool = false) -> SQLRowSearch {
        let target: String = StatementTree.target
        let results: String = identity.map(\.result).joined(separator: ", ")
        let types: [String] = identity.map {
            "\(table.primaryKey.isEmpty ? "0::BIGINT" : $0.source) AS \($0.result)"
        }
        var change = SQLSearchSteps(
            preparations: [
                "CREATE TEMP TABLE \(target) AS SELECT *, 0 AS \(Self.clauseColumn), \(types.joined(separator: ", ")) FROM \(table.name.sqlName) LIMIT 0"
            ], result: result, reads: query(.reads), tables: [table.name])
        if table.primaryKey.isEmpty { change.numberedTable = table.name }
        change.repeatsNumberedScan =
            Set(edit.clauses.map(\.match)).subtracting([.sourceOnly]).count > 1
        if edit.isMerge {
            change.steps = [
                "SELECT error('MERGE can''t change a row twice, and several rows of the source match the same row; combine them first') FROM \(target) WHERE \(identity[0].result) IS NOT NULL GROUP BY \(results) HAVING count(*) > 1"
            ]
        }
        if edit.returning != nil { change.steps += table.schema.generating(in: target) }
        let list: String =
            edit.isMerge
            ? ""
            : "(\((filterValues.map { name(of: $0.column) } + [Self.clauseColumn, results]).joined(separator: ", "))) "
        let rows: String =
            rowCountMax.map { "SELECT * FROM (\(query(.run))) LIMIT \($0 + 1)" }
            ?? query(isDescribed ? .description : .run)
        return SQLRowSearch(text: "INSERT INTO \(target) \(list)\(rows)", change: change)
    }

    /// A search whose result has the columns of a `MERGE`'s source, and no rows.
    func search(forColumnsOf source: SQLEdit.Source) -> SQLRowSearch {
        SQLRowSearch(
            text:
                "CREATE TEMP TABLE \(StatementTree.target) AS \(edit.prefix)SELECT * FROM \(source.text) LIMIT 0",
            // The statement's snapshot is taken of these tables.
            change: SQLSearchSteps(
                preparations: [], result: "FROM \(StatementTree.target)", reads: query(.reads),
                tables: [table.name]))
    }

    /// A large join scatters the rows. In the table's order, each batch of them touches few files.
    private var order: String {
        guard edit.isJoined else { return "" }
        // New rows have no identity, and without a key they keep their order.
        let isAppended: Bool = table.primaryKey.isEmpty
        if isAppended, table.schema.fields.contains(where: { $0.name.sqlKey == "rowid".sqlKey }) {
            return ""
        }
        return " ORDER BY "
            + (identity.map(\.result) + (isAppended ? ["rowid"] : table.primaryKey.map(\.sqlName)))
            .joined(separator: ", ")
    }

    private var result: String {
        let target: String = StatementTree.target
        guard let returning = edit.returning else { return "FROM \(target)\(order)" }
        let hidden: String = ([Self.clauseColumn] + identity.map(\.result)).joined(separator: ", ")
        let actions: [String] = edit.clauses.map {
            $0.action == .delete ? "'DELETE'" : $0.action.removesRow ? "'UPDATE'" : "'INSERT'"
        }
        let action: String =
            edit.hasMergeAction(in: table)
            ? ", [\(actions.joined(separator: ", "))][\(Self.clauseColumn) + 1] AS merge_action"
            : ""
        return """
            SELECT \(edit.alias).*, \(hidden), \(returning) FROM (SELECT * EXCLUDE (\(hidden)) FROM \(target)) AS \(edit.alias) \
            POSITIONAL JOIN (SELECT \(hidden)\(action) FROM \(target)) AS marble_changes
            """
    }

    // MARK: Queries

    private enum Purpose {
        case run, description
        /// The query names only the client's tables, and isn't run.
        case reads
    }

    private func name(of column: Int) -> String { table.schema.fields[column].name.sqlName }

    private func target(_ purpose: Purpose) -> String {
        guard table.primaryKey.isEmpty, purpose != .reads else { return edit.target }
        guard let row = edit.rowName,
            !table.schema.fields.contains(where: { $0.name.sqlKey == row.sqlKey })
        else { return "\(SQLNumberedRows.view) AS \(edit.alias)" }
        // A column takes precedence over the row of the same name, which would include the number.
        return
            "(SELECT *, struct_pack(*COLUMNS(* EXCLUDE (\(identity[0].source)))) AS \(edit.alias) FROM \(SQLNumberedRows.view)) AS \(edit.alias)"
    }

    private func identityValues(_ purpose: Purpose) -> [String] {
        // The client's table has no row numbers.
        purpose == .reads && table.primaryKey.isEmpty
            ? ["0"] : identity.map { "\(edit.alias).\($0.source)" }
    }

    /// The columns that a clause keeps are read only for `RETURNING`.
    private func values(ofClause clause: Int) -> [Assignment] {
        guard edit.returning != nil else { return assignments[clause] }
        let use = SQLColumnUse(by: [edit.returning], alias: edit.alias)
        let unread = Set<String>(table.inexactColumns.filter { !use.mayRead($0) }).subtracting(
            table.schema.generationColumns)
        let assigned = Set<Int>(assignments[clause].map(\.column))
        let kept: [Int] = table.schema.fields.indices.filter {
            !assigned.contains($0) && !unread.contains(table.schema.fields[$0].name)
        }
        let isRead: Bool = edit.clauses[clause].action.removesRow
        return assignments[clause]
            + kept.map { ($0, isRead ? "\(edit.alias).\(name(of: $0))" : "NULL") }
    }

    private var filterValues: [Assignment] { values(ofClause: 0) }

    private func query(_ purpose: Purpose) -> String {
        switch edit.selection {
        case .merge(let source): return query(purpose, merging: source)
        case .filter:
            let values: [String] = filterValues.map { column, value in
                // Alone, a parameter has no type; but to give it one would change how its value is cast.
                value == "?" && purpose == .description
                    ? "CASE WHEN true THEN ? ELSE \(edit.alias).\(name(of: column)) END"
                    : purpose == .description || value == "?" || value.hasPrefix("$")
                        ? "(\(value)) AS \(name(of: column))" : "(\(value))"
            }
            let row: String = identityValues(purpose).joined(separator: ", ")
            return
                "\(edit.prefix)SELECT \((values + ["0", row]).joined(separator: ", ")) FROM \(target(purpose))\(edit.filter(identity: row))"
        }
    }

    /// One join for each kind of clause, whose expressions see only the side that has a row.
    private func query(_ purpose: Purpose, merging source: SQLEdit.Source) -> String {
        let matches: [SQLEdit.Match] = SQLEdit.Match.allCases.filter { match in
            edit.clauses.contains { $0.match == match }
        }
        var (prefix, rows): (String, String) = (edit.prefix, source.text)
        if matches.count > 1, let alias = source.alias {
            // All joins must see the same rows.
            prefix +=
                "\(prefix.isEmpty ? "WITH" : ",") \(Self.materializedSource) AS MATERIALIZED (FROM \(rows)) "
            rows = "\(Self.materializedSource) AS \(alias)"
        }
        let queries: [String] = matches.map { match in
            let join: String =
                switch match {
                case .matched: "\(rows) JOIN \(target(purpose))"
                case .sourceOnly: "\(rows) ANTI JOIN \(edit.target)"
                case .targetOnly:
                    "\(target(purpose)) ANTI JOIN \(source.alias == nil ? "(\(rows))" : rows)"
                }
            let cases: [String] = edit.clauses.indices.filter { edit.clauses[$0].match == match }
                .map {
                    "WHEN (\(edit.clauses[$0].condition ?? "true")) THEN \(changes(ofClause: $0, purpose))"
                }
            // The first case gives the expression a type. With #1, DuckDB refuses aggregates.
            return """
                SELECT marble_change.* FROM (SELECT unnest(CASE WHEN false THEN \(change(typedNulls(purpose), [])) \
                \(cases.joined(separator: " ")) END) AS marble_change, #1 FROM \(join) \(source.join))
                """
        }
        return prefix + queries.joined(separator: " UNION ALL ")
    }

    /// An expression for the changes that a clause makes of one row: a list of one, or null.
    private func changes(ofClause position: Int, _ purpose: Purpose) -> String {
        let clause: SQLEdit.Clause = edit.clauses[position]
        switch clause.action {
        case .nothing: return "NULL"
        case .error(let message):
            let detail: String = message.map { ", ': ', CAST((\($0)) AS VARCHAR)" } ?? ""
            return "error(concat('Merge error condition \(clause.match.rawValue)'\(detail)))"
        case .update, .insert, .delete:
            // Without the casts, DuckDB would first convert the values of all clauses to a common type.
            let values: [(Int, String)] = values(ofClause: position).map { column, value in
                (
                    column,
                    purpose == .reads || value == "NULL" ? "(\(value))" : cast(value, to: column)
                )
            }
            return change(
                Dictionary(uniqueKeysWithValues: values),
                ["\(position)"] + (clause.action.removesRow ? identityValues(purpose) : []))
        }
    }

    private func cast(_ value: String, to column: Int) -> String {
        "cast_to_type((\(value)), (SELECT #\(column + 1) FROM \(StatementTree.target)))"
    }

    private func typedNulls(_ purpose: Purpose) -> [Int: String] {
        guard purpose != .reads else { return [:] }
        let fields: [ArrowField] = table.schema.fields
        return fields.indices.filter { fields[$0].type.needsTypedNull }.reduce(into: [:]) {
            $0[$1] = cast("NULL", to: $1)
        }
    }

    /// A list of one struct with the result's columns, which are null where no value is given.
    private func change(_ values: [Int: String], _ hidden: [String]) -> String {
        let members: [String] = (0..<identityColumns.upperBound).map { column in
            let value: String? =
                column < clauseColumn
                ? values[column] : hidden.dropFirst(column - clauseColumn).first
            return "c\(column) := \(value ?? "NULL")"
        }
        return "[struct_pack(\(members.joined(separator: ", ")))]"
    }
}

extension SQLEdit {
    /// Whether `RETURNING` can use `merge_action`, which a column of that name hides.
    func hasMergeAction(in table: DatabaseState.TableOutline) -> Bool {
        isMerge && !table.schema.fields.contains { $0.name.sqlKey == "merge_action".sqlKey }
    }
}
