internal import Foundation
internal import MarbleArrow
internal import MarbleArrowNIO
internal import MarbleDB
internal import MarbleFlight
internal import MarbleSQLProcess
internal import MarbleSQLSyntax
internal import NIOCore

/// Refuses a change of types after which a materialized view would differ from its query.
///
/// A view stores its literals as `LiteralTyping` has spelled them for the types at its creation.
struct LiteralCheck {
    let view: MaterializedView
    let sql: SQLService

    private var catalog: SharedCatalog { sql.host.database.catalog }

    /// - Parameters:
    ///   - schemas: the columns that some sources are about to get, by their names.
    ///   - definition: an ordinary view in the query that is about to be replaced.
    func run(schemas: [String: ArrowSchema], definition: SQLView?) async throws {
        let stored = try StoredQuery(view, ViewProgram(view), objects: catalog.objects) {
            try catalog.outline(of: $0).schema
        }
        let strings: [String] = stored.queries.filter { $0.name.sqlKey != definition?.name.sqlKey }
            .flatMap { SQLTableUse($0.query).strings }
        guard !strings.isEmpty else { return }
        for source in view.sources {
            guard let schema = schemas[source.table] else { continue }
            let fields: [ArrowField] = try catalog.outline(of: source.table).schema.fields
            try check(strings, from: fields.filter { source.columns.contains($0.name) }, to: schema)
        }
        guard let definition, let old = catalog.objects.object(.view, named: definition.name) else {
            return
        }
        let new: ViewDefinition = try await ViewBinder(sql: sql).definition(of: definition)
        try check(
            strings, from: Self.schema(of: ViewDefinition(old)).fields, to: Self.schema(of: new))
    }

    private func check(_ strings: [String], from fields: [ArrowField], to schema: ArrowSchema)
        throws(FlightError)
    {
        for old in fields {
            guard let new = schema.fields.first(where: { $0.name.sqlKey == old.name.sqlKey }),
                let text = strings.first(where: {
                    LiteralTyping.mayChangeMeaning(of: $0, from: old, to: new)
                })
            else { continue }
            throw FlightError(
                .failedPrecondition,
                "its literal \(String(text.prefix(64)).sqlText) may have another meaning for the new type of column \"\(old.name)\""
            )
        }
    }

    private static func schema(of definition: ViewDefinition) throws -> ArrowSchema {
        try ArrowIPC.decodeEncapsulatedSchema(ArrowBuffer(ByteBuffer(bytes: definition.schema)))
    }
}
