internal import MarbleArrow
internal import MarbleDB
internal import MarbleEnvironment
internal import MarbleFlight
internal import MarbleQuery
internal import MarbleSQLProcess
internal import MarbleSQLSyntax
internal import MarbleViews
internal import NIOCore

/// Describes everything in a state that a caller may read.
struct CatalogBuilder: Sendable {
    let sql: SQLService
    /// Whether to determine the columns of views again if their tables have changed.
    var rebindsViews: Bool = true
    /// Whether the row counts include the shards on other nodes.
    var countsRemoteRows: Bool = false

    func catalog(of state: DatabaseState) async throws -> SQLCatalog {
        let access: TableAccess = sql.host.access
        let objects: CatalogObjects = state.objects
        var catalog = SQLCatalog()
        catalog.searchPath = access.session?.schemas ?? []
        catalog.schemas = objects.all(.schema).map(\.name).filter(access.shows(schema:))
        catalog.systemTables = sql.host.systemTables.definitions(for: access)
        if countsRemoteRows { await state.remote?.fetchRowCounts(of: nil) }
        let rows = SnapshotRows(state, of: sql.host.database)
        let tables: [DatabaseState.TableOutline] = access.readableTables(of: state)
        func knownRowCount(of name: String) throws(DatabaseError) -> Int {
            do { return try rows.knownRowCount(of: name).count } catch {
                // A damaged table has no count, and must not hide the other tables.
                guard error.reason == .tableDamaged else { throw error }
                return 0
            }
        }
        catalog.tables = try tables.map { table in
            let view = objects.materializedViews.owner(of: table.name)
            var described = SQLCatalog.Table(
                table, name: objects.name(ofStored: table.name),
                rowCount: countsRemoteRows
                    ? try knownRowCount(of: table.askedName) : table.rowCount,
                view: view)
            described.query = view.map { StoredQuery.shown(of: $0, in: sql.host.database.catalog) }
            return described
        }
        func readable(_ kind: CatalogObject.Kind) -> [CatalogObject] {
            objects.all(kind).filter { access.allows(.reader, table: $0.name) }
        }
        catalog.types = readable(.type).map { (objects.name(ofStored: $0.name), $0.definition) }
        catalog.sequences = readable(.sequence).map {
            (objects.name(ofStored: $0.name), $0.definition)
        }
        catalog.allowsForeignKeys = sql.host.database.membersHave(.generatedValues)
        let keys: [String: [ForeignKey]] = Dictionary(
            grouping: objects.foreignKeys.values.filter {
                access.allows(.reader, table: $0.referencedTable)
            }.sorted { $0.name < $1.name }, by: \.table)
        for (position, table) in tables.enumerated() {
            catalog.tables[position].foreignKeys = keys[table.name, default: []].map {
                SQLCatalog.ForeignKey(
                    name: $0.name, columns: $0.columns,
                    referenced: objects.name(ofStored: $0.referencedTable),
                    referencedColumns: $0.referencedColumns)
            }
        }
        catalog.views = try await describe(readable(.view), over: tables, objects)
        return catalog
    }

    private func describe(
        _ views: [CatalogObject], over tables: [DatabaseState.TableOutline],
        _ objects: CatalogObjects
    ) async throws -> [SQLCatalog.View] {
        guard !views.isEmpty else { return [] }
        let messages = [String: ByteBuffer](tables.lazy.map { ($0.name, $0.schemaMessage) }) {
            first, _ in first
        }
        var described: [SQLCatalog.View] = []
        for view in views {
            var definition = try ViewDefinition(view)
            if rebindsViews,
                let digest = ViewBinder.digest(
                    of: definition.sources, schemaMessages: messages, objects),
                digest != definition.digest,
                let current = try await ViewBinder(sql: sql).rebound(
                    definition.view(named: view.name, hasSameSources: false))
            {
                (definition.columns, definition.schema) = (current.columns, current.schema)
            }
            described.append(
                SQLCatalog.View(
                    name: objects.name(ofStored: view.name), aliases: definition.aliases,
                    query: definition.query,
                    columns: definition.columns.map { (name: $0.name, type: $0.type) },
                    schema: Array(definition.schema)))
        }
        return described
    }
}

extension CatalogObjects {
    func name(ofStored stored: String) -> SQLCatalog.Name {
        let name: QualifiedName = qualifiedName(ofStored: stored)
        return SQLCatalog.Name(
            schema: name.schema, name: name.name, isTemporary: name.session != nil)
    }
}

extension MaterializedView {
    /// The options that only materialized views have, in SQL, without those that have their defaults.
    fileprivate var settings: [String] {
        var settings: [String] = isIncremental ? [] : ["refresh = 'full'"]
        if interval != .seconds(1) { settings.append("refresh_interval = \(interval.optionText)") }
        if freeze != nil, let age = (try? ViewProgram(self))?.plan?.freeze?.optionMicroseconds {
            settings.append("freeze_after = \(Duration.microseconds(age).optionText)")
        }
        return settings
    }
}

extension Duration {
    /// A literal in the largest unit that divides it: `'90 seconds'`.
    fileprivate var optionText: String {
        let milliseconds: Int64 = Int64((self / .milliseconds(1)).rounded())
        let units: [(name: String, size: Int64)] = [
            ("day", 86_400_000), ("hour", 3_600_000), ("minute", 60_000), ("second", 1000),
        ]
        let (name, size): (String, Int64) =
            units.first { milliseconds.isMultiple(of: $0.size) } ?? ("millisecond", 1)
        return "'\(milliseconds / size) \(name)\(milliseconds == size ? "" : "s")'"
    }
}

extension SQLCatalog.Table {
    /// - Parameter name: nil for the stored name.
    init(
        _ table: DatabaseState.TableOutline, name: SQLCatalog.Name? = nil, rowCount: Int,
        view: MaterializedView? = nil
    ) {
        self.init(
            name: name ?? SQLCatalog.Name(name: table.name), schemaMessage: table.schemaMessage,
            primaryKey: table.primaryKey, rowCount: rowCount)
        let options: TableOptions = table.options
        declaredPrimaryKeyName = table.schema.metadata[TableConstraints.primaryKeyNameKey]
        generatesValues = table.schema.fields.contains(where: \.hasGeneratedValues)
        declaresTypes = options.declaresTypes
        checks = options.checks.map { ($0.name, $0.expression, $0.columns) }
        // A unique index is in both lists.
        unique = options.unique.filter { !options.indexes.contains($0) }
            .map { ($0.name, $0.columns, isUnique: true) }
        indexes = options.indexes.map { ($0.name, $0.columns, options.unique.contains($0)) }
        if let key = table.partitionBy {
            clauses +=
                " PARTITIONED BY (\(key.isEmpty ? "*" : key.map(\.sqlName).joined(separator: ", ")))"
        }
        var settings: [String] = options.texts.filter {
            SQLTableOption.names.contains($0.key.rawValue)
        }
        .map { "\($0.key.rawValue) = \($0.value.sqlText)" }.sorted()
        settings += view?.settings ?? []
        if !settings.isEmpty { clauses += " WITH (\(settings.joined(separator: ", ")))" }
    }
}
