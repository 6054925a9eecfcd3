package import MarbleArrow
package import MarbleFlight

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
    /// Nil for a table of another catalog or schema, which doesn't exist.
    case primaryKeys(table: String?)
    /// Imported, exported and crossing foreign keys: there are none here.
    case foreignKeys

    /// Nil for another message.
    init?(_ name: String, _ fields: FlightSQLFields) throws(FlightError) {
        switch name {
        case "CommandGetSqlInfo":
            self = .sqlInfo(codes: try fields.numberList(1).map { UInt32(truncatingIfNeeded: $0) })
        case "CommandGetXdbcTypeInfo":
            self = .typeInfo(dataType: fields.numbers[1].map { Int32(truncatingIfNeeded: $0) })
        case "CommandGetCatalogs": self = .catalogs
        case "CommandGetDbSchemas":
            self = .schemas(
                catalog: try fields.optionalText(1), schemaPattern: try fields.optionalText(2))
        case "CommandGetTables": self = .tables(try FlightSQLTableFilter(fields))
        case "CommandGetTableTypes": self = .tableTypes
        case "CommandGetPrimaryKeys":
            let isOwn = FlightSQLTable.isIn(
                catalog: try fields.optionalText(1), schema: try fields.optionalText(2))
            self = .primaryKeys(table: isOwn ? try fields.text(3) : nil)
        case "CommandGetExportedKeys", "CommandGetImportedKeys", "CommandGetCrossReference":
            self = .foreignKeys
        default: return nil
        }
    }

    /// Whether the answer depends on the tables that there are.
    package var isAboutTables: Bool {
        switch self {
        case .tables, .primaryKeys: true
        case .sqlInfo, .typeInfo, .catalogs, .schemas, .tableTypes, .foreignKeys: false
        }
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

    /// The answer, from the tables that there are.
    ///
    /// - Parameter version: the server's.
    package func answer(
        _ tables: [FlightSQLTable], version: String
    ) throws(FlightError) -> ArrowRecordBatch {
        do throws(ArrowError) {
            return try rows(tables, version)
        } catch {
            throw FlightError(.internal, error.message, cause: error)
        }
    }

    private func rows(
        _ tables: [FlightSQLTable], _ version: String
    ) throws(ArrowError) -> ArrowRecordBatch {
        var rows = ArrowRecordBatchBuilder(schema: schema)
        func add(_ values: ArrowValue...) {
            for (column, value) in zip(rows.columns, values) { column.append(value) }
        }
        switch self {
        case .sqlInfo(let codes): return try FlightSQLInfo.rows(codes, version: version)
        case .typeInfo(let dataType): return try FlightSQLTypeInfo.rows(dataType: dataType)
        case .foreignKeys: break
        // Drivers look for tables only in what is named here: a catalog and a schema without names.
        case .catalogs: add(.text(""))
        case .schemas(let catalog, let pattern):
            if (catalog ?? "").isEmpty, FlightSQLTableFilter.matches("", pattern) {
                add(.text(""), .text(""))
            }
        case .tableTypes: add(.text(FlightSQLTable.type))
        case .tables(let filter):
            for table in tables where filter.accepts(table) {
                let schema: [ArrowValue] =
                    filter.wantsSchemas
                    ? [.bytes(ArrowIPC.encodeEncapsulatedSchema(table.schema))] : []
                let values =
                    [.text(""), .text(""), .text(table.name), .text(FlightSQLTable.type)] + schema
                for (column, value) in zip(rows.columns, values) { column.append(value) }
            }
        case .primaryKeys(nil): break
        case .primaryKeys(let name?):
            for (position, column) in (tables.first { $0.name == name }?.primaryKey ?? [])
                .enumerated()
            {
                add(
                    .text(""), .text(""), .text(name), .text(column), .null,
                    .int(Int64(position) + 1))
            }
        }
        return try rows.makeBatch()
    }
}

/// A table as clients see it.
package struct FlightSQLTable: Sendable {
    package static let type = "TABLE"

    package var name: String
    package var schema: ArrowSchema
    package var primaryKey: [String]

    /// Whether a catalog and a schema are the ones that all tables are in. Flight SQL lists both without a name; SQL calls them
    /// `temp` and `main`.
    static func isIn(catalog: String?, schema: String?) -> Bool {
        ["", "temp"].contains((catalog ?? "").lowercased())
            && ["", "main"].contains((schema ?? "").lowercased())
    }

    package init(name: String, schema: ArrowSchema, primaryKey: [String]) {
        self.name = name
        self.schema = schema
        self.primaryKey = primaryKey
    }
}

/// Which tables a client wants to see. Tables are in a catalog and a schema without names.
package struct FlightSQLTableFilter: Sendable, Equatable {
    var catalog: String?
    var schemaPattern: String?
    var namePattern: String?
    var types: [String] = []
    package var wantsSchemas = false

    init(_ fields: FlightSQLFields) throws(FlightError) {
        catalog = try fields.optionalText(1)
        schemaPattern = try fields.optionalText(2)
        namePattern = try fields.optionalText(3)
        types = try fields.texts(4)
        wantsSchemas = fields.numbers[5] == 1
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

    func accepts(_ table: FlightSQLTable) -> Bool {
        (catalog ?? "").isEmpty && Self.matches("", schemaPattern)
            && (types.isEmpty
                || types.contains { ["TABLE", "BASE TABLE"].contains($0.uppercased()) })
            && Self.matches(table.name, namePattern)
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
