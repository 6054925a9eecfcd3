internal import Foundation
package import MarbleArrow
internal import MarbleArrowNIO
internal import MarbleFlight
internal import NIOCore

/// The objects that one caller may see. Catalog queries, `DESCRIBE` and Flight SQL's metadata are all answered from it.
package struct SQLCatalog: Codable, Sendable {
    /// The catalog of all objects that aren't temporary.
    package static let name: String = "memory"
    package static let temporaryName: String = "temp"
    package static let defaultSchema: String = "main"

    /// An object's full name.
    package struct Name: Codable, Sendable {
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

        var catalog: String { isTemporary ? SQLCatalog.temporaryName : SQLCatalog.name }
        var isInDefaultSchema: Bool { schema == SQLCatalog.defaultSchema }
    }

    package struct Check: Codable, Sendable {
        package var name: String
        package var expression: String
        package var columns: [String]

        package init(name: String, expression: String, columns: [String]) {
            self.name = name
            self.expression = expression
            self.columns = columns
        }
    }

    /// An index, or a `UNIQUE` constraint.
    package struct Index: Codable, Sendable {
        package var name: String
        package var columns: [String]
        package var isUnique: Bool

        package init(name: String, columns: [String], isUnique: Bool) {
            self.name = name
            self.columns = columns
            self.isUnique = isUnique
        }
    }

    package struct Table: Codable, Sendable {
        package var name: Name
        /// An encapsulated Arrow schema, in which key columns aren't nullable.
        let schemaMessage: Data
        let primaryKey: [String]
        /// An estimate.
        let rowCount: Int
        package var checks: [Check] = []
        /// The `UNIQUE` constraints, without the unique indexes.
        package var unique: [Index] = []
        package var indexes: [Index] = []

        package init(name: Name, schema: ArrowSchema, primaryKey: [String], rowCount: Int) {
            let keys = Set<ExactText>(primaryKey.map(\.exact))
            let fields: [ArrowField] = schema.fields.map { field in
                var field: ArrowField = field
                if keys.contains(field.name.exact) { field.nullable = false }
                return field
            }
            self.name = name
            self.primaryKey = primaryKey
            self.rowCount = rowCount
            schemaMessage = Data(
                ArrowIPC.encodeEncapsulatedSchema(ArrowSchema(fields, metadata: schema.metadata)))
        }

        func schema() throws(FlightError) -> ArrowSchema {
            do throws(ArrowError) {
                return try ArrowIPC.decodeEncapsulatedSchema(
                    ArrowBuffer(ByteBuffer(bytes: schemaMessage)))
            } catch {
                throw FlightError(.internal, error.message, cause: error)
            }
        }

        var primaryKeyName: String { constraintName(of: primaryKey, suffix: "pkey") }

        /// The name that DuckDB gives a constraint that was declared without one.
        func constraintName(of columns: [String], suffix: String) -> String {
            let lowercased: [String] = columns.map { String(decoding: $0.sqlKey, as: UTF8.self) }
            return ([name.name] + lowercased + [suffix]).joined(separator: "_")
        }
    }

    package struct View: Codable, Sendable {
        package var name: Name
        /// The names that it gives its first columns.
        package var aliases: [String]
        package var query: String

        package init(name: Name, aliases: [String], query: String) {
            self.name = name
            self.aliases = aliases
            self.query = query
        }
    }

    /// A type of `CREATE TYPE`.
    package struct UserType: Codable, Sendable {
        package var name: Name
        /// The type that it stands for, in SQL.
        package var definition: String

        package init(name: Name, definition: String) {
            self.name = name
            self.definition = definition
        }
    }

    /// The schemas other than `main`.
    package var schemas: [String] = []
    package var tables: [Table] = []
    package var views: [View] = []
    package var types: [UserType] = []

    /// Creates an empty catalog.
    package init() {}
}

extension SQLCatalog {
    /// A table or a view, by its position.
    enum Relation: Hashable {
        case table(Int)
        case view(Int)
    }

    var relations: [Relation] {
        tables.indices.map { .table($0) } + views.indices.map { .view($0) }
    }

    var hasTemporaryObjects: Bool { relations.contains { name(of: $0).isTemporary } }

    func name(of relation: Relation) -> Name {
        switch relation {
        case .table(let position): tables[position].name
        case .view(let position): views[position].name
        }
    }

    /// The table or view that a name such as `t`, `s.t` or `memory.s.t` stands for.
    func relation(named parts: [String]) -> Relation? {
        guard let last = parts.last, parts.count <= 3 else { return nil }
        let qualifiers: [[UInt8]] = parts.dropLast().map(\.sqlKey)
        let wanted: [UInt8] = last.sqlKey
        let found: [Relation] = relations.filter { relation in
            let name: Name = name(of: relation)
            guard name.name.utf8.count == wanted.count, name.name.sqlKey == wanted else {
                // The stored name of a table in a schema.
                return qualifiers.isEmpty && !name.isInDefaultSchema
                    && "\(name.schema).\(name.name)".sqlKey == wanted
            }
            let schema: [UInt8] = name.schema.sqlKey
            if qualifiers == [schema] || qualifiers == [name.catalog.sqlKey, schema] {
                return true
            }
            // `temp` reaches the tables of `main`, too.
            let temporary: [UInt8] = Self.temporaryName.sqlKey
            return name.isInDefaultSchema
                && [[], [name.catalog.sqlKey], [temporary], [temporary, schema]].contains(
                    qualifiers)
        }
        return found.first { name(of: $0).isTemporary }
            ?? found.first { name(of: $0).name.exact == last.exact } ?? found.first
    }
}
