internal import MarbleDB
internal import MarbleFlight
internal import MarbleSQLProcess
internal import MarbleSQLSyntax

/// Resolves the query of a view from release 0.4.0, which stores only the client's text, among the relations that it reads.
struct OriginalCatalog: SQLNameCatalog {
    /// The original names of the sources.
    let tables: [String]
    let view: MaterializedView
    let objects: CatalogObjects

    /// The ordinary views that the query reads, and then the query, with stored names.
    func queries() throws -> [SQLView] {
        var written = try view.views.compactMap { objects.object(.view, named: $0) }.map {
            try ViewDefinition($0).view(named: $0.name, hasSameSources: false)
        }
        written.append(SQLView(name: view.name, aliases: [], query: view.query))
        // The creator's search path is unknown. The right one finds every relation.
        let schemas = Set((tables + view.views).map { objects.qualifiedName(ofStored: $0).schema })
            .sorted()
        var best: (queries: [SQLView], foundCount: Int) = ([], -1)
        for searched in [[]] + schemas.map({ [$0] + schemas }) {
            var found: Set<[UInt8]> = []
            let queries = try written.map { own in
                let schema = objects.qualifiedName(ofStored: own.name).schema
                let path = SQLSearchPath(
                    catalog: self,
                    schemas: schema == QualifiedName.defaultSchema && searched.isEmpty
                        ? [] : [schema] + searched,
                    temporaryPrefix: "", searchesTemporary: false)
                let text = try parsing { () throws(SQLError) in
                    try SQLResolvedText(own.text, path: path)
                }
                found.formUnion(text.relations.filter(hasRelation).map(\.sqlKey))
                return SQLView(name: own.name, aliases: own.aliases, query: text.text)
            }
            if found.count > best.foundCount { best = (queries, found.count) }
            if found.count == tables.count + view.views.count { break }
        }
        return best.queries
    }

    func schema(named name: String) -> String? { objects.object(.schema, named: name)?.name }
    func checkAccess(toSchema name: String) {}
    func hasRelation(_ stored: String) -> Bool {
        (tables + view.views).contains { $0.sqlKey == stored.sqlKey }
    }
    func hasObject(_ stored: String, in namespace: SQLNamespace) -> Bool { false }
    func columnNames(of stored: String) -> [String] { [] }

    func hasSystemTable(_ name: String) -> Bool { false }
    func isOutOfSight(_ stored: String, in namespace: SQLNamespace) -> Bool { false }
    func droppableMaterializedView(_ stored: String) -> String? { nil }
    func temporaryPrefix(of stored: String) -> String? { nil }
}
