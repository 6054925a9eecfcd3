package import MarbleArrow
internal import MarbleFlight
package import MarbleSQLProcess
internal import MarbleSQLSyntax

/// Questions about what there is. Columns, their types and whether they may hold nulls are those of
/// `format/FlightSql.proto`: drivers check them.
package enum FlightSQLMetadata: Sendable, Equatable {
    case sqlInfo(codes: [UInt32])
    /// Nil for all types.
    case typeInfo(dataType: Int32?)
    case catalogs
    case schemas(catalog: String?, schemaPattern: String?)
    case tables(FlightSQLTableFilter)
    case tableTypes
    case primaryKeys(catalog: String?, schema: String?, table: String)
    /// The foreign keys between two tables, each given by the parts of its name; nil stands for any table.
    case foreignKeys(of: [String]?, to: [String]?)

    /// Nil for another message.
    init?(_ name: String, _ fields: ProtobufFields) throws(FlightError) {
        func table(at number: UInt64) throws(FlightError) -> [String] {
            try [fields.text(number), fields.text(number + 1)].filter { !$0.isEmpty } + [
                fields.text(number + 2)
            ]
        }
        switch name {
        case "CommandGetSqlInfo":
            self = .sqlInfo(codes: try fields.numberList(1).map { UInt32(truncatingIfNeeded: $0) })
        case "CommandGetXdbcTypeInfo":
            self = .typeInfo(dataType: fields.number(1).map { Int32(truncatingIfNeeded: $0) })
        case "CommandGetCatalogs": self = .catalogs
        case "CommandGetDbSchemas":
            self = .schemas(
                catalog: try fields.optionalText(1), schemaPattern: try fields.optionalText(2))
        case "CommandGetTables": self = .tables(try FlightSQLTableFilter(fields))
        case "CommandGetTableTypes": self = .tableTypes
        case "CommandGetPrimaryKeys":
            self = .primaryKeys(
                catalog: try fields.optionalText(1), schema: try fields.optionalText(2),
                table: try fields.text(3))
        case "CommandGetExportedKeys": self = .foreignKeys(of: nil, to: try table(at: 1))
        case "CommandGetImportedKeys": self = .foreignKeys(of: try table(at: 1), to: nil)
        case "CommandGetCrossReference":
            self = .foreignKeys(of: try table(at: 4), to: try table(at: 1))
        default: return nil
        }
    }

    /// Whether the answer depends on the objects that there are.
    package var needsCatalog: Bool {
        switch self {
        case .catalogs, .schemas, .tables, .tableTypes, .primaryKeys, .foreignKeys: true
        case .sqlInfo, .typeInfo: false
        }
    }

    /// Whether the answer has the columns of tables and views.
    package var needsColumns: Bool {
        if case .tables(let filter) = self { filter.wantsSchemas } else { false }
    }

    package var schema: ArrowSchema {
        switch self {
        case .sqlInfo: FlightSQLInfo.schema
        case .typeInfo: FlightSQLTypeInfo.schema
        case .catalogs: ArrowSchema([ArrowField("catalog_name", .utf8, nullable: false)])
        case .schemas:
            ArrowSchema([
                ArrowField("catalog_name", .utf8),
                ArrowField("db_schema_name", .utf8, nullable: false),
            ])
        case .tables(let filter): filter.schema
        case .tableTypes: ArrowSchema([ArrowField("table_type", .utf8, nullable: false)])
        case .primaryKeys:
            ArrowSchema([
                ArrowField("catalog_name", .utf8), ArrowField("db_schema_name", .utf8),
                ArrowField("table_name", .utf8, nullable: false),
                ArrowField("column_name", .utf8, nullable: false), ArrowField("key_name", .utf8),
                ArrowField("key_sequence", .int32, nullable: false),
            ])
        case .foreignKeys:
            ArrowSchema([
                ArrowField("pk_catalog_name", .utf8), ArrowField("pk_db_schema_name", .utf8),
                ArrowField("pk_table_name", .utf8, nullable: false),
                ArrowField("pk_column_name", .utf8, nullable: false),
                ArrowField("fk_catalog_name", .utf8), ArrowField("fk_db_schema_name", .utf8),
                ArrowField("fk_table_name", .utf8, nullable: false),
                ArrowField("fk_column_name", .utf8, nullable: false),
                ArrowField("key_sequence", .int32, nullable: false),
                ArrowField("fk_key_name", .utf8), ArrowField("pk_key_name", .utf8),
                ArrowField("update_rule", .uint8, nullable: false),
                ArrowField("delete_rule", .uint8, nullable: false),
            ])
        }
    }

    /// The answer, from the objects that there are.
    ///
    /// - Parameter version: the server's.
    package func answer(_ catalog: SQLCatalog, version: String) throws -> ArrowRecordBatch {
        var rows = ArrowRecordBatchBuilder(schema: schema)
        func add(_ values: [ArrowValue]) {
            for (column, value) in zip(rows.columns, values) { column.append(value) }
        }
        func add(_ values: ArrowValue...) { add(values) }
        switch self {
        case .sqlInfo(let codes): FlightSQLInfo.rows(codes, version: version).forEach(add)
        case .typeInfo(let dataType): FlightSQLTypeInfo.rows(dataType: dataType).forEach(add)
        case .foreignKeys(let child, let parent):
            let noAction: ArrowValue = .uint(3)
            for (table, key) in Self.foreignKeys(of: child, to: parent, in: catalog) {
                let keyName: String? = catalog.tables.first { $0.name == key.referenced }?.name(
                    ofKey: key.referencedColumns)
                for (position, (own, other)) in zip(key.columns, key.referencedColumns).enumerated()
                {
                    add(
                        .text(key.referenced.catalog), .text(key.referenced.schema),
                        .text(key.referenced.name), .text(other), .text(table.catalog),
                        .text(table.schema), .text(table.name), .text(own),
                        .int(Int64(position) + 1), .text(key.name),
                        keyName.map { .text($0) } ?? .null, noAction, noAction)
                }
            }
        case .catalogs:
            add(.text(SQLCatalog.name))
            if catalog.hasTemporaryObjects { add(.text(SQLCatalog.temporaryName)) }
        case .schemas(let wanted, let pattern):
            let schemas: [SQLCatalog.Name] =
                (catalog.schemas + [SQLCatalog.defaultSchema]).sorted().map {
                    .init(schema: $0, name: "")
                }
                + (catalog.hasTemporaryObjects ? [.init(name: "", isTemporary: true)] : [])
            for name in schemas
            where FlightSQLTableFilter.accepts(name, catalog: wanted, schemaPattern: pattern) {
                add(.text(name.catalog), .text(name.schema))
            }
        case .tableTypes:
            for type in FlightSQLTableType.allCases
            where type != .materializedView || catalog.hasMaterializedViews {
                add(.text(type.rawValue))
            }
        case .tables(let filter):
            for relation in Self.inSearchOrder(catalog) {
                let name: SQLCatalog.Name = catalog.name(of: relation)
                let type = FlightSQLTableType(relation, in: catalog)
                guard filter.accepts(name, type: type) else { continue }
                let schema: [UInt8] =
                    switch relation {
                    case _ where !filter.wantsSchemas: []
                    case .table(let position):
                        ArrowIPC.encodeEncapsulatedSchema(try catalog.tables[position].schema())
                    case .view(let position):
                        catalog.views[position].schema
                    }
                add(
                    .text(name.catalog), .text(name.schema), .text(name.name), .text(type.rawValue),
                    .bytes(schema))
            }
        case .primaryKeys(let wanted, let schema, let name):
            let qualifiers: [String] = [wanted, schema].compactMap(\.self).filter { !$0.isEmpty }
            guard case .table(let position) = catalog.relation(named: qualifiers + [name]) else {
                break
            }
            let table: SQLCatalog.Table = catalog.tables[position]
            for (position, column) in table.primaryKey.enumerated() {
                add(
                    .text(table.name.catalog), .text(table.name.schema), .text(table.name.name),
                    .text(column), .text(table.primaryKeyName), .int(Int64(position) + 1))
            }
        }
        return try rows.makeBatch()
    }

    private static func foreignKeys(
        of child: [String]?, to parent: [String]?, in catalog: SQLCatalog
    ) -> [(SQLCatalog.Name, SQLCatalog.ForeignKey)] {
        func name(_ parts: [String]?) -> SQLCatalog.Name? {
            parts.flatMap(catalog.relation(named:)).map(catalog.name(of:))
        }
        let (childName, parentName) = (name(child), name(parent))
        return catalog.tables.filter { child == nil || $0.name == childName }.flatMap { table in
            table.foreignKeys.filter { parent == nil || $0.referenced == parentName }.map {
                (table.name, $0)
            }
        }.sorted {
            ($0.1.referenced.schema, $0.1.referenced.name, $0.0.schema, $0.0.name) < (
                $1.1.referenced.schema, $1.1.referenced.name, $1.0.schema, $1.0.name
            )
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

/// Which tables a client wants to see.
package struct FlightSQLTableFilter: Sendable, Equatable {
    var catalog: String?
    var schemaPattern: String?
    var namePattern: String?
    var types: [String] = []
    package var wantsSchemas = false

    init(_ fields: ProtobufFields) throws(FlightError) {
        catalog = try fields.optionalText(1)
        schemaPattern = try fields.optionalText(2)
        namePattern = try fields.optionalText(3)
        types = try fields.texts(4)
        wantsSchemas = fields.number(5) == 1
    }

    var schema: ArrowSchema {
        let fields = [
            ArrowField("catalog_name", .utf8), ArrowField("db_schema_name", .utf8),
            ArrowField("table_name", .utf8, nullable: false),
            ArrowField("table_type", .utf8, nullable: false),
        ]
        let schemas =
            wantsSchemas ? [ArrowField("table_schema", .binary, nullable: false)] : []
        return ArrowSchema(fields + schemas)
    }

    func accepts(_ name: SQLCatalog.Name, type: FlightSQLTableType) -> Bool {
        Self.accepts(name, catalog: catalog, schemaPattern: schemaPattern)
            && (types.isEmpty || types.contains(where: type.isNamed))
            && Self.matches(name.name, namePattern)
    }

    /// Whether an object is in a catalog and a schema. An empty name stands for the default one.
    static func accepts(_ name: SQLCatalog.Name, catalog: String?, schemaPattern: String?) -> Bool {
        let isInCatalog: Bool =
            catalog.map { ($0.isEmpty ? SQLCatalog.name : $0).sqlKey == name.catalog.sqlKey }
            ?? true
        return isInCatalog
            && (schemaPattern == "" ? name.isInDefaultSchema : matches(name.schema, schemaPattern))
    }

    /// What makes a character of a pattern stand for itself.
    static let escape: Unicode.Scalar = "\\"

    private enum Piece: Equatable {
        case character(Unicode.Scalar)
        case anyCharacter
        case anyText
    }

    /// Whether a name fits a pattern: `%` stands for any characters, `_` for one, and behind a backslash each for itself.
    static func matches(_ name: String, _ pattern: String?) -> Bool {
        guard let pattern else { return true }
        var pieces: [Piece] = []
        var isEscaped = false
        for character in pattern.unicodeScalars {
            if isEscaped {
                pieces.append(.character(character))
                isEscaped = false
            } else if character == escape {
                isEscaped = true
            } else {
                pieces.append(
                    character == "%"
                        ? .anyText : character == "_" ? .anyCharacter : .character(character))
            }
        }
        return matches(Array(name.unicodeScalars), pieces)
    }

    private static func matches(_ name: [Unicode.Scalar], _ pattern: [Piece]) -> Bool {
        var (position, place) = (0, 0)
        // Where the last % was, and how much it stands for.
        var (any, covered) = (-1, 0)
        while position < name.count {
            if place < pattern.count, pattern[place] == .anyText {
                (any, covered) = (place, position)
                place += 1
            } else if place < pattern.count,
                pattern[place] == .anyCharacter || pattern[place] == .character(name[position])
            {
                position += 1
                place += 1
            } else if any >= 0 {
                covered += 1
                (place, position) = (any + 1, covered)
            } else {
                return false
            }
        }
        return pattern[place...].allSatisfy { $0 == .anyText }
    }
}
