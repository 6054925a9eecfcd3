internal import MarbleDB
internal import MarbleSQLService
internal import MarbleSQLSyntax

/// The names of schemas as PostgreSQL's clients see them: `main` is `public`, unless a schema with that name exists.
struct SchemaNames {
    static let alias: String = "public"

    private let host: any SQLHost

    init(_ host: any SQLHost) { self.host = host }

    /// The name under which `main` is listed.
    var main: String { exists(Self.alias) ? SQLSearchPath.defaultSchema : Self.alias }

    private func exists(_ schema: String) -> Bool {
        host.database.catalog.objects.object(.schema, named: schema) != nil
    }

    /// The schemas that a value of `search_path` has SQL search before `main`; nil unless it is a list of names.
    func schemas(inPath value: String, user: String) -> [String]? {
        let schemas = SQLSettingStatement.schemas(in: value)?.compactMap { name -> String? in
            switch name.lowercased() {
            case "pg_catalog", "pg_temp": nil
            case "$user": exists(user) && host.access.shows(schema: user) ? user : nil
            case main: SQLSearchPath.defaultSchema
            default: name
            }
        }
        return schemas == [SQLSearchPath.defaultSchema] ? [] : schemas
    }

    /// An item of `SET search_path` as a part of the value. As in DuckDB, one string may have the whole list.
    static func pathItem(_ item: String) -> String {
        item != "$user" && SQLSettingStatement.schemas(in: item) != nil ? item : item.sqlName
    }
}
