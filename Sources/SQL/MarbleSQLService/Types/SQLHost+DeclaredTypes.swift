internal import MarbleArrow
internal import MarbleDB
internal import MarbleFlight
internal import MarbleQuery

extension SQLHost {
    /// The schema of a table with columns that DuckDB has defined, with the option that puts their declared types into effect.
    ///
    /// While a member runs an earlier release, the types that it stored as strings or decimals are still stored so.
    func declaringTypes(of schema: ArrowSchema, table: String) throws(FlightError) -> ArrowSchema {
        guard schema.hasDeclaredTypes else { return schema }
        try withStatus { () throws(DatabaseError) in
            try TypeDeclarations.check(schema, table: table)
        }
        guard !database.membersHave(.sqlObjects) else {
            var metadata: ArrowMetadata = schema.metadata
            metadata[TableOptions.Name.sqlTypes.metadataKey] = "true"
            return ArrowSchema(schema.fields, metadata: metadata)
        }
        let newTypes: [DeclaredType] = [.unsignedHugeint, .bignum, .bit, .timeWithZone, .geometry]
        for field in schema.fields where field.declaresType(where: newTypes.contains) {
            throw FlightError(
                .failedPrecondition,
                "column \"\(field.name)\" of the type \(field.sqlTypeName ?? "") needs all nodes to run this version; upgrade the others",
                reason: .upgradeRequired)
        }
        return schema.withoutDeclaredTypes
    }

    /// The same for new columns of an existing table, which gets the option at once if it lacks it. That changes nothing else.
    func allowingTypes(
        of schema: ArrowSchema, in table: DatabaseState.TableOutline
    ) async throws -> ArrowSchema {
        let typed: ArrowSchema = try declaringTypes(of: schema, table: table.name)
        if typed.hasDeclaredTypes, !table.options.declaresTypes {
            let hasInertTypes: Bool = try database.table(named: table.name).schema.hasDeclaredTypes
            if hasInertTypes { try await apply(.alter(table, to: table.schema)) }
            let option: String = TableOptions.Name.sqlTypes.rawValue
            try await apply(.options(table: table.name, [(option, "true")]))
        }
        return ArrowSchema(typed.fields, metadata: schema.metadata)
    }
}
