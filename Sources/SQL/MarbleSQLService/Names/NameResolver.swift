internal import MarbleArrow
internal import MarbleDB
internal import MarbleFlight
internal import MarbleSQLProcess
internal import MarbleSQLSyntax
internal import NIOCore

/// Resolves the names of a session's statements in one catalog, and expands the views among them.
struct NameResolver: Sendable {
    private struct Catalog: SQLNameCatalog {
        let objects: CatalogObjects
        /// Schemas and views that the caller may not read don't exist for it.
        let access: TableAccess
        let current: SharedCatalog
        let snapshot: DatabaseState?
        let systemTables: any SystemTableSource
        /// A view that is about to be created or replaced.
        var pending: SQLView?

        func outline(_ name: String) -> DatabaseState.TableOutline? {
            try? snapshot?.outline(of: name) ?? current.outline(of: name)
        }

        /// The stored name of the table that a name stands for, in any case.
        private func table(_ name: String) -> String? {
            snapshot == nil && current.hasTable(named: name) ? name : outline(name)?.name
        }

        func schema(named name: String) -> String? {
            access.shows(schema: name) ? objects.object(.schema, named: name)?.name : nil
        }

        func checkAccess(toSchema name: String) throws(SQLError) {
            do { try access.requireShown(schema: name) } catch {
                throw SQLError(.permissionDenied, error.message)
            }
        }

        func hasRelation(_ stored: String) -> Bool {
            isPending(stored) || objects.object(.view, named: stored) != nil || table(stored) != nil
                || !objects.materializedViews.named(stored).isEmpty
        }

        func columnNames(of stored: String) -> [String] {
            if case (_, let definition?)? = try? view(stored) {
                return definition.columns.map(\.name)
            }
            return outline(stored)?.schema.fields.map(\.name) ?? []
        }

        func hasSystemTable(_ name: String) -> Bool {
            systemTables.definitions(for: access).contains { $0.name.name.sqlKey == name.sqlKey }
        }

        func hasObject(_ stored: String, in namespace: SQLNamespace) -> Bool {
            objects.object(namespace.kind, named: stored) != nil
        }

        func isOutOfSight(_ stored: String, in namespace: SQLNamespace) -> Bool {
            guard !access.isUnrestricted else { return false }
            let name: String? =
                objects.object(namespace.kind, named: stored)?.name
                ?? (namespace != .relations
                    ? nil : table(stored) ?? objects.materializedViews.named(stored).first?.name)
            return name.map { !access.allows(.reader, table: $0) } ?? true
        }

        func droppableMaterializedView(_ stored: String) -> String? {
            let views: MaterializedViews = objects.materializedViews
            return views.named(stored).first { access.allowsDropping($0, in: views) }?.name
        }

        func temporaryPrefix(of stored: String) -> String? {
            // Tables are also found in another case.
            QualifiedName(temporary: stored.lowercased())?.session
                .map { QualifiedName.prefix(ofSession: $0.uppercased()) }
        }

        func view(_ stored: String) throws(FlightError) -> (SQLView, ViewDefinition?)? {
            guard !isPending(stored) else { return pending.map { ($0, nil) } }
            guard let object = objects.object(.view, named: stored),
                access.allows(.reader, table: object.name)
            else { return nil }
            let definition = try ViewDefinition(object)
            return (SQLView(name: object.name, aliases: [], query: definition.query), definition)
        }

        /// Whether a view reads the relations that it was created on, unaltered. A session may resolve their names to others.
        func hasSources(of view: ViewDefinition, reading relations: Set<String>) -> Bool {
            let sources = Set<[UInt8]>(view.sources.map(\.sqlKey))
            var messages: [String: ByteBuffer] = [:]
            for name in view.sources { messages[name] = outline(name)?.schemaMessage }
            return relations.allSatisfy { sources.contains($0.sqlKey) || !hasRelation($0) }
                && ViewBinder.digest(of: view.sources, schemaMessages: messages, objects)
                    == view.digest
        }

        private func isPending(_ stored: String) -> Bool { pending?.name.sqlKey == stored.sqlKey }
    }

    /// The views that have been found so far.
    private struct Expansion {
        var names: StatementNames
        /// By `sqlKey`: how many views are nested in each, including itself. 0 while it is being expanded.
        var depths: [[UInt8]: Int] = [:]
        /// By `sqlKey`: the relations that each reads, at any depth.
        var reads: [[UInt8]: Set<String>] = [:]
    }

    private static let viewDepthMax: Int = 100

    private var catalog: Catalog
    private let session: NameSession?

    /// - Parameter snapshot: one of all tables; nil for the catalog as it is now.
    init(_ host: any SQLHost, snapshot: DatabaseState? = nil) {
        session = host.access.session
        catalog = Catalog(
            objects: snapshot?.objects ?? host.database.catalog.objects, access: host.access,
            current: host.database.catalog, snapshot: snapshot, systemTables: host.systemTables)
    }

    /// Without a session, new temporary names get a placeholder for its ID.
    var path: SQLSearchPath {
        var path = SQLSearchPath(
            catalog: catalog, schemas: session?.schemas ?? [],
            temporaryPrefix: QualifiedName.prefix(
                ofSession: session?.id ?? NameSession.placeholderID),
            searchesTemporary: session != nil)
        path.waitsForViews = session?.waitsForViews == true
        return path
    }

    /// The type with a stored name. One that the caller may not read doesn't exist for it.
    func type(_ stored: String) -> SQLNamedType? {
        guard let type = catalog.objects.object(.type, named: stored),
            catalog.access.allows(.reader, table: type.name)
        else { return nil }
        return SQLNamedType(name: type.name, definition: type.definition)
    }

    /// Nil unless the caller may read a table or view with a stored name.
    func columns(of stored: String) -> [String]? {
        if case (_, let definition?)? = try? catalog.view(stored) {
            return definition.columns.map(\.name)
        }
        return readableTable(stored)?.schema.fields.map(\.name)
    }

    /// Nil unless the caller may read a table with a stored name.
    func readableTable(_ stored: String) -> DatabaseState.TableOutline? {
        catalog.outline(stored).flatMap {
            QualifiedName.isTemporary($0.name) || catalog.access.allows(.reader, table: $0.name)
                ? $0 : nil
        }
    }

    var hasTypes: Bool { catalog.objects.contains(.type) }

    func names(of text: SQLResolvedText) throws(FlightError) -> StatementNames {
        try expand(text.relations, into: StatementNames(spellings: text.spellings))
    }

    /// The names of a query of a view that isn't in the catalog yet.
    func names(ofNew view: SQLView) throws(FlightError) -> StatementNames {
        var resolver: NameResolver = self
        resolver.catalog.pending = view
        return try resolver.expand([view.name], into: StatementNames())
    }

    private func expand(_ relations: [String], into names: StatementNames) throws(FlightError)
        -> StatementNames
    {
        var expansion = Expansion(names: names)
        for name in relations { _ = try expand(name, level: 1, &expansion) }
        return expansion.names
    }

    /// Adds a view and those that it reads, and returns how deeply they are nested: 0 for a name that is no view's.
    private func expand(_ name: String, level: Int, _ expansion: inout Expansion)
        throws(FlightError)
        -> Int
    {
        if let depth = expansion.depths[name.sqlKey] {
            guard depth > 0 else {
                throw FlightError(
                    .invalidArgument,
                    "view \"\(name)\" refers to itself, directly or through other views; redefine one of them"
                )
            }
            return depth
        }
        guard case (var view, let definition)? = try catalog.view(name) else {
            expansion.names.tables.append(name)
            return 0
        }
        guard level <= Self.viewDepthMax else { throw Self.tooDeep }
        expansion.depths[name.sqlKey] = 0
        let text = try parsing { () throws(SQLError) in
            try SQLResolvedText(view.text, path: path(inDefinitionOf: view.name))
        }
        var depth: Int = 1
        var reads = Set<String>(text.relations)
        for read in text.relations {
            depth = max(depth, 1 + (try expand(read, level: level + 1, &expansion)))
            reads.formUnion(expansion.reads[read.sqlKey] ?? [])
        }
        guard depth <= Self.viewDepthMax else { throw Self.tooDeep }
        expansion.depths[name.sqlKey] = depth
        expansion.reads[name.sqlKey] = reads
        if let definition {
            view = definition.view(
                named: view.name, hasSameSources: catalog.hasSources(of: definition, reading: reads)
            )
        }
        view.query = text.text
        expansion.names.views.append(view)
        expansion.names.spellings.formUnion(text.spellings)
        return depth
    }

    /// As in DuckDB, a view's or table's own schema precedes the session's, and temporary tables precede both.
    func path(inDefinitionOf stored: String) -> SQLSearchPath {
        let name: QualifiedName = catalog.objects.qualifiedName(ofStored: stored)
        var path: SQLSearchPath = self.path
        // A definition's table in main is denied, and not missing, for a caller that may not read it.
        path.defaultsToMain = true
        if name.session == nil, name.schema != QualifiedName.defaultSchema || !path.schemas.isEmpty
        {
            path.schemas.insert(name.schema, at: 0)
        }
        return path
    }

    private static let tooDeep = FlightError(
        .invalidArgument,
        "views are nested more than \(viewDepthMax) levels deep, which is the limit; store an intermediate result in a table"
    )
}

extension SQLNamespace {
    /// Of the catalog objects in it.
    var kind: CatalogObject.Kind {
        switch self {
        case .relations: .view
        case .types: .type
        case .sequences: .sequence
        }
    }
}
