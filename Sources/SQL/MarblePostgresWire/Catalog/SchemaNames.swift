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

    func exists(_ schema: String) -> Bool { spelling(of: schema) != nil }

    /// A schema's name as it was created; nil if there is no such schema.
    func spelling(of schema: String) -> String? {
        schema.lowercased() == SQLSearchPath.defaultSchema
            ? SQLSearchPath.defaultSchema
            : host.database.catalog.objects.object(.schema, named: schema)?.name
    }

    /// The schemas that a value of `search_path` has SQL search before `main`, including those that don't exist yet. Nil unless
    /// it is a list of schemas that the caller may use.
    func searchPath(_ value: String, user: String) async throws -> [String]? {
        guard let names = schemas(inPath: value, user: user) else { return nil }
        if !names.isEmpty { try await host.linearize() }
        let path: [String] = names.map { spelling(of: $0) ?? $0 }
        let others: [String] = path.filter { $0 != SQLSearchPath.defaultSchema }
        guard others.allSatisfy({ !$0.contains(".") && host.access.shows(schema: $0) }) else {
            return nil
        }
        return others.isEmpty ? [] : path
    }

    private func schemas(inPath value: String, user: String) -> [String]? {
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
