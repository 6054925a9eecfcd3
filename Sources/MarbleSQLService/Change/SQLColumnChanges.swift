internal import MarbleArrow
internal import MarbleSQLProcess

/// Which columns a table gets, by what DuckDB has made of its own.
struct SQLColumnChanges {
    private(set) var schema: ArrowSchema
    /// The former names of columns, by their new ones.
    private(set) var renamed: [String: String] = [:]
    /// By the columns' positions.
    private(set) var isNew: [Bool] = []

    /// - Parameters:
    ///   - table: what the table has, whose types may be others than DuckDB's.
    ///   - defaultValue: the `DEFAULT` of an added column.
    ///   - isRequired: whether an added column is `NOT NULL`.
    init(
        _ table: ArrowSchema, from before: ArrowSchema, to after: ArrowSchema,
        defaultValue: String?, isRequired: Bool = false
    ) {
        var fields: [ArrowField] = []
        let keepsCount = before.fields.count == after.fields.count
        for (position, field) in after.fields.enumerated() {
            let old = keepsCount ? position : before.index(of: field.name)
            isNew.append(old == nil)
            guard let old else {
                var added = field
                added.sqlDefault = defaultValue
                added.nullable = !isRequired
                fields += FlightSQLColumn.removed(from: ArrowSchema([added])).fields
                continue
            }
            var kept = table.fields[old]
            if before.fields[old].name != field.name {
                renamed[field.name] = kept.name
                kept.name = field.name
            }
            if before.fields[old].type != field.type { kept.type = field.type }
            fields.append(kept)
        }
        schema = ArrowSchema(fields, metadata: table.metadata)
    }
}
