internal import MarbleArrow
internal import MarbleFlight
internal import MarbleQuery
internal import MarbleSQLProcess
internal import MarbleSQLSyntax

/// Refuses the statements that specify values for `GENERATED ALWAYS` columns.
struct GeneratedValueRules {
    private let fields: [ArrowField]
    private let always: [ArrowField]

    /// Nil for a table without such columns.
    init?(_ fields: [ArrowField]) {
        self.fields = fields
        always = fields.filter { $0.generation != nil || $0.identity?.always == true }
        guard !always.isEmpty else { return nil }
    }

    func checkAssignment(to columns: [String]) throws(FlightError) {
        if let field = always.first(where: { columns.map(\.sqlKey).contains($0.name.sqlKey) }) {
            throw Self.refusal(of: field)
        }
    }

    /// Checks an insert, and gives it a column list if it needs one.
    func bind(_ insert: inout SQLInsert) throws(FlightError) {
        try checkAssignment(to: insert.conflict.map { $0.computedColumns + $0.copiedColumns } ?? [])
        guard !insert.isDefaultValues else { return }
        // As in DuckDB, values without a column list skip the generated columns.
        if insert.columns == nil, !insert.isByName {
            insert.columns = fields.filter { $0.generation == nil }.map(\.name)
        }
        for field in always where field.generation != nil || !insert.overridesIdentity {
            guard let columns = insert.columns else {
                if field.generation != nil { continue }
                throw .unsupported(
                    "INSERT … BY NAME into a table whose identity column is GENERATED ALWAYS",
                    "list the columns")
            }
            let column = columns.firstIndex { $0.sqlKey == field.name.sqlKey }
            if let column, !insert.hasOnlyDefaults(at: column) { throw Self.refusal(of: field) }
        }
    }

    static func refusal(of field: ArrowField) -> FlightError {
        FlightError(
            .invalidArgument,
            "column \"\(field.name)\" is GENERATED ALWAYS, so a statement can't specify its value; omit it, or use DEFAULT"
                + (field.generation == nil ? " or INSERT … OVERRIDING SYSTEM VALUE" : ""))
    }
}
