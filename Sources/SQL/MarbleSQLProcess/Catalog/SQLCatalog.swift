package import MarbleArrow
internal import MarbleArrowNIO
package import MarbleFlight
internal import MarbleQuery
internal import MarbleSQLSyntax
package import NIOCore

/// The objects that one caller may see. Catalog queries, `DESCRIBE` and Flight SQL's metadata are all answered from it.
package struct SQLCatalog: Sendable {
    /// The catalog of all objects that aren't temporary.
    package static let name: String = SQLSearchPath.catalogName
    package static let temporaryName: String = SQLSearchPath.temporaryName
    package static let defaultSchema: String = SQLSearchPath.defaultSchema

    /// An object's full name.
    package struct Name: Sendable, Equatable {
        package var schema: String
        package var name: String
        package var isTemporary: Bool

        package init(
            schema: String = SQLCatalog.defaultSchema, name: String, isTemporary: Bool = false
        ) {
            self.schema = schema
            self.name = name
            self.isTemporary = isTemporary
        }

        package var catalog: String { isTemporary ? SQLCatalog.temporaryName : SQLCatalog.name }
        package var isInDefaultSchema: Bool { schema == SQLCatalog.defaultSchema }
    }

    package typealias Check = (name: String, expression: String, columns: [String])
    /// An index, or a `UNIQUE` constraint.
    package typealias Index = (name: String, columns: [String], isUnique: Bool)
    package typealias ForeignKey = (
        name: String, columns: [String], referenced: Name, referencedColumns: [String]
    )
    /// A type of `CREATE TYPE` with the SQL type that it stands for, or a sequence with its `SequenceDefinition`.
    package typealias Object = (name: Name, definition: String)
    /// `aliases` names the first columns, and `columns` has DuckDB's names of the types. `schema` is the same as an encapsulated
    /// Arrow schema for Flight SQL; the SQL process doesn't receive it.
    package typealias View = (
        name: Name, aliases: [String], query: String, columns: [(name: String, type: String)],
        schema: [UInt8]
    )

    package struct Table: Sendable {
        package var name: Name
        /// A bare Arrow message. It stays encoded, as most statements need only names.
        var schemaMessage: ByteBuffer
        package var primaryKey: [String]
        /// An estimate.
        package var rowCount: Int
        /// What follows the columns in its `CREATE TABLE`.
        package var clauses: String = ""
        /// Whether the types that the schema's fields declare are in effect.
        package var declaresTypes: Bool = false
        package var checks: [Check] = []
        /// The `UNIQUE` constraints, without the unique indexes.
        package var unique: [Index] = []
        package var indexes: [Index] = []
        package var foreignKeys: [ForeignKey] = []
        package var declaredPrimaryKeyName: String?
        /// Whether it has an identity column or a generated one.
        package var generatesValues: Bool = false
        /// Nil unless it is a materialized view.
        package var query: String?

        package var isMaterializedView: Bool { query != nil }
        var indexCount: Int { min(primaryKey.count, 1) + unique.count + indexes.count }

        package init(name: Name, schemaMessage: ByteBuffer, primaryKey: [String], rowCount: Int) {
            self.name = name
            self.schemaMessage = schemaMessage
            self.primaryKey = primaryKey
            self.rowCount = rowCount
        }

        /// The schema, in which key columns aren't nullable, even if the table was created with nullable fields.
        package func schema() throws(FlightError) -> ArrowSchema {
            let message = try trusting(ArrowIPC.decodeMessage(header: ArrowBuffer(schemaMessage)))
            guard case .schema(let schema) = message else {
                throw FlightError(.internal, "table \"\(name.name)\" has no schema")
            }
            var fields: [ArrowField] = schema.fields
            for position in primaryKey.compactMap(schema.index(of:)) {
                fields[position].nullable = false
            }
            return ArrowSchema(fields, metadata: schema.metadata)
        }

        /// The schema as scans have it.
        package func typedSchema() throws(FlightError) -> ArrowSchema {
            declaresTypes ? try schema() : try schema().withoutDeclaredTypes
        }

        package var primaryKeyName: String {
            declaredPrimaryKeyName ?? constraintName(of: primaryKey, suffix: "pkey")
        }

        package func notNullName(of column: String) -> String {
            constraintName(of: [column], suffix: "not_null")
        }

        /// The name of the primary key or `UNIQUE` constraint with some columns.
        package func name(ofKey columns: [String]) -> String? {
            Set(columns) == Set(primaryKey)
                ? primaryKeyName
                : (unique + indexes).first { $0.isUnique && Set($0.columns) == Set(columns) }?.name
        }

        /// The name that DuckDB gives a constraint that was declared without one.
        func constraintName(of columns: [String], suffix: String) -> String {
            let lowercased: [String] = columns.map { String(decoding: $0.sqlKey, as: UTF8.self) }
            return ([name.name] + lowercased + [suffix]).joined(separator: "_")
        }
    }

    /// The schemas other than `main`.
    package var schemas: [String] = []
    package var tables: [Table] = []
    package var views: [View] = []
    package var types: [Object] = []
    package var sequences: [Object] = []
    /// Only `SHOW TABLES FROM marble` lists these, because tools copy or drop all that the other listings have.
    package var systemTables: [Table] = []
    /// Whether all members can store foreign keys.
    package var allowsForeignKeys: Bool = false
    /// The schemas that the caller's session searches before `main`.
    package var searchPath: [String] = []

    /// Creates an empty catalog.
    package init() {}

    /// A table or a view, by its position.
    package enum Relation: Hashable {
        case table(Int)
        case view(Int)
    }

    package var relations: [Relation] {
        tables.indices.map { .table($0) } + views.indices.map { .view($0) }
    }

    package var hasMaterializedViews: Bool { tables.contains(where: \.isMaterializedView) }
    package var hasTemporaryObjects: Bool { relations.contains { name(of: $0).isTemporary } }

    package func name(of relation: Relation) -> Name {
        switch relation {
        case .table(let position): tables[position].name
        case .view(let position): views[position].name
        }
    }

    /// The system table with a qualified or stored name.
    func systemTable(named parts: [String]) -> Table? {
        let name =
            SystemTableName.name(ofStored: parts.joined(separator: "."))
            ?? (SystemTableName.isSchema(parts.dropLast()) ? parts.last : nil)
        return systemTables.first { $0.name.name.sqlKey == name?.sqlKey }
    }

    /// The table or view that a name such as `t`, `s.t` or `memory.s.t` stands for.
    package func relation(named parts: [String]) -> Relation? {
        guard let last = parts.last, parts.count <= 3 else { return nil }
        let qualifiers: [[UInt8]] = parts.dropLast().map(\.sqlKey)
        let wanted: [UInt8] = last.sqlKey
        let searched: [[UInt8]] = qualifiers.isEmpty ? searchPath.map(\.sqlKey) : []
        let found: [Relation] = relations.filter { relation in
            let name: Name = name(of: relation)
            guard name.name.utf8.count == wanted.count, name.name.sqlKey == wanted else {
                // The stored name of a table in a schema.
                return qualifiers.isEmpty && !name.isInDefaultSchema
                    && name.schema.utf8.count + 1 + name.name.utf8.count == wanted.count
                    && "\(name.schema).\(name.name)".sqlKey == wanted
            }
            let schema: [UInt8] = name.schema.sqlKey
            if qualifiers == [schema] || qualifiers == [name.catalog.sqlKey, schema] {
                return true
            }
            if searched.contains(schema) { return true }
            // `temp` reaches the tables of `main`, too.
            let temporary: [UInt8] = Self.temporaryName.sqlKey
            return name.isInDefaultSchema
                && [[], [name.catalog.sqlKey], [temporary], [temporary, schema]].contains(
                    qualifiers)
        }
        func rank(_ relation: Relation) -> (Int, Int) {
            let name: Name = name(of: relation)
            let place: Int = searched.firstIndex(of: name.schema.sqlKey) ?? searched.count
            return (name.isTemporary ? -1 : place, name.name.exact == last.exact ? 0 : 1)
        }
        return found.min { rank($0) < rank($1) }
    }
}
