internal import MarbleArrow
package import MarbleDB
internal import MarbleFlight

/// Adds the changes of `write_tables` to an open transaction, as one statement.
package struct TransactionWrites: Sendable {
    private let sql: SQLService

    package init(_ session: SQLSession) { sql = session.sql }

    /// Returns how many rows were changed. The caller has checked the permissions.
    package func add(
        _ writes: [TableWrite], _ extras: WriteExtras, to name: String
    ) async throws -> Int64 {
        try await sql.guardingRetries(of: name) { try await write(writes, extras, in: name) }
    }

    private func write(_ writes: [TableWrite], _ extras: WriteExtras, in name: String) async throws
        -> Int64
    {
        try sql.transaction(name).checkWritable()
        return try await ChangeRun(sql: sql).write(in: name) { scope in
            // Unlike SQL, the action takes only exact names.
            func table(_ name: String) throws -> DatabaseState.TableOutline {
                let table: DatabaseState.TableOutline = try scope.table(name)
                guard table.name.exact == name.exact else {
                    throw FlightError(
                        .notFound, "there is no table \"\(name)\"", reason: .tableNotFound)
                }
                return table
            }
            var rowCount: Int = 0
            for name in extras.truncated { rowCount += try await scope.empty(table(name)) }
            for write in writes {
                let table: DatabaseState.TableOutline = try table(write.table)
                guard
                    !write.deletesIdentical
                        || table.primaryKey.isEmpty && table.partitionBy == nil
                            && write.rows.schema.fields.map(\.name)
                                == table.schema.fields.map(\.name)
                else {
                    throw FlightError(
                        .failedPrecondition,
                        "delete_identical requires that table \"\(table.name)\" has neither a primary key nor partitioning, and that the rows have all its columns in order"
                    )
                }
                guard
                    write.operation != .delete || !table.primaryKey.isEmpty
                        || write.deletesIdentical
                else {
                    throw FlightError(
                        .failedPrecondition,
                        "table \"\(table.name)\" has no primary key, so only SQL can delete its rows",
                        reason: .noPrimaryKey)
                }
                rowCount +=
                    try await scope.write(
                        write.rows, write.operation, to: table, dropsLateRows: true) ?? 0
            }
            if !extras.positions.isEmpty { try await scope.modify { try $0.set(extras.positions) } }
            return SQLChangeResult(rowCount: Int64(rowCount))
        }.rowCount ?? 0
    }
}
