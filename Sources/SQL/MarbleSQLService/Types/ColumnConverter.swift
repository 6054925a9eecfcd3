package import MarbleArrow
internal import MarbleDB
internal import MarbleFlight
internal import MarbleQuery

/// Gives a column another type by lossless conversions, with the node's own permissions.
package struct ColumnConverter: Sendable {
    private let sql: SQLService

    package init(host: any SQLHost, resources: SQLResources) {
        var host: any SQLHost = host
        host.access = TableAccess(nil, host.database)
        sql = SQLService(host: host, resources: resources)
    }

    /// Throws an error with the reason `tableAltered` if the column isn't `old`.
    ///
    /// - Parameters:
    ///   - steps: the definitions that the column's values pass through, ending with the new one.
    ///   - didChange: follows each change of the table, and receives its earlier ID.
    package func convert(
        _ old: ArrowField, of name: String, through steps: [ArrowField],
        didChange: (UInt64) async -> Void
    ) async throws {
        guard let new = steps.last else { return }
        let table = try sql.table(name)
        let schema = try Self.schema(of: table, replacing: old, by: new)
        if !old.type.matches(new.type) { try Self.checkIsFree(old, in: table) }
        let readers = FollowingViews(sql: sql, relation: name)
        await readers.releaseUnusedColumns { $0 == old.name }
        try await readers.check(schema: schema)
        // A view must not be rebuilt for an intermediate type.
        let isRead = sql.host.database.catalog.views.readers(of: name).contains { view in
            view.sources.contains { $0.table == name && $0.columns.contains(old.name) }
        }
        let first = try CatalogChange.alter(
            table, to: Self.schema(of: table, replacing: old, by: steps[0]))
        guard steps.count == 1 || !isRead, (try? first.check(in: sql.host.database)) != nil else {
            return try await didChange(copy(name, converting: old, through: steps))
        }
        for (before, after) in zip([old] + steps, steps) {
            let current = try sql.table(name)
            // Unlike the ID of an outline, this one survives the assignment of a type to nulls.
            let id = try sql.host.database.table(named: name).id
            try await sql.host.apply(
                .alter(current, to: Self.schema(of: current, replacing: before, by: after)))
            try await sql.host.linearize()
            await didChange(id)
        }
    }

    /// The replicas don't convert a large table, or a column with an index or a constraint. Returns the earlier ID.
    private func copy(_ name: String, converting old: ArrowField, through steps: [ArrowField])
        async throws -> UInt64
    {
        var id: UInt64 = 0
        try await TableRebuild(sql: sql).run(name) { [sql] table in
            id = try sql.host.database.table(named: name).id
            let fields = try Self.schema(of: table, replacing: old, by: steps.last ?? old).fields
            var definition = try ProposedTable(rebuilding: table, fields)
            definition.conversion = { rows in
                let columns = try zip(table.schema.fields, rows.columns).map { field, values in
                    try (field == old ? steps : []).reduce(values) {
                        try $1.converted($0, byteCountMax: sql.host.statementByteCountMax)
                    }
                }
                return try ArrowRecordBatch(
                    schema: ArrowSchema(fields.map { ArrowField($0.name, $0.type) }),
                    columns: columns)
            }
            return definition
        }
        try await sql.host.linearize()
        return id
    }

    private static func checkIsFree(_ column: ArrowField, in table: DatabaseState.TableOutline)
        throws
    {
        let fixed =
            table.primaryKey + table.schema.generationColumns
            + table.options.checks.flatMap(\.columns)
        guard fixed.contains(column.name) || column.metadata[NamedTypes.metadataKey] != nil else {
            return
        }
        throw FlightError(
            .failedPrecondition,
            "the primary key, a check, a generated column or a named type depends on its type",
            reason: .objectInUse)
    }

    private static func schema(
        of table: DatabaseState.TableOutline, replacing old: ArrowField, by new: ArrowField
    ) throws -> ArrowSchema {
        guard table.schema.fields.contains(old) else { throw StatementScope.altered(table.name) }
        return ArrowSchema(
            table.schema.fields.map { $0 == old ? new : $0 }, metadata: table.schema.metadata)
    }
}
