internal import MarbleArrow
internal import MarbleFlight
internal import MarbleSQLProcess
internal import MarbleSQLSyntax

/// Questions about what there is. Columns, their types and whether they may hold nulls are those of
/// `format/FlightSql.proto`: drivers check them.
package struct FlightSQLMetadata: Sendable {
    /// What an answer is derived from. Drivers list the catalogs and table types when they connect, so those use the local
    /// catalog, which needs no leader.
    enum Source: Comparable { case constants, localCatalog, currentCatalog, currentColumns }

    private typealias Rows = [[ArrowValue]]

    let schema: ArrowSchema
    private(set) var source: Source = .currentCatalog
    /// ADBC's driver opens a connection by querying whether transactions are supported. Programs can't make it send this request.
    private(set) var opensConnection: Bool = false
    private let rows: @Sendable (SQLCatalog, _ version: String) throws -> Rows

    init(_ name: String, _ fields: ProtobufFields) throws(FlightError) {
        func table(at number: UInt64) throws(FlightError) -> [String] {
            let qualifiers = try [fields.text(number), fields.text(number + 1)]
            return try qualifiers.filter { !$0.isEmpty } + [fields.text(number + 2)]
        }
        switch name {
        case "CommandGetSqlInfo":
            let codes = try fields.numberList(1).map { UInt32(truncatingIfNeeded: $0) }
            (schema, source) = (FlightSQLInfo.schema, .constants)
            opensConnection = codes == [8]
            rows = { FlightSQLInfo.rows(codes, version: $1) }
        case "CommandGetXdbcTypeInfo":
            let type = fields.number(1).map { Int32(truncatingIfNeeded: $0) }
            (schema, source) = (FlightSQLTypeInfo.schema, .constants)
            rows = { _, _ in FlightSQLTypeInfo.rows(dataType: type) }
        case "CommandGetCatalogs":
            (schema, source) = (ArrowSchema([.required("catalog_name", .utf8)]), .localCatalog)
            rows = { catalog, _ in
                let temporary = catalog.hasTemporaryObjects ? [SQLCatalog.temporaryName] : []
                return ([SQLCatalog.name] + temporary).map { [.text($0)] }
            }
        case "CommandGetTableTypes":
            (schema, source) = (ArrowSchema([.required("table_type", .utf8)]), .localCatalog)
            rows = { catalog, _ in
                FlightSQLTableType.allCases
                    .filter { $0 != .materializedView || catalog.hasMaterializedViews }
                    .map { [.text($0.rawValue)] }
            }
        case "CommandGetDbSchemas":
            let filter = try FlightSQLTableFilter(fields)
            schema = ArrowSchema([
                ArrowField("catalog_name", .utf8), .required("db_schema_name", .utf8),
            ])
            rows = { catalog, _ in Self.schemas(filter, in: catalog) }
        case "CommandGetTables":
            let filter = try FlightSQLTableFilter(fields)
            if filter.wantsSchemas { source = .currentColumns }
            let last: [ArrowField] = filter.wantsSchemas ? [.required("table_schema", .binary)] : []
            schema = ArrowSchema(Self.nameFields(and: "table_type") + last)
            rows = { catalog, _ in try Self.tables(filter, in: catalog) }
        case "CommandGetPrimaryKeys":
            let table = try table(at: 1)
            let key = [ArrowField("key_name", .utf8), .required("key_sequence", .int32)]
            schema = ArrowSchema(Self.nameFields(and: "column_name") + key)
            rows = { catalog, _ in Self.primaryKey(of: table, in: catalog) }
        case "CommandGetExportedKeys", "CommandGetImportedKeys", "CommandGetCrossReference":
            let (child, parent): ([String]?, [String]?) =
                switch name {
                case "CommandGetExportedKeys": try (nil, table(at: 1))
                case "CommandGetImportedKeys": try (table(at: 1), nil)
                default: try (table(at: 4), table(at: 1))
                }
            schema = ArrowSchema(
                ["pk_", "fk_"].flatMap { Self.nameFields(prefix: $0, and: "column_name") } + [
                    .required("key_sequence", .int32),
                    ArrowField("fk_key_name", .utf8), ArrowField("pk_key_name", .utf8),
                    .required("update_rule", .uint8), .required("delete_rule", .uint8),
                ])
            rows = { catalog, _ in Self.foreignKeys(of: child, to: parent, in: catalog) }
        default: throw FlightError(.unimplemented, "\(name) isn't supported")
        }
    }

    /// - Parameter version: the server's.
    func answer(_ catalog: SQLCatalog, version: String) throws -> ArrowRecordBatch {
        try ArrowRecordBatch(values: rows(catalog, version), in: schema)
    }

    /// The columns for the parts of a table's name, and one more string.
    private static func nameFields(prefix: String = "", and last: String) -> [ArrowField] {
        ["catalog_name", "db_schema_name"].map { ArrowField(prefix + $0, .utf8) }
            + ["table_name", last].map { .required(prefix + $0, .utf8) }
    }

    /// The values for `nameFields`.
    private static func values(_ name: SQLCatalog.Name, _ last: String) -> [ArrowValue] {
        [name.catalog, name.schema, name.name, last].map(ArrowValue.text)
    }

    private static func schemas(_ filter: FlightSQLTableFilter, in catalog: SQLCatalog) -> Rows {
        var names = (catalog.schemas + [SQLCatalog.defaultSchema]).sorted()
            .map { SQLCatalog.Name(schema: $0, name: "") }
        if catalog.hasTemporaryObjects { names.append(.init(name: "", isTemporary: true)) }
        return names.filter(filter.acceptsSchema).map { [.text($0.catalog), .text($0.schema)] }
    }

    private static func tables(_ filter: FlightSQLTableFilter, in catalog: SQLCatalog) throws
        -> Rows
    {
        try inSearchOrder(catalog).compactMap { relation in
            let name = catalog.name(of: relation)
            let type = FlightSQLTableType(relation, in: catalog)
            guard filter.accepts(name, type: type) else { return nil }
            guard filter.wantsSchemas else { return values(name, type.rawValue) }
            let schema =
                switch relation {
                case .table(let position):
                    ArrowIPC.encodeEncapsulatedSchema(try catalog.tables[position].schema())
                case .view(let position): catalog.views[position].schema
                }
            return values(name, type.rawValue) + [.bytes(schema)]
        }
    }

    private static func primaryKey(of name: [String], in catalog: SQLCatalog) -> Rows {
        guard case .table(let position) = catalog.relation(named: name) else { return [] }
        let table = catalog.tables[position]
        return zip(table.primaryKey, Int64(1)...).map { column, number in
            values(table.name, column) + [.text(table.primaryKeyName), .int(number)]
        }
    }

    /// The foreign keys between two tables, each given by the parts of its name; nil stands for any table.
    private static func foreignKeys(
        of child: [String]?, to parent: [String]?, in catalog: SQLCatalog
    ) -> Rows {
        func name(_ parts: [String]?) -> SQLCatalog.Name? {
            parts.flatMap(catalog.relation(named:)).map(catalog.name(of:))
        }
        let (childName, parentName) = (name(child), name(parent))
        let keys = catalog.tables.filter { child == nil || $0.name == childName }.flatMap { table in
            table.foreignKeys.filter { parent == nil || $0.referenced == parentName }
                .map { (table.name, $0) }
        }
        let noAction = ArrowValue.uint(3)
        return keys.sorted {
            ($0.1.referenced.schema, $0.1.referenced.name, $0.0.schema, $0.0.name)
                < ($1.1.referenced.schema, $1.1.referenced.name, $1.0.schema, $1.0.name)
        }.flatMap { table, key -> Rows in
            let parent = catalog.tables.first { $0.name == key.referenced }
            let keyName = parent?.name(ofKey: key.referencedColumns).map(ArrowValue.text) ?? .null
            return zip(zip(key.referencedColumns, key.columns), Int64(1)...).map { pair, number in
                let names = values(key.referenced, pair.0) + values(table, pair.1)
                return names + [.int(number), .text(key.name), keyName, noAction, noAction]
            }
        }
    }

    /// Drivers take the first row with a name for the table that this name stands for without a schema.
    private static func inSearchOrder(_ catalog: SQLCatalog) -> [SQLCatalog.Relation] {
        func rank(_ relation: SQLCatalog.Relation) -> (Int, String, String) {
            let name: SQLCatalog.Name = catalog.name(of: relation)
            return (name.isTemporary ? 0 : name.isInDefaultSchema ? 1 : 2, name.schema, name.name)
        }
        return catalog.relations.sorted { rank($0) < rank($1) }
    }
}

/// The kinds of tables, by JDBC's names.
enum FlightSQLTableType: String, CaseIterable {
    case temporary = "LOCAL TEMPORARY"
    case materializedView = "MATERIALIZED VIEW"
    case table = "TABLE"
    case view = "VIEW"

    init(_ relation: SQLCatalog.Relation, in catalog: SQLCatalog) {
        switch relation {
        case .table(let position) where catalog.tables[position].isMaterializedView:
            self = .materializedView
        case .table: self = catalog.name(of: relation).isTemporary ? .temporary : .table
        case .view: self = .view
        }
    }

    /// Whether a client means this kind by a name, which may also be that of `information_schema`.
    func isNamed(_ name: String) -> Bool {
        name.uppercased() == rawValue || self == .table && name.uppercased() == "BASE TABLE"
    }
}

/// Which tables a client wants to see. A request for schemas has only the first two fields.
struct FlightSQLTableFilter: Sendable {
    var catalog: String?
    var schemaPattern: String?
    var namePattern: String?
    var types: [String] = []
    var wantsSchemas = false

    init(_ fields: ProtobufFields) throws(FlightError) {
        catalog = try fields.optionalText(1)
        schemaPattern = try fields.optionalText(2)
        namePattern = try fields.optionalText(3)
        types = try fields.texts(4)
        wantsSchemas = fields.number(5) == 1
    }

    func accepts(_ name: SQLCatalog.Name, type: FlightSQLTableType) -> Bool {
        acceptsSchema(of: name) && (types.isEmpty || types.contains(where: type.isNamed))
            && Self.matches(name.name, namePattern)
    }

    /// Whether an object is in the catalog and the schemas. An empty name stands for the default one.
    func acceptsSchema(of name: SQLCatalog.Name) -> Bool {
        let isInCatalog: Bool =
            catalog.map { ($0.isEmpty ? SQLCatalog.name : $0).sqlKey == name.catalog.sqlKey }
            ?? true
        return isInCatalog
            && (schemaPattern == ""
                ? name.isInDefaultSchema : Self.matches(name.schema, schemaPattern))
    }

    /// What makes a character of a pattern stand for itself.
    static let escape: Unicode.Scalar = "\\"

    /// Whether a name fits a pattern: `%` stands for any characters, `_` for one, and behind a backslash each for itself.
    static func matches(_ name: String, _ pattern: String?) -> Bool {
        guard let pattern else { return true }
        var rest = (name: name.unicodeScalars[...], pattern: pattern.unicodeScalars[...])
        var afterWildcard:
            (name: Substring.UnicodeScalarView, pattern: Substring.UnicodeScalarView)?
        while true {
            let next = rest.pattern.popFirst()
            if next == "%" {
                afterWildcard = rest
                continue
            }
            let wanted = next == escape ? rest.pattern.popFirst() : next
            guard let found = rest.name.popFirst() else { return wanted == nil }
            if next == "_" || found == wanted { continue }
            // The last % has to cover one more character.
            afterWildcard?.name.removeFirst()
            guard let afterWildcard else { return false }
            rest = afterWildcard
        }
    }
}

extension ArrowField {
    static func required(_ name: String, _ type: ArrowType) -> ArrowField {
        ArrowField(name, type, nullable: false)
    }
}

extension ArrowRecordBatch {
    init(values rows: [[ArrowValue]], in schema: ArrowSchema) throws {
        var builder = ArrowRecordBatchBuilder(schema: schema)
        for row in rows {
            for (column, value) in zip(builder.columns, row) { column.append(value) }
        }
        self = try builder.makeBatch()
    }
}
