internal import MarbleArrow
internal import MarblePostgresValues
internal import MarbleQuery
internal import MarbleSQLService
internal import MarbleSQLSyntax

/// Gives the result of a query on the catalog the types `oid`, `"char"` and `int2vector`, on which drivers rely.
enum CatalogTypes {
    /// - Parameter sql: the translated statement.
    static func applied(to schema: ArrowSchema, of sql: String) -> ArrowSchema {
        let macros = CatalogVocabulary.macros(in: sql)
        guard macros.contains(where: CatalogRelations.all.keys.contains),
            let char = PostgresType(named: "\"char\"")
        else { return schema }
        let fields = schema.fields.map { column in
            column.transformed { field in
                if field.type == .uint32 {
                    field = PostgresType.objectID.column(named: field.name)
                } else if field.type == .utf8, field.name == "indkey" || field.name == "indoption",
                    macros.contains("pg_index")
                {
                    field = PostgresType.vector.column(named: field.name)
                } else if field.declaredType
                    == .enumeration(CatalogRelations.typeKinds.map(\.exact))
                {
                    field = char.column(named: field.name)
                }
            }
        }
        return ArrowSchema(fields)
    }
}
