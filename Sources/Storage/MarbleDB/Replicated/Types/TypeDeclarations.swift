package import MarbleArrow
import MarbleJSON
import MarbleQuery

/// The rules for the columns of a table with the option `sql_types`, which puts their declared types into effect.
///
/// Every stored value of such a column has been validated. Earlier releases stored the same metadata without interpreting it.
package enum TypeDeclarations {
    /// Throws unless each declared type is known, and fits its field.
    package static func check(_ schema: ArrowSchema, table: String) throws(DatabaseError) {
        for column in schema.fields where column.hasDeclaredTypes {
            var flaw: String? = flaw(of: column)
            if flaw == nil, column.sqlTypeName == nil {
                flaw =
                    "combines a declared type with an Arrow type that SQL lacks; use separate columns"
            }
            guard let flaw else { continue }
            throw DatabaseError(
                .invalidArgument,
                "table \"\(table)\": column \(JSONValue.quoted(column.name)) \(flaw)")
        }
    }

    private static func flaw(of field: ArrowField) -> String? {
        guard let name = field.metadata[DeclaredType.metadataKey], field.declaredType == nil else {
            return field.type.children.lazy.compactMap(flaw(of:)).first
        }
        let shown = String(name.unicodeScalars.prefix(100))
        return DeclaredType(name: name) == nil
            ? "has the type \(shown), which tables don't support; cast it to another type"
            : "declares the type \(shown), which can't be stored as \(field.type); remove the metadata \(DeclaredType.metadataKey)"
    }

    /// Throws if a change of columns would declare a type for values that weren't validated for it.
    ///
    /// - Parameter sources: for each new column, the position of the old one that it continues.
    static func check(sources: [Int?], from old: ArrowSchema, to new: ArrowSchema, table: String)
        throws(DatabaseError)
    {
        try check(new, table: table)
        for case (let field, let source?) in zip(new.fields, sources)
        where field.hasDeclaredTypes && old.fields.indices.contains(source) {
            let former: ArrowField = old.fields[source]
            guard former.type != .null, former.sqlTypeName?.exact != field.sqlTypeName?.exact else {
                continue
            }
            throw DatabaseError(
                .failedPrecondition,
                "table \"\(table)\": column \(JSONValue.quoted(field.name)) can't get another \(DeclaredType.metadataKey), because its values would have to be converted; use ALTER TABLE … ALTER COLUMN … TYPE"
            )
        }
    }

    /// The values that added columns have in the existing rows, validated and normalized.
    static func normalized(_ defaults: ArrowRecordBatch, for schema: ArrowSchema, table: String)
        throws(DatabaseError) -> ArrowRecordBatch
    {
        var (fields, columns): ([ArrowField], [ArrowArray]) = (
            defaults.schema.fields, defaults.columns
        )
        var byteCountMax: Int = Table.batchByteCountMax
        return try withTableErrors(table) {
            for (position, given) in defaults.schema.fields.enumerated() {
                guard let own = schema.index(of: given.name),
                    let values = DeclaredValues(schema.fields[own])
                else { continue }
                let column: ArrowArray = try ArrowBatchConversion(
                    from: defaults.schema, to: schema.select([own])
                ).convert(defaults, byteCountMax: &byteCountMax).columns[0]
                fields[position].type = column.type
                columns[position] = try values.normalized(column, table: table) ?? column
            }
            return try ArrowRecordBatch(schema: ArrowSchema(fields), columns: columns)
        }
    }
}
