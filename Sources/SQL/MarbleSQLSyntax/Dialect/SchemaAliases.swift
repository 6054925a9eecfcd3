/// Replaces the qualifiers that only PostgreSQL's clients use: `public`, `pg_temp`, and the name of the connection's database.
///
/// Stored definitions therefore mean the same to all clients.
struct SchemaAliases {
    private let tokens: SQLTokens
    /// The replacements, by lowercase names.
    private var schemas: [String: String] = ["pg_temp": SQLSearchPath.temporaryName]
    private let database: String
    /// The positions at which the names of tables begin.
    private var tables: Set<Int> = []
    /// The names that qualify the statement's columns.
    private var sources: Set<String> = []
    private let ownNames: OwnNames
    private let queryStart: Int?

    init(_ tokens: SQLTokens, database: String, objects: some SQLOwnObjects) {
        let isPublicMain = objects.isPublicMain
        (self.tokens, self.database) = (tokens, database.lowercased())
        queryStart = SQLResolvedText.start(of: tokens) ?? tokens.first(["SELECT"])
        let found = TableReferences(tokens, from: 0)
        ownNames = OwnNames(tokens, found) { parts in
            let isInMain = isPublicMain && parts.dropLast().last?.lowercased() == "public"
            return objects.columns(
                of: isInMain ? [SQLSearchPath.defaultSchema] + parts.suffix(1) : parts)
        }
        // Without the catalog, a temporary table would take precedence.
        if isPublicMain {
            schemas["public"] = "\(SQLSearchPath.catalogName).\(SQLSearchPath.defaultSchema)"
        }
        for reference in found.references {
            let end = reference.range.upperBound
            tables.insert(reference.range.lowerBound)
            let names = [end - 1, tokens.isWord(end, "AS") ? end + 1 : end].compactMap(tokens.name)
            sources.formUnion(names.map { $0.lowercased() })
        }
    }

    var resolved: SQLTokens { tokens.replacing(tokens.tokens.indices.compactMap(replacement)) }

    private func beginsWithOwnName(_ parts: [String], at start: Int) -> Bool {
        if start > 1 && tokens.isCast(start - 2) { return false }
        return sources.contains(parts[0])
            || parts.count > 1 && start >= queryStart ?? .max && !sources.contains(parts[1])
                && !tokens.isWord(start - 1, "AS") && ownNames.mayQualify(start)
    }

    private func replacement(at start: Int) -> SQLTokens.Replacement? {
        if tokens.isWord(start - 2, "NEXTVAL"), let literal = tokens.string(start),
            case let name = SQLTokens(literal), name.isSymbol(1, "."),
            name.name(0)?.lowercased() == "public", schemas["public"] != nil
        {
            let text = name.text(replacing: [(0..<1, SQLSearchPath.defaultSchema)])
            return (start..<start + 1, text.sqlText)
        }
        guard !tokens.isSymbol(start - 1, "."),
            let parts = tokens.dottedName(at: start)?.parts.map({ $0.lowercased() }),
            tables.contains(start) || !beginsWithOwnName(parts, at: start)
        else { return nil }
        if parts.count > 2, parts[0] == database {
            if let schema = schemas[parts[1]] { return (start..<start + 3, schema) }
            // Elsewhere, three parts name a schema's table's column.
            let isTable =
                tables.contains(start)
                || tokens.isWord(start - 1, "TABLE", "EXISTS", "VIEW", "REFERENCES", "COPY")
            if isTable || parts.count > 3 { return (start..<start + 1, SQLSearchPath.catalogName) }
        }
        let isSchema =
            parts.count > 1 || tokens.isWord(0, "CREATE", "DROP") && tokens.isWord(1, "SCHEMA")
            || tokens.beginsTableListing(start - 3)
        return isSchema ? schemas[parts[0]].map { (start..<start + 1, $0) } : nil
    }
}
