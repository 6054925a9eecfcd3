internal import MarbleArrow
internal import MarbleDB
internal import MarbleFlight
internal import MarbleSQLProcess
internal import MarbleSQLSyntax
internal import MarbleViews

/// Creates the tables of a materialized view, and keeps the indexes that its refreshes need on its sources.
struct ViewTables: Sendable {
    let sql: SQLService

    static let lookupPrefix: String = "marble_lookup_"

    private var host: any SQLHost { sql.host }

    func create(_ compiled: ViewCompiler.Compiled) async throws {
        let (program, layout) = (compiled.program, compiled.layout)
        let keys = Dictionary(compiled.sources.map { ($0.name, $0.primaryKey) }) { first, _ in first
        }
        let identity =
            program.plan.map { PlanAccess($0).identifyingPositions(primaryKeys: keys) } ?? []
        var schema = try host.declaringTypes(of: compiled.schema, table: compiled.view.name)
        if let layout {
            schema =
                try layout.rowHash.map { RowHashRecord.requesting($0, in: schema) }
                ?? SQLPartitionKey.keyless.applied(to: schema, primaryKey: [])
        }
        try await create(
            compiled.view.stagingTable, schema, key: [],
            indexes: [identity.map { schema.fields[$0].name }])
        let stages: [StageSQL] = program.plan.map { StageSQL.all(of: $0) } ?? []
        for (number, stage) in stages.enumerated() {
            var schema = try await host.declaringTypes(
                of: SQLProcessClient(sql: sql, timeZone: program.timeZone).storedSchema(
                    of: stage.definition), table: compiled.view.name)
            // `marble_key` determines these columns. They are in the primary key because a partition key must be.
            let shared = layout?.stageHashes?[number]
            let key = stage.primaryKey + (shared ?? [])
            if !stage.isOrdered {
                // Refreshes look up scattered rows, and each compressed value would cost a part of its block.
                var metadata = schema.metadata
                metadata[TableOptions.Name.compression.metadataKey] = "none"
                schema = ArrowSchema(schema.fields, metadata: metadata)
            }
            if layout != nil, !stage.isOrdered {
                schema = try SQLPartitionKey.columns(shared ?? [key[0]]).applied(
                    to: schema, primaryKey: key)
            }
            try await create(
                compiled.view.stageTables[number], schema, key: key,
                indexes: program.lookups(in: .stage(number))
                    + (stage.isOrdered ? [] : [stage.primaryKey.dropLast()]))
        }
    }

    private func create(_ table: String, _ schema: ArrowSchema, key: [String], indexes: [[String]])
        async throws
    {
        try await host.apply(.create(table: table, schema: schema, primaryKey: key))
        for columns in Self.indexable(indexes, in: schema) {
            let name = TableIndex.viewRowsPrefix + RandomID.make().suffix(12).lowercased()
            try await add(TableIndex(name: name, columns: columns), to: table)
        }
    }

    /// Drops the tables of a view that isn't in the catalog. Those of one that is can't be dropped.
    func discard(_ view: MaterializedView) async {
        for table in view.ownTables where host.database.catalog.hasTable(named: table) {
            _ = try? await host.apply(.drop(table: table))
        }
    }

    /// Adds the indexes that the views of some tables need, and drops those that were added for views that are gone.
    func reconcileIndexes(of sources: [MaterializedView.Source]) async throws {
        try await host.linearize()
        for name in Set(sources.map(\.table)).sorted() {
            guard let table = try? host.database.catalog.outline(of: name) else { continue }
            let lookups: [[String]] = try host.database.catalog.views.readers(of: name).flatMap {
                try self.lookups(of: $0, in: name)
            }
            let needed: [[String]] = Self.indexable(lookups, in: table.schema)
            for columns in needed
            where table.primaryKey.isEmpty
                || !table.primaryKey.allSatisfy(columns.contains)
            {
                guard
                    !(table.options.indexes + table.options.unique).contains(where: {
                        $0.columns.sorted() == columns
                    })
                else { continue }
                // Concurrent statements choose the same name, so only one adds the index.
                let suffix: String = columns.compactMap(table.schema.index(of:)).map { "_\($0)" }
                    .joined()
                try await add(
                    TableIndex(name: "\(Self.lookupPrefix)\(table.id)\(suffix)", columns: columns),
                    to: name)
            }
            for index in table.options.indexes
            where index.name.hasPrefix(Self.lookupPrefix)
                && !needed.contains(where: { Set($0) == Set(index.columns) })
            {
                // Another statement may have dropped it.
                _ = try? await host.apply(.index(table: name, IndexChange(.dropIndex, index)))
            }
        }
    }

    /// Each `REFRESH` checks the indexes, and decoding the plans would be a large part of its cost.
    private func lookups(of view: MaterializedView, in source: String) throws -> [[String]] {
        if let known = sql.resources.viewLookups[[view.programID, source]] { return known }
        let lookups = try ViewProgram(view).lookups(in: .source(source))
        sql.resources.viewLookups.insert(lookups, for: [view.programID, source])
        return lookups
    }

    private static func indexable(_ lookups: [[String]], in schema: ArrowSchema) -> [[String]] {
        let ordered: Set<String> = Set(schema.fields.filter(\.type.isOrdered).map(\.name))
        return Set(lookups.map { Array($0.filter(ordered.contains).prefix(8)) }).filter {
            !$0.isEmpty
        }.sorted { $0.lexicographicallyPrecedes($1) }
    }

    private func add(_ index: TableIndex, to table: String) async throws {
        do {
            try await host.apply(.index(table: table, IndexChange(.addIndex, index)))
        } catch let error as FlightError where error.reason == .objectExists {}
    }
}
