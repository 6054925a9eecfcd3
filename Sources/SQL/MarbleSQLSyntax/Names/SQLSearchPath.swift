/// The kinds of objects whose names must differ from each other.
package enum SQLNamespace: Sendable { case relations, types, sequences }

/// What name resolution needs to know about the catalog.
package protocol SQLNameCatalog: Sendable {
    /// A schema's name as it was created; nil if there is no such schema.
    func schema(named name: String) -> String?
    /// Throws if the caller may not use a schema other than `main`, whether or not it exists.
    func checkAccess(toSchema name: String) throws(SQLError)
    /// Whether a table or view has a stored name, in any case.
    func hasRelation(_ stored: String) -> Bool
    /// The same for a type or sequence.
    func hasObject(_ stored: String, in namespace: SQLNamespace) -> Bool
    /// Whether the schema `marble` has a table that the caller may read.
    func hasSystemTable(_ name: String) -> Bool
    /// Empty unless a table or view has that stored name.
    func columnNames(of stored: String) -> [String]
    /// Whether the caller has grants, and nothing that it may read has a stored name.
    func isOutOfSight(_ stored: String, in namespace: SQLNamespace) -> Bool
    /// The name of the materialized view with a stored name, in any case; nil unless the caller may drop it.
    func droppableMaterializedView(_ stored: String) -> String?
    /// What a stored name begins with if it is that of any session's temporary table or view; nil for another name.
    func temporaryPrefix(of stored: String) -> String?
}

/// Resolves the names of tables and views to stored names, in DuckDB's order: temporary ones, the session's schemas, `main`.
package struct SQLSearchPath: Sendable {
    /// A table or view, which needn't exist.
    struct Relation: Equatable {
        var stored: String
        var catalog: String = SQLSearchPath.catalogName
        var schema: String = SQLSearchPath.defaultSchema
    }

    /// What the names before a relation's own stand for.
    private enum Qualifier {
        case none
        /// `main`, which both catalogs have.
        case anyMain
        case temporary
        case schema(String)
        /// One of DuckDB's own.
        case builtIn
        /// `marble`, which has the system tables.
        case system
    }

    let catalog: (any SQLNameCatalog)?
    /// The schemas that are searched before `main`. The first one that exists takes new tables.
    package var schemas: [String]
    /// What the stored names of the session's temporary tables and views begin with.
    private let temporaryPrefix: String
    /// Whether the session may have any.
    private let searchesTemporary: Bool
    private var namespace: SQLNamespace = .relations
    /// Whether a name that isn't found counts as one in `main` for every caller, instead of one in the first schema.
    package var defaultsToMain: Bool = false
    /// The value that the name of the setting `wait_for_views` stands for.
    package var waitsForViews: Bool = false

    package static let catalogName: String = "memory"
    package static let temporaryName: String = "temp"
    package static let defaultSchema: String = "main"
    private static let main: String = SQLSearchPath.defaultSchema
    /// What the names of the views begin with that DuckDB finds without a schema.
    private static let builtInPrefixes: [String] = ["duckdb_", "pg_", "pragma_", "sqlite_"]

    /// The path for a text that has only stored names.
    package init() {
        self.init(catalog: nil, schemas: [], temporaryPrefix: "", searchesTemporary: false)
    }

    package init(
        catalog: (any SQLNameCatalog)?, schemas: [String], temporaryPrefix: String,
        searchesTemporary: Bool
    ) {
        self.catalog = catalog
        self.schemas = schemas
        self.temporaryPrefix = temporaryPrefix
        self.searchesTemporary = searchesTemporary
    }

    /// Whether a name without a schema always stands for itself.
    var isPlain: Bool { schemas.isEmpty && !searchesTemporary }

    // MARK: Existing names

    /// What a name such as `t`, `s.t` or `memory.s.t` stands for; nil for a name in one of DuckDB's own schemas.
    func relation(_ parts: [String], isChanged: Bool = false) throws(SQLError) -> Relation? {
        let name: String = parts.last ?? ""
        let found: Relation
        var qualifier = try qualifier(of: parts)
        // Any other object of the system schema is missing, so `IF EXISTS` applies to it.
        if case .system = qualifier, isChanged,
            namespace != .relations || catalog?.hasSystemTable(name) == false
        {
            try catalog?.checkAccess(toSchema: SystemTableName.schema)
            guard !exists("\(SystemTableName.schema).\(name)") else { throw Self.builtIn(parts) }
            qualifier = .schema(SystemTableName.schema)
        }
        switch qualifier {
        case .builtIn: return nil
        case .system:
            return Relation(stored: SystemTableName.stored(name), schema: SystemTableName.schema)
        case .none:
            found =
                temporary(name)
                ?? schemas.lazy.map { relation(name, in: $0) }.first { exists($0.stored) }
                ?? lastResort(name, mayBeBuiltIn: !isChanged)
        case .temporary where isChanged && catalog != nil:
            found = Relation(stored: temporaryPrefix + name, catalog: Self.temporaryName)
        // In a query, `temp` also reaches the tables of `main`, as in releases without temporary tables.
        case .anyMain, .temporary: found = temporary(name) ?? Relation(stored: name)
        case .schema(let schema):
            found = relation(name, in: schema)
            // Without the schema, a table in main may have that stored name.
            guard hasSchema(schema) || !exists(found.stored) else { throw Self.noSchema(schema) }
        }
        // Without a session, the prefix is a placeholder, under which nothing may be created.
        let mayBeOwn: Bool = searchesTemporary || found.catalog == Self.temporaryName
        guard let prefix = catalog?.temporaryPrefix(of: found.stored),
            prefix.sqlKey != temporaryPrefix.sqlKey || !mayBeOwn
        else { return found }
        throw SQLError(.tableNotFound, "there is no table \"\(name)\"")
    }

    /// The same for the table whose rows a statement changes. Unlike in a query, `temp.t` never stands for a permanent table.
    func target(_ parts: [String]) throws(SQLError) -> Relation? {
        let found = try relation(parts)
        if case .temporary = try qualifier(of: parts), catalog != nil,
            found?.catalog != Self.temporaryName
        {
            throw SQLError(.tableNotFound, "there is no temporary table \"\(parts.last ?? "")\"")
        }
        return found
    }

    /// The stored name of a table or view that a statement changes.
    package func existing(_ parts: [String]) throws(SQLError) -> String {
        guard let relation = try relation(parts, isChanged: true) else { throw Self.builtIn(parts) }
        if let name = SystemTableName.name(ofStored: relation.stored) {
            throw Self.builtIn([SystemTableName.schema, name])
        }
        return relation.stored
    }

    /// The same for `DROP MATERIALIZED VIEW`. The administrator of a view's source may name it in any schema.
    func droppedMaterializedView(_ parts: [String]) throws(SQLError) -> String {
        do throws(SQLError) { return try existing(parts) } catch {
            let stored: String = parts.suffix(2).joined(separator: ".")
            guard error.code == .permissionDenied,
                let name = catalog?.droppableMaterializedView(stored)
            else { throw error }
            return name
        }
    }

    /// The stored name of a table that is written, and is created in `main` if it is missing.
    package func written(_ parts: [String], isReplaced: Bool = false) throws(SQLError) -> String {
        let found = isReplaced ? try target(parts) : try relation(parts)
        guard let found else { throw Self.builtIn(parts) }
        return found.stored
    }

    /// Throws if the caller may not use a schema such as `s` or `memory.s`, whether or not it exists.
    func checkAccess(toSchema parts: [String]) throws(SQLError) {
        _ = try qualifier(of: parts + [""])
    }

    /// The stored name of a type, which needn't exist.
    package func type(_ parts: [String]) throws(SQLError) -> String {
        try existing(parts, in: .types)
    }

    func existing(_ parts: [String], in namespace: SQLNamespace) throws(SQLError) -> String {
        var path: SQLSearchPath = self
        path.namespace = namespace
        return try path.existing(parts)
    }

    /// What a name stands for that is neither temporary nor in the session's schemas. A caller with grants misses it in the first
    /// schema, where it would create it, and so can't tell whether `main` has it outside the grants.
    private func lastResort(_ name: String, mayBeBuiltIn: Bool) -> Relation {
        // Without the schema, the stored name would be one in main.
        guard !defaultsToMain, let first = schemas.first(where: hasSchema), isOutOfSight(name),
            !mayBeBuiltIn
                || !Self.builtInPrefixes.contains(where: { name.sqlKey.starts(with: $0.utf8) })
        else { return Relation(stored: name) }
        return relation(name, in: first)
    }

    private func isOutOfSight(_ stored: String) -> Bool {
        catalog?.isOutOfSight(stored, in: namespace) ?? false
    }

    private func temporary(_ name: String) -> Relation? {
        guard searchesTemporary, exists(temporaryPrefix + name) else { return nil }
        return Relation(stored: temporaryPrefix + name, catalog: Self.temporaryName)
    }

    private func relation(_ name: String, in schema: String) -> Relation {
        guard schema.sqlKey != Self.main.sqlKey else { return Relation(stored: name) }
        let own: String = catalog?.schema(named: schema) ?? schema
        return Relation(stored: "\(own).\(name)", schema: own)
    }

    private func exists(_ stored: String) -> Bool {
        (namespace != .relations
            ? catalog?.hasObject(stored, in: namespace) : catalog?.hasRelation(stored)) ?? false
    }

    private func hasSchema(_ name: String) -> Bool {
        name.sqlKey == Self.main.sqlKey || catalog?.schema(named: name) != nil
    }

    private func qualifier(of parts: [String]) throws(SQLError) -> Qualifier {
        guard parts.count > 1 else { return .none }
        let schema: String = parts[parts.count - 2]
        let keys: [String] = parts.dropLast().map { String(decoding: $0.sqlKey, as: UTF8.self) }
        if keys.first == "system" || keys.last == "information_schema" || keys.last == "pg_catalog"
        {
            return .builtIn
        }
        switch keys {
        case [Self.main]: return .anyMain
        case [Self.temporaryName], [Self.temporaryName, Self.main]: return .temporary
        case [Self.catalogName]: return .schema(Self.main)
        case [SystemTableName.schema], [Self.catalogName, SystemTableName.schema]: return .system
        default:
            guard keys.count == 1 || keys.count == 2 && keys[0] == Self.catalogName,
                !schema.utf8.contains(UInt8(ascii: "."))
            else { throw Self.noSchema(parts.dropLast().joined(separator: ".")) }
            if schema.sqlKey != Self.main.sqlKey { try catalog?.checkAccess(toSchema: schema) }
            return .schema(schema)
        }
    }

    // MARK: New names

    /// The stored name of a table, view or type that a statement creates.
    ///
    /// - Parameter acceptsStored: whether `s.t` as a single name stands for `t` in the schema `s`, instead of being refused.
    package func created(
        _ parts: [String], isTemporary: Bool = false, acceptsStored: Bool = false
    ) throws(SQLError) -> String {
        let name: String = parts.last ?? ""
        guard !name.isEmpty else { throw .syntax("a name can't be empty") }
        let schema: String
        switch (try qualifier(of: parts), isTemporary) {
        case (.builtIn, _), (.system, _): throw Self.builtIn(parts)
        case (.none, true), (.anyMain, true), (.temporary, true): return temporaryPrefix + name
        case (.schema, true):
            throw SQLError(
                .invalid,
                "a temporary table or view can't be in \"\(parts.dropLast().joined(separator: "."))\"; omit the schema"
            )
        case (.temporary, false):
            throw SQLError(
                .invalid,
                "only temporary tables and views can be in \"temp\"; use CREATE TEMPORARY, or omit the schema"
            )
        case (.none, false): schema = schemas.first(where: hasSchema) ?? schemas.first ?? Self.main
        case (.anyMain, false): schema = Self.main
        case (.schema(let named), false): schema = named
        }
        guard hasSchema(schema) else { throw Self.noSchema(schema) }
        guard schema.sqlKey == Self.main.sqlKey else { return relation(name, in: schema).stored }
        try checkStaysInMain(name, acceptsStored: acceptsStored && parts.count == 1)
        return name
    }

    /// The stored name that a table or view gets by `RENAME TO`, which keeps it in its schema.
    func renamed(_ stored: String, to parts: [String]) throws(SQLError) -> String {
        let name: String = parts.last ?? ""
        let prefix: String? =
            catalog?.temporaryPrefix(of: stored) ?? schema(ofStored: stored).map { "\($0)." }
        guard !name.isEmpty,
            parts.count == 1
                || parts.count == 2 && "\(parts[0]).".sqlKey == (prefix ?? "\(Self.main).").sqlKey
        else {
            throw .syntax(
                "RENAME TO takes a name without a schema, because a table or view stays in its schema"
            )
        }
        guard let prefix else { return try created([Self.main, name]) }
        return prefix + name
    }

    private func checkStaysInMain(_ name: String, acceptsStored: Bool) throws(SQLError) {
        guard catalog?.temporaryPrefix(of: name) == nil else {
            throw SQLError(
                .invalid,
                "the name \"\(name)\" is reserved for temporary tables; choose another one")
        }
        guard !acceptsStored, let schema = schema(ofStored: name) else { return }
        throw SQLError(
            .invalid,
            "a name in main can't be \"\(name)\", because that is a name in the schema \"\(schema)\"; quote the schema and the name separately, or choose another name"
        )
    }

    /// Nil for a name in `main`.
    private func schema(ofStored stored: String) -> String? {
        let bytes: String.UTF8View = stored.utf8
        guard let dot = bytes.firstIndex(of: UInt8(ascii: ".")), bytes[dot...].count > 1 else {
            return nil
        }
        return catalog?.schema(named: String(decoding: bytes[..<dot], as: UTF8.self))
    }

    /// The refusal of a schema that doesn't exist.
    package static func noSchema(_ name: String) -> SQLError {
        SQLError(
            .objectNotFound,
            name.sqlKey == SystemTableName.schema.sqlKey
                ? "the system schema can't be in the search path; qualify its tables, as in marble.tables"
                : "there is no schema \"\(name)\"; create it with CREATE SCHEMA")
    }

    private static func builtIn(_ parts: [String]) -> SQLError {
        SQLError(
            .invalid,
            "\"\(parts.joined(separator: "."))\" is in a system schema, which can't be changed; use another schema"
        )
    }
}

extension SQLTokens {
    /// Steps over the name of a table, and returns its parts.
    func takeTableName(at position: inout Int) throws(SQLError) -> [String] {
        guard position < tokens.count else {
            throw .syntax("the statement ends before the table name")
        }
        guard let (parts, next) = dottedName(at: position), !isSymbol(next, ".") else {
            throw .syntax("expected a table name at \(text(position..<position + 1))")
        }
        position = next
        return parts
    }

    /// The parts of the dotted name that begins at a position, and the position after it; nil if no name begins there.
    func dottedName(at start: Int) -> (parts: [String], end: Int)? {
        guard let first = name(start) else { return nil }
        var (parts, end): ([String], Int) = ([first], start + 1)
        while isSymbol(end, "."), let part = name(end + 1) {
            parts.append(part)
            end += 2
        }
        return (parts, end)
    }
}
