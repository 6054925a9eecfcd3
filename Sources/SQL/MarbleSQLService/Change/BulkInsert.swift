package import MarbleArrow
internal import MarbleDB
internal import MarbleEnvironment
internal import MarbleFlight
internal import MarbleQuery
internal import MarbleSQLProcess
internal import MarbleSQLSyntax

/// Inserts a stream of rows as one statement, which has no effect before `finish`. A stream can't be repeated, so it has one attempt.
package struct BulkInsert: Sendable {
    /// The first row of a batch that the table doesn't accept.
    package struct RefusedRow: Error {
        package let row: Int
        package let cause: any Error
    }

    private static let rowReasons: [ErrorReason] = [
        .duplicateKey, .checkViolation, .notNullViolation, .invalidValue,
    ]

    private let sql: SQLService
    private let transaction: String?
    private let scope: StatementScope
    private let table: DatabaseState.TableOutline

    /// - Parameter name: the parts of the table's name.
    package init(into name: [String], _ session: SQLSession, transaction: String?) async throws {
        let sql = session.sql
        try transaction.map(sql.transaction)?.checkWritable()
        if transaction == nil { try await sql.host.linearizeInterruptibly() }
        let scope =
            if let transaction { try await sql.scope(in: transaction) } else {
                StatementScope(sql.host)
            }
        scope.bufferWrites()
        (self.sql, self.transaction, self.scope) = (sql, transaction, scope)
        table = try await sql.showingOwnNames {
            let path = NameResolver(sql.host, snapshot: scope.olderSnapshot).path
            let stored = try parsing { () throws(SQLError) in try path.existing(name) }
            try StatementAccess(sql.host).require(.writer, table: stored)
            let table = try scope.table(stored)
            try sql.host.database.catalog.views.checkWritable(table.name)
            return table
        }
    }

    package var schema: ArrowSchema { table.schema }

    /// The memory for an input that is decoded in batches of this size.
    package func memory(batchByteCount: Int) throws -> BulkMemory {
        BulkMemory(
            sql.host.memory, rows: ChangeMemory(sql.host, in: try transaction.map(sql.transaction)),
            batchByteCount: batchByteCount)
    }

    /// The columns that the rows lack get their defaults. After an error, the statement must not be finished.
    package func write(_ rows: ArrowRecordBatch) async throws {
        // This also keeps the transaction from expiring.
        _ = try transaction.map(sql.transaction)
        let omitted = schema.fields.filter { rows.schema.index(of: $0.name) == nil }
        var offset = 0
        for given in parts(of: rows, omitting: omitted) {
            let part = try Self.adding(
                nulls: omitted.filter { ColumnDefault($0) == nil }, to: given)
            do { try await add(part) } catch {
                guard Self.isOfRow(error) else { throw await scope.diagnose(error) }
                throw await firstRefusal(in: part, at: offset) ?? error
            }
            offset += part.rowCount
        }
    }

    /// Commits the rows, or adds them to the transaction.
    ///
    /// - Parameter identity: the caller's permissions now.
    package func finish(hasRows: Bool, as identity: SQLIdentity?) async throws {
        if !QualifiedName.isTemporary(table.name) {
            try TableAccess(identity, sql.host.database)
                .require(.writer, table: table.name, for: "writing rows")
        }
        guard transaction == nil else {
            guard try scope.install(hasRowsOfStatement: hasRows) else {
                throw SQLTransactions.notOpen
            }
            return
        }
        try await sql.showingOwnNames {
            if let commit = try await scope.commit() { _ = try await sql.host.commit(commit) }
        }
    }

    /// Parts that the scope writes completely or not at all, and that stay small once they have all columns.
    private func parts(of rows: ArrowRecordBatch, omitting omitted: [ArrowField])
        -> [ArrowRecordBatch]
    {
        let byteCountMax = sql.host.database.drafting.partByteCount
        let addedByteCount = omitted.reduce(1) { sum, field in
            // The size of a computed string or list is unknown.
            let margin = field.type.byteWidth == nil && ColumnDefault(field) != nil ? 256 : 0
            return sum + field.type.nullByteCount + margin
                + (field.defaultExpression?.utf8.count ?? 0)
        }
        let step = max(byteCountMax / 2 / addedByteCount, 1)
        return stride(from: 0, to: rows.rowCount, by: step).flatMap {
            rows.slice(offset: $0, length: min(step, rows.rowCount - $0)).parts(
                byteCountMax: byteCountMax)
        }
    }

    /// A write refuses rows that have only their key, and a missing `NOT NULL` column must fail as a null does.
    private static func adding(nulls fields: [ArrowField], to rows: ArrowRecordBatch) throws
        -> ArrowRecordBatch
    {
        let nulls = try fields.map { field in
            let column = ArrowColumnBuilder(field.type, expectedCount: rows.rowCount)
            for _ in 0..<rows.rowCount { column.appendNull() }
            return try column.makeArray()
        }
        let added = fields.map { ArrowField($0.name, $0.type, metadata: $0.metadata) }
        return try ArrowRecordBatch(
            schema: ArrowSchema(rows.schema.fields + added), columns: rows.columns + nulls)
    }

    private func add(_ rows: ArrowRecordBatch) async throws {
        _ = try await sql.showingOwnNames { try await scope.write(rows, .insert, to: table) }
    }

    private static func isOfRow(_ error: any Error) -> Bool {
        error.knownStatus.map { status in rowReasons.contains { $0 == status.reason } } ?? false
    }

    /// Finds the row by bisection. The rows before it are written, because it may repeat one of their keys.
    private func firstRefusal(in rows: ArrowRecordBatch, at offset: Int) async -> RefusedRow? {
        var suspects = 0..<rows.rowCount
        while !suspects.isEmpty {
            let half = suspects.prefix((suspects.count + 1) / 2)
            do {
                try await add(rows.slice(offset: half.lowerBound, length: half.count))
                suspects.removeFirst(half.count)
            } catch {
                guard Self.isOfRow(error) else { return nil }
                if half.count == 1 {
                    return RefusedRow(row: offset + half.lowerBound, cause: error)
                }
                suspects = half
            }
        }
        return nil
    }
}

extension ArrowType {
    /// About how much even a null occupies.
    package var nullByteCount: Int {
        let null = ArrowColumnBuilder(self)
        null.appendNull()
        return max((try? null.makeArray())?.byteCount ?? 0, 1)
    }
}
