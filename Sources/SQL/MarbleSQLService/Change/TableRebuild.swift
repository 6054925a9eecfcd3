internal import MarbleArrow
internal import MarbleDB
internal import MarbleFlight

/// Gives a table a definition that needs its rows to be written again. They are copied into a staging table, which then replaces
/// the table, so their number isn't limited. If it is written or altered meanwhile, the copy is repeated while writes wait.
struct TableRebuild: Sendable {
    let sql: SQLService

    private var host: any SQLHost { sql.host }

    /// - Parameter define: derives the new definition from the table, in each attempt. New columns get their defaults.
    func run(
        _ name: String, define: (DatabaseState.TableOutline) async throws -> ProposedTable
    ) async throws {
        // An older leader can't validate the table's options.
        try host.require(.sqlObjects, for: "this change copies table \"\(name)\", which")
        let publication = TablePublication(sql: sql, name: name, isReplacing: true, keepsRows: true)
        _ = try await publication.run { stagingTable, scope in
            let state: DatabaseState = try await scope.snapshot(of: [name])
            let table: DatabaseState.TableOutline = try scope.table(name)
            scope.recordScan(of: table, condition: nil)
            scope.recordSettings(of: table)
            let definition = try await define(table)
            try await host.apply(definition.creation(as: stagingTable))
            let columns = definition.conversion == nil ? table.schema : definition.schema
            return try await host.load(into: stagingTable, operation: .insert) { send in
                try await send(FlightData(schema: ArrowSchema(columns.fields)))
                try await SnapshotRows(state, of: host.database)
                    .scan(ScanRequest(table: table.name)) { rows in
                        let batch: ArrowRecordBatch = try await definition.conversion?(rows) ?? rows
                        for part in batch.parts(byteCountMax: host.database.drafting.partByteCount)
                        { try await send(FlightData(batch: part)) }
                    }
            }
        }
    }
}
