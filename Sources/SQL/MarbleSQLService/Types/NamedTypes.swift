internal import Foundation
internal import MarbleArrow
internal import MarbleDB
internal import MarbleJSON
internal import MarbleSQLProcess
internal import MarbleSQLSyntax
internal import NIOCore

/// The types of `CREATE TYPE` that a caller may use.
struct NamedTypes: Sendable {
    private let resolver: NameResolver
    private let owner: String?

    /// A column's metadata lists the stored names of the types in its definition under this key, as a JSON array.
    static let metadataKey: String = "marble.named_types"

    /// - Parameter owner: the table whose columns the statement defines.
    init(_ resolver: NameResolver, owner: String?) {
        self.resolver = resolver
        self.owner = owner
    }

    /// Finds types for the definition of a view or table; nil for the statement's own text.
    private func lookup(inDefinitionOf name: String?) -> SQLTypeReferences.Lookup {
        let path: SQLSearchPath =
            (name ?? owner).map(resolver.path(inDefinitionOf:)) ?? resolver.path
        return { parts in (try? path.type(parts)).flatMap(resolver.type) }
    }

    /// Attaches the types that a request uses.
    func resolve(_ request: inout SQLRequest) {
        if resolver.hasTypes { request.resolveTypes(by: lookup(inDefinitionOf:)) }
    }

    /// The types that a view's query names.
    func used(by view: SQLView) -> [SQLNamedType] {
        guard resolver.hasTypes else { return [] }
        return SQLTypeReferences(view.query).resolved(by: lookup(inDefinitionOf: view.name)).types
    }

    /// A view with definitions in place of the types that it names.
    func expanded(in view: SQLView) -> SQLView {
        var view: SQLView = view
        if resolver.hasTypes {
            view.query = SQLTypeReferences(view.query).expanded(
                by: lookup(inDefinitionOf: view.name))
        }
        return view
    }

    /// Whether an expression of the statement names a type.
    func areUsed(in expression: String) -> Bool {
        !SQLTypeReferences(expression).resolved(by: lookup(inDefinitionOf: nil)).types.isEmpty
    }

    /// A `DEFAULT` or `CHECK` as DuckDB has printed it, with definitions in place of the types' stored names.
    ///
    /// Every writer of a table has its expressions evaluated, whatever its search path and its permissions are.
    func expanded(in expression: String) -> String {
        SQLTypeReferences(expression).expanded { $0.count == 1 ? resolver.type($0[0]) : nil }
    }

    /// Notes in each column which named types a statement has defined it with.
    func noted(in fields: [ArrowField], definedBy statement: String) -> [ArrowField] {
        guard resolver.hasTypes else { return fields }
        let types: [[UInt8]: [SQLNamedType]] = SQLTypeReferences(statement).typesOfColumns(
            by: lookup(inDefinitionOf: nil))
        return fields.map { field in
            let names: [String] = types[field.name.sqlKey]?.map(\.name) ?? []
            return names.isEmpty ? field : Self.noting(names, in: field)
        }
    }

    /// The column with a dependency on exactly these types.
    static func noting(_ names: [String], in field: ArrowField) -> ArrowField {
        var writer = JSONWriter()
        writer.array(names) { $0.value($1) }
        var field: ArrowField = field
        field.metadata[metadataKey] = names.isEmpty ? nil : String(buffer: writer.buffer)
        return field
    }

    /// The stored names of the types that a column was defined with.
    static func names(of field: ArrowField) -> [String] {
        field.metadata[metadataKey].flatMap {
            try? JSONDecoder().decode([String].self, from: Data($0.utf8))
        } ?? []
    }
}
