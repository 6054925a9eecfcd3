internal import MarbleArrow
package import MarbleDB
internal import MarbleFlight
internal import MarbleSQLProcess
internal import MarbleSQLSyntax

/// The query of an existing materialized view, which keeps the original names of its sources.
package struct StoredQuery {
    /// The ordinary views that the query reads, and then the query, with stored names.
    var queries: [SQLView]
    var tables: [OriginalTable]
    /// False if the tables may have columns that were added after the view's creation, and the texts may name types.
    let isExact: Bool

    /// The name of the last query, which no source has ever had.
    static let name: String = "marble:view"

    /// - Parameter schema: returns the columns of a source.
    init(
        _ view: MaterializedView, _ program: ViewProgram, objects: CatalogObjects,
        schema: (String) throws -> ArrowSchema
    ) throws {
        tables = try view.sources.map { try OriginalTable($0, of: view, schema: schema($0.table)) }
        let stored = view.isIncremental ? program.queries : program.views
        isExact = stored != nil
        queries =
            try stored
            ?? OriginalCatalog(tables: tables.map(\.name), view: view, objects: objects).queries()
        if !queries.isEmpty { queries[queries.count - 1].name = Self.name }
    }

    /// `queries` for the tables as they are now. Each star stands for the original columns.
    var current: [SQLView] {
        let items = tables.filter { $0.name != $0.currentName || !$0.hasSameColumns }.map {
            // The schema keeps a common table expression from hiding the table.
            (table: $0.name, item: $0.subquery(of: "main.\($0.currentName.sqlName)"))
        }
        return items.isEmpty
            ? queries
            : queries.map {
                SQLView(
                    name: $0.name, aliases: $0.aliases,
                    query: SQLTableUse($0.query).replacing(items))
            }
    }

    /// The query as its client has written it, unless changes of its sources have given that text another meaning.
    ///
    /// - Parameter isResolved: whether it must have stored names, and so not depend on its creator's default schema.
    package static func shown(
        of view: MaterializedView, in catalog: SharedCatalog, isResolved: Bool = false
    ) -> String {
        query(of: view, in: catalog, isResolved: isResolved)
            + (view.freeze?.isFinal == true ? " EMIT ON WINDOW CLOSE" : "")
    }

    private static func query(
        of view: MaterializedView, in catalog: SharedCatalog, isResolved: Bool
    ) -> String {
        func hasOtherColumns(_ source: ViewSource) -> Bool {
            guard let original = source.original else { return false }
            return original.names
                != (try? catalog.outline(of: source.table))?.schema.fields.map(\.name)
        }
        guard isResolved || view.revision != nil || view.sources.contains(where: hasOtherColumns),
            let stored = try? StoredQuery(
                view, ViewProgram(view), objects: catalog.objects,
                schema: { try catalog.outline(of: $0).schema })
        else { return view.query }
        let texts = stored.queries.map { stored.shown($0.query, objects: catalog.objects) }
        let own = texts.last.flatMap(\.self) ?? (isResolved ? stored.queries.last?.query : nil)
        guard texts.dropLast().contains(where: { $0 != nil }) else { return own ?? view.query }
        // An ordinary view doesn't follow a rename, so its copy is shown.
        let copies = zip(stored.queries, texts).dropLast().map { copy, text in
            "\(copy.name.sqlName)\(copy.aliases.isEmpty ? "" : " (\(copy.aliases.sqlList))") AS (\(text ?? copy.query))"
        }
        return
            "WITH \(copies.joined(separator: ", ")) SELECT * FROM (\(own ?? stored.queries.last?.query ?? ""))"
    }

    /// One of the queries with current names; nil if it needs no change.
    func shown(_ query: String, objects: CatalogObjects) -> String? {
        let use = SQLTableUse(query)
        let items = tables.compactMap { table -> (table: String, item: String)? in
            let name = objects.qualifiedName(ofStored: table.currentName)
            let qualified = "\(name.schema.sqlName).\(name.name.sqlName)"
            let lacksColumn = table.columns.contains {
                $0.current?.name != $0.name && ($0.isUsed || use.mentions($0.name))
            }
            // An added column can hide an alias, or a column of another table.
            let added = Set(table.currentSchema.fields.map(\.name)).subtracting(
                table.columns.map(\.name))
            if lacksColumn || added.contains(where: use.mentions)
                || !table.hasSameColumns && use.readsUnnamedColumns
            {
                return (table.name, table.subquery(of: qualified))
            }
            return table.name == table.currentName ? nil : (table.name, qualified)
        }
        let text = use.replacing(items)
        return text == query ? nil : text
    }
}
