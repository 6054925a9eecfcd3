internal import MarbleArrow
internal import MarbleDB
internal import MarbleFlight
internal import MarbleQuery
internal import MarbleSQLProcess
internal import MarbleSQLSyntax

extension ArrowField {
    /// Makes it an identity column with a new counter, as a statement declares.
    mutating func addIdentity(_ declared: ColumnIdentity) throws(FlightError) {
        guard !declared.declaresBigint || type == .int64 else {
            throw FlightError(
                .invalidArgument,
                "the identity of column \"\(name)\" has the column's type, which isn't BIGINT; remove AS BIGINT, or make the column a BIGINT"
            )
        }
        identity = ColumnIdentity(declared.sequence.withNewCounter, always: declared.always)
        nullable = false
    }
}

extension ArrowSchema {
    /// The column with exactly a name, or else the first whose name differs only in case.
    subscript(sqlName name: String) -> ArrowField? {
        index(of: name).map { fields[$0] } ?? fields.first { $0.name.sqlKey == name.sqlKey }
    }

    /// An expression over these columns, in the form that a table stores.
    func resolving(_ expression: SQLText, named name: String, table: String, _ sql: SQLService)
        async throws -> TableCheck
    {
        let check = TableCheck(name: name, expression: sql.namedTypes.expanded(in: "\(expression)"))
        return try await sql.host.expressions.resolving([check], in: self, table: table)[0]
    }

    /// - Parameter name: empty for the name that follows from the table and its key.
    func namingPrimaryKey(_ name: String) -> ArrowSchema {
        var metadata: ArrowMetadata = metadata
        metadata[TableConstraints.primaryKeyNameKey] = name.isEmpty ? nil : name
        return ArrowSchema(fields, metadata: metadata)
    }

    /// The schema with the identity columns and generated columns that a statement declares.
    func declaring(_ declarations: SQLDeclarations, table: String, _ sql: SQLService) async throws
        -> ArrowSchema
    {
        var fields: [ArrowField] = fields
        for (position, field) in fields.enumerated() {
            if let identity = declarations.identities[field.name.sqlKey] {
                try fields[position].addIdentity(identity)
            }
            guard let text = declarations.generations[field.name.sqlKey] else { continue }
            let parsed = try await resolving(text, named: field.name, table: table, sql)
            fields[position].generation = ColumnGeneration(
                expression: parsed.expression, columns: parsed.columns)
            // DuckDB reports the expression as a default.
            if declarations.untyped.contains(field.name.sqlKey) {
                fields[position].sqlDefault = nil
            }
        }
        return ArrowSchema(fields, metadata: metadata)
    }

    /// The statements that create an empty temporary table with these columns and their defaults.
    ///
    /// DuckDB copies a table's definition for each `SET DEFAULT`, so the table is defined at once if its types can be named.
    ///
    /// - Parameters:
    ///   - query: returns these columns, followed by `flag`.
    ///   - flag: the name of an additional `BOOLEAN` column.
    func creating(_ table: String, like query: String, flag: String? = nil) -> [String] {
        guard let definitions else {
            return ["CREATE TEMP TABLE \(table) AS \(query) LIMIT 0"] + settingDefaults(of: table)
        }
        let all: [String] = definitions + (flag.map { ["\($0) BOOLEAN"] } ?? [])
        return ["CREATE TEMP TABLE \(table) (\(all.joined(separator: ", ")))"]
    }

    /// Nil if no column has a default, or if only a scan can give some column its name or type.
    private var definitions: [String]? {
        guard fields.contains(where: { $0.sqlDefault != nil }), hasDistinctSQLNames else {
            return nil
        }
        let definitions: [String] = fields.compactMap { field in
            guard field.type.isExactInSQL || field.type == .interval(.monthDayNano),
                field.extensionName == nil, let type = field.sqlTypeName
            else { return nil }
            let clause: String = field.enclosedDefault.map { " DEFAULT \($0)" } ?? ""
            return "\(field.name.sqlName) \(type)\(clause)"
        }
        return definitions.count == fields.count ? definitions : nil
    }
}
