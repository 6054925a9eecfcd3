internal import Foundation
internal import MarbleArrow
internal import MarbleDB
internal import MarbleFlight
internal import MarbleJSON
internal import MarbleSQL
internal import NIOCore

/// The types of `CREATE TYPE` that a caller may use.
struct NamedTypes: Sendable {
    private let objects: CatalogObjects
    private let path: SQLSearchPath
    /// Nil for the expressions of a table, which belong to no caller.
    private let access: TableAccess?

    /// A column's metadata lists the stored names of the types in its definition under this key, as a JSON array.
    static let metadataKey: String = "marble.named_types"

    init(_ database: Database, path: SQLSearchPath, access: TableAccess?) {
        objects = database.catalogObjects
        self.path = path
        self.access = access
    }

    /// A type that the caller may not read doesn't exist for it.
    private func type(named parts: [String]) -> SQLNamedType? {
        guard let stored = try? path.type(parts), let type = objects.object(.type, named: stored),
            access?.allows(.reader, table: type.name) != false
        else { return nil }
        return SQLNamedType(name: type.name, definition: type.definition)
    }

    /// Attaches the types that a request uses.
    func resolve(_ request: inout SQLRequest) {
        if objects.contains(.type) { request.resolveTypes(by: type(named:)) }
    }

    /// Notes in each column which named types a statement has defined it with.
    func noted(in fields: [ArrowField], definedBy statement: String) -> [ArrowField] {
        guard objects.contains(.type) else { return fields }
        let references = SQLTypeReferences(statement)
        return fields.map { field in
            let names: [String] = references.types(ofColumn: field.name, by: type(named:)).map(
                \.name)
            guard !names.isEmpty else { return field }
            var writer = JSONWriter()
            writer.array(names) { $0.value($1) }
            var field: ArrowField = field
            field.metadata[Self.metadataKey] = String(buffer: writer.buffer)
            return field
        }
    }

    /// What in a table needs a type: a column, its default, or a check. Nil if nothing does.
    func user(of stored: String, in table: TableDescription) -> String? {
        func isNamed(in expression: String?) -> Bool {
            guard let expression else { return false }
            return SQLTypeReferences(expression).resolved(by: type(named:)).types
                .contains { $0.name == stored }
        }
        for field in table.schema.fields {
            let names: [String]? = field.metadata[Self.metadataKey].flatMap {
                try? JSONDecoder().decode([String].self, from: Data($0.utf8))
            }
            if names?.contains(stored) == true || isNamed(in: field.sqlDefault) {
                return "column \"\(field.name)\""
            }
        }
        return table.options.checks.first { isNamed(in: $0.expression) }
            .map { "the CHECK constraint \"\($0.name)\"" }
    }
}
