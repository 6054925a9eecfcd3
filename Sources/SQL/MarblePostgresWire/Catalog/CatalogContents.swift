internal import MarbleArrow
internal import MarbleArrowNIO
internal import MarbleDB
internal import MarbleFlight
internal import MarblePostgresValues
internal import MarbleQuery
internal import MarbleSQLProcess
internal import MarbleSQLService
internal import MarbleSQLSyntax
internal import NIOCore

/// The rows of the `CatalogFact`s about the objects that a caller may see.
struct CatalogContents {
    private typealias Name = SQLCatalog.Name

    private(set) var rows: [CatalogFact: [[String?]]] = [:]
    private let catalog: SQLCatalog
    private let main: String
    private let access: TableAccess
    private let style: TextStyle
    private var ids: ObjectIDs = ObjectIDs()
    /// For each name of a table or view, the first place in the search path that has one.
    private var firstPlaces: [[UInt8]: Int] = [:]
    private var tables: [UInt32: (table: SQLCatalog.Table, fields: [ArrowField])] = [:]

    private static let temporary: String = "pg_temp_1"
    private static let fixedIDs: [String: UInt32] = [
        "pg_catalog": 11, "information_schema": 13000, "public": 2200,
    ]

    /// - Parameter main: the name under which the schema `main` is listed.
    init(_ catalog: SQLCatalog, main: String, access: TableAccess, style: TextStyle) throws {
        (self.catalog, self.main, self.access, self.style) = (catalog, main, access, style)
        addBuiltIns()
        for schema in [SQLCatalog.defaultSchema] + catalog.schemas {
            let name = Name(schema: schema, name: "")
            add(.schemas, schemaID(name), self.schema(name), access.allows(.admin, schema: schema))
        }
        if catalog.hasTemporaryObjects
            || (catalog.types + catalog.sequences).contains(where: \.name.isTemporary)
        {
            add(.schemas, ids.id(of: [Self.temporary]), Self.temporary, true)
        }
        for name in catalog.relations.map(catalog.name) {
            guard let place = place(of: name) else { continue }
            firstPlaces[name.name.sqlKey] = min(place, firstPlaces[name.name.sqlKey] ?? place)
        }
        for table in catalog.tables {
            let oid = id(table.name)
            tables[oid] = (table, try table.typedSchema().fields)
        }
        for table in catalog.tables { add(table) }
        for view in catalog.views {
            addClass(id(view.name), view.name, "v", try Self.fields(of: view), query: view.query)
        }
        for (name, text) in catalog.sequences {
            guard let definition = SequenceDefinition(jsonText: text) else { continue }
            addSequence(id(name, "sequence"), name, definition)
        }
        for (name, definition) in catalog.types { addType(name, definition) }
    }

    private mutating func add(_ fact: CatalogFact, _ values: (any CustomStringConvertible)?...) {
        rows[fact, default: []].append(values.map { $0?.description })
    }

    /// Adds the sizes of tables and indexes, for which other nodes may be asked. Those of a materialized view include its stages.
    mutating func addSizes(on host: any SQLHost) async {
        let views = host.database.catalog.views
        let parts = catalog.tables.map { table in
            let stored =
                table.name.isTemporary
                ? access.storedName(ofTemporary: table.name.name)
                : QualifiedName(schema: table.name.schema, name: table.name.name).stored
            return views.owner(of: stored)?.ownTables ?? [stored]
        }
        let known = await host.storedSizes(of: Array(parts.joined()))
        for (table, names) in zip(catalog.tables, parts) {
            let sizes = names.compactMap { known[$0] }
            let own = sizes.count == names.count ? sizes.first : nil
            let staged = sizes.dropFirst().reduce(0) { $0 + $1.byteCount }
            add(.sizes, id(table.name), own?.rowByteCount, staged, own?.indexByteCount)
            for index in table.unique + table.indexes {
                let byteCount = own.map { $0.indexByteCounts[index.columns] ?? 0 }
                add(.sizes, id(table.name, "index", index.name), byteCount, 0, 0)
            }
        }
    }

    // MARK: Names

    private func schema(_ name: Name) -> String {
        name.isTemporary ? Self.temporary : name.isInDefaultSchema ? main : name.schema
    }

    private mutating func schemaID(_ name: Name) -> UInt32 {
        Self.fixedIDs[schema(name)] ?? ids.id(of: [schema(name)])
    }

    private mutating func id(_ name: Name, _ parts: String...) -> UInt32 {
        ids.id(of: [name.catalog, name.schema, name.name] + parts)
    }

    /// Nil unless the object's schema is searched.
    private func place(of name: Name) -> Int? {
        name.isTemporary
            ? -1 : (catalog.searchPath + [SQLCatalog.defaultSchema]).firstIndex(of: name.schema)
    }

    // MARK: Objects

    private mutating func addBuiltIns() {
        for name in ["pg_catalog", "information_schema"] {
            add(.schemas, Self.fixedIDs[name], name, false)
        }
        for (oid, name) in zip(12000..., CatalogRelations.all.keys.sorted()) {
            add(.builtins, oid, name)
        }
        for type in PostgresType.all {
            add(
                .types, type.oid, type.name, Self.fixedIDs["pg_catalog"], "pg_catalog", true, "b",
                type.sqlName, type.size, type.category,
                type == .vector ? PostgresType.int2.oid : type.elementOID, type.arrayOID, nil)
        }
    }

    private mutating func addType(_ name: Name, _ definition: String) {
        var labels: [String]?
        if case .enumeration(let own)? = DeclaredType(name: definition) { labels = own.map(\.text) }
        let (kind, category) = labels == nil ? ("b", "U") : ("e", "E")
        add(
            .types, id(name, "type"), name.name, schemaID(name), schema(name),
            place(of: name) != nil, kind, nil, -1, category, 0, 0, labels?.jsonText)
    }

    /// The schema of a view that a Flight client has created lacks the declared types.
    private static func fields(of view: SQLCatalog.View) throws -> [ArrowField] {
        let schema = try ArrowIPC.decodeEncapsulatedSchema(
            ArrowBuffer(ByteBuffer(bytes: view.schema)))
        return zip(schema.fields, view.columns).map { field, column in
            guard let type = DeclaredType(name: String(column.type.prefix { $0 != "[" })) else {
                return field
            }
            return field.transformed {
                if type == .timeWithZone, case .time64 = $0.type { $0.type = .utf8 }
                if type.isStored(as: $0.type) { $0.metadata[DeclaredType.metadataKey] = type.name }
            }
        }
    }

    private mutating func addClass(
        _ oid: UInt32, _ name: Name, _ kind: String, _ fields: [ArrowField], rowCount: Int = -1,
        query: String? = nil
    ) {
        let stored = QualifiedName(schema: name.schema, name: name.name).stored
        let writes = name.isTemporary || access.allows(.writer, table: stored)
        let privileges = writes ? ["r": "arwd", "S": "rU"][kind] : nil
        let isVisible = place(of: name).map { $0 <= firstPlaces[name.name.sqlKey] ?? $0 } ?? false
        add(
            .classes, oid, name.name, schemaID(name), schema(name), isVisible, kind,
            privileges ?? "r", rowCount, fields.count, query)
        for (number, field) in zip(1..., style.reported(ArrowSchema(fields)).fields) {
            let (type, own) = (PostgresType(field), kind == "r" ? field : nil)
            let (identity, generation) = (own?.identity, own?.generation?.expression)
            add(
                .attributes, oid, number, field.name, type.oid, type.size, type.modifier,
                own?.nullable == false, identity == nil ? generation ?? own?.sqlDefault : nil,
                identity.map { $0.always ? "a" : "d" } ?? "", generation != nil)
            guard let identity else { continue }
            var sequence = name
            sequence.name += "_\(field.name)_seq"
            addSequence(
                id(name, "identity", field.name), sequence, identity.sequence,
                owner: (oid, number, field.name))
        }
    }

    private mutating func addSequence(
        _ oid: UInt32, _ name: Name, _ sequence: SequenceDefinition,
        owner: (table: UInt32, number: Int, column: String?) = (0, 0, nil)
    ) {
        addClass(oid, name, "S", [])
        add(
            .sequences, oid, sequence.initial, sequence.increment, sequence.lowest,
            sequence.highest, sequence.cache ?? 1, sequence.cycles, owner.table, owner.number,
            owner.column)
    }

    private func numbers(of columns: [String], in table: UInt32) -> [Int] {
        columns.map(\.sqlKey).compactMap { key in
            tables[table]?.fields.firstIndex { $0.name.sqlKey == key }.map { $0 + 1 }
        }
    }

    private mutating func add(_ table: SQLCatalog.Table) {
        let oid = id(table.name)
        let fields = tables[oid]?.fields ?? []
        addClass(
            oid, table.name, table.isMaterializedView ? "m" : "r", fields, rowCount: table.rowCount,
            query: table.query)
        func addConstraint(
            _ name: String, _ kind: String, _ columns: [String], index: UInt32 = 0,
            target: UInt32 = 0, _ referenced: [String]? = nil, check: String? = nil
        ) {
            add(
                .constraints, id(table.name, kind, name), name, kind, oid,
                numbers(of: columns, in: oid), columns.jsonText, index, target,
                referenced.map { numbers(of: $0, in: target) }, referenced?.jsonText, check)
        }
        let primary: [SQLCatalog.Index] =
            table.primaryKey.isEmpty ? [] : [(table.primaryKeyName, table.primaryKey, true)]
        for (kind, indexes) in [("p", primary), ("u", table.unique), ("", table.indexes)] {
            for (own, columns, isUnique) in indexes {
                let (index, keys) = (id(table.name, "index", own), numbers(of: columns, in: oid))
                var name = table.name
                name.name = own
                addClass(index, name, "i", keys.map { fields[$0 - 1] }, rowCount: table.rowCount)
                add(.indexes, index, oid, isUnique, kind == "p", keys, columns.jsonText)
                if !kind.isEmpty { addConstraint(own, kind, columns, index: index) }
            }
        }
        for (name, expression, columns) in table.checks {
            addConstraint(name, "c", columns, check: SQLText(expression).parenthesized)
        }
        for (name, columns, referenced, keys) in table.foreignKeys {
            let target = id(referenced)
            let key = tables[target]?.table.name(ofKey: keys)
            let index = key.map { id(referenced, "index", $0) } ?? 0
            addConstraint(name, "f", columns, index: index, target: target, keys)
        }
    }
}
