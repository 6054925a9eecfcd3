internal import Foundation
internal import MarbleDB
internal import MarbleFlight
internal import MarbleSQL

extension SQLCatalog {
    /// Describes everything in a state that a caller may read.
    init(_ state: DatabaseState, of database: Database, for access: TableAccess) throws {
        self.init()
        searchPath = access.session?.schemas ?? []
        let objects: CatalogObjects = state.objects
        /// Nil for an object that the caller doesn't see.
        func visibleName(_ stored: String) -> Name? {
            access.allows(.reader, table: stored)
                ? Name(objects.qualifiedName(ofStored: stored)) : nil
        }
        schemas = objects.all(.schema).map(\.name).filter(access.shows(schema:))
        let rows = SnapshotRows(state, of: database)
        for table in state.outlines {
            guard let name = visibleName(table.name) else { continue }
            let rowCount: Int = try rows.knownRowCount(of: table.askedName).count
            tables.append(Table(table, name: name, rowCount: rowCount))
        }
        for view in objects.all(.view) {
            guard let name = visibleName(view.name) else { continue }
            let definition = try ViewDefinition(view)
            views.append(
                View(
                    name: name, aliases: definition.aliases, query: definition.query,
                    columns: definition.columns.map { (name: $0.name, type: $0.type) },
                    schema: Array(definition.schema)))
        }
        types = objects.all(.type).compactMap { type in
            visibleName(type.name).map { UserType(name: $0, definition: type.definition) }
        }
    }
}

extension SQLCatalog.Name {
    fileprivate init(_ name: QualifiedName) {
        self.init(schema: name.schema, name: name.name, isTemporary: name.session != nil)
    }
}

extension SQLCatalog.Table {
    /// - Parameter name: nil for the stored name.
    init(_ table: DatabaseState.TableOutline, name: SQLCatalog.Name? = nil, rowCount: Int) {
        self.init(
            name: name ?? SQLCatalog.Name(name: table.name), schemaMessage: table.schemaMessage,
            primaryKey: table.primaryKey, rowCount: rowCount)
        let options: TableOptions = table.options
        checks = options.checks.map {
            SQLCatalog.Check(name: $0.name, expression: $0.expression, columns: $0.columns)
        }
        // A unique index is in both lists.
        unique = options.unique.filter { !options.indexes.contains($0) }.map {
            SQLCatalog.Index(name: $0.name, columns: $0.columns, isUnique: true)
        }
        indexes = options.indexes.map {
            SQLCatalog.Index(
                name: $0.name, columns: $0.columns, isUnique: options.unique.contains($0))
        }
        if let key = table.partitionBy {
            clauses +=
                " PARTITIONED BY (\(key.isEmpty ? "*" : key.map(\.sqlName).joined(separator: ", ")))"
        }
        let settings: [String] = options.texts.filter {
            SQLTableOption.names.contains($0.key.rawValue)
        }
        .map { "\($0.key.rawValue) = \($0.value.sqlText)" }.sorted()
        if !settings.isEmpty { clauses += " WITH (\(settings.joined(separator: ", ")))" }
    }
}
