internal import MarbleArrow
internal import MarblePostgresValues
internal import MarbleQuery
internal import MarbleSQLService
internal import MarbleSQLSyntax

/// Has a statement call the macros that `CatalogPrelude` defines when it runs.
enum CatalogRewrite {
    static func rewrite(_ sql: String, settings: SessionSettings, session: SQLSession) -> String {
        CatalogLibrary.vocabulary.rewrite(
            sql, database: settings.login.database, objects: SessionObjects(session)
        ) {
            SchemaNames(session.host).main == SchemaNames.alias
        }
    }

    /// The result of a rewritten statement with the types `oid`, `"char"` and `int2vector`, on which drivers rely.
    static func typed(_ schema: ArrowSchema, of sql: String) -> ArrowSchema {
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
