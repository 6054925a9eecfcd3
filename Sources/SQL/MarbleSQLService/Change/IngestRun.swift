internal import MarbleArrow
internal import MarbleDB
internal import MarbleEnvironment
package import MarbleFlight
internal import MarbleSQLProcess
internal import MarbleSQLSyntax
internal import NIOCore

/// Bulk ingestion: creates a table from an Arrow stream, appends the stream to a table, or replaces a table by it.
package struct IngestRun: Sendable {
    /// Sends the messages of a stream.
    private typealias Producer = (_ send: (FlightData) async throws -> Void) async throws -> Void

    let sql: SQLService
    /// Has the table's stored name.
    let ingest: IngestRequest
    /// The transaction that ADBC's driver has open, and doesn't name in an ingestion.
    let driverTransaction: String?

    /// Finds the table that an ingestion names. Only a temporary ingestion, or the catalog `temp`, reaches a temporary table.
    package init(
        _ session: SQLSession, ingest: IngestRequest, driverTransaction: String?
    ) async throws {
        try session.caller.checkSession(isSettingUp: ingest.isTemporary, isQualified: false)
        try await session.sql.host.linearizeInterruptibly()
        let sql = ingest.isTemporary ? try session.sql.withSession() : session.sql
        let path: SQLSearchPath = sql.resolver.path
        let parts: [String] = ingest.qualifiers + [ingest.table]
        var resolved: IngestRequest = ingest
        resolved.table = try parsing { () throws(SQLError) in
            if !ingest.isTemporary,
                ingest.qualifiers.first?.sqlKey == SQLCatalog.temporaryName.sqlKey
            {
                try path.written(parts, isReplaced: ingest.ifThere == .replace)
            } else {
                try path.created(parts, isTemporary: ingest.isTemporary, acceptsStored: true)
            }
        }
        (self.sql, self.ingest, self.driverTransaction) = (sql, resolved, driverTransaction)
    }

    /// - Returns: how many rows were written.
    package func perform(_ messages: some AsyncSequence<FlightData, any Error>) async throws
        -> Int64
    {
        let access = ArrowSchemaAccess(sql.host.access)
        let permitted = messages.map { (message: FlightData) throws -> FlightData in
            try access.checkSequences(in: message.dataHeader, of: nil)
            var message: FlightData = message
            if let schema = access.filtered(message.dataHeader) { message.dataHeader = schema }
            return message
        }
        return try await sql.showingOwnNames { try await write(permitted) }
    }

    private func write(_ messages: some AsyncSequence<FlightData, any Error>) async throws -> Int64
    {
        try await sql.authorize {
            try $0.require(.writer, table: ingest.table, for: "writing rows")
        }
        let transaction = try (ingest.transaction ?? driverTransaction).map(sql.transaction)
        try transaction?.checkWritable()
        let isThere = (try? sql.host.database.table(named: ingest.table)) != nil
        if !isThere, let other = try? sql.table(ingest.table) {
            throw SQLService.tableExists(other.name, wanted: ingest.table)
        }
        // A client that has run a changing statement has to commit anyway. Any other may rely on an immediate commit.
        let joined = isNamed || transaction?.hasChangingStatement == true ? transaction : nil
        var hasSchema: Bool = false
        func forward(_ send: (FlightData) async throws -> Void) async throws {
            for try await data in messages {
                if data.dataHeader.readableBytes > 0 { hasSchema = true }
                try await send(data)
            }
        }
        switch (isThere, ingest.ifThere, ingest.ifMissing) {
        case (true, .fail, _), (true, .unspecified, .create):
            throw FlightError(
                .alreadyExists,
                "table \"\(ingest.table)\" exists already; append to it, or replace it",
                reason: .tableExists)
        case (false, _, .fail):
            throw FlightError(
                .notFound, "there is no table \"\(ingest.table)\" to append to",
                reason: .tableNotFound)
        case (true, .replace, _):
            try sql.host.access.require(.admin, table: ingest.table, for: "replacing a table")
            let rowCount: Int64 = try await define(in: transaction) { try await replace(forward) }
            if let joined, !isNamed, !isTemporary {
                joined.noteIrreversibleIngestion(into: ingest.table)
                // The transaction's changes of the table go with the rows that were replaced.
                joined.adopt { _ = $0.splitOff([ingest.table]) }
                try await adoptIfMissing(in: joined)
            }
            return rowCount
        case (true, _, _):
            guard let joined else {
                // The driver's transaction is to see these rows, like those that the table was created with.
                if isTemporary { break }
                try await mark(transaction)
                // Even a stream that fails may have committed its first batches.
                defer {
                    transaction?.noteLastingEffect(LastingEffects.ingestion(into: ingest.table))
                }
                return try await load(forward)
            }
            return try await append(
                messages, in: joined, mayCommitAlone: !isNamed && !joined.depends(on: ingest.table))
        case (false, _, _):
            try TemporaryLimits.checkRoom(for: ingest.table, in: sql)
            if let joined, !isNamed, !isTemporary {
                return try await append(
                    messages, in: joined, mayCommitAlone: true, createsTable: true)
            }
        }
        return try await define(in: transaction) {
            do { return try await load(forward) } catch  where hasSchema && !isTemporary {
                throw failure(error, afterCreatingIn: transaction)
            }
        }
    }

    /// The error of a stream whose schema may have created the table, which then remains.
    private func failure(_ error: any Error, afterCreatingIn transaction: SQLTransaction?)
        -> any Error
    {
        let effect: String = LastingEffects.creation(of: ingest.table)
        transaction?.noteLastingEffect(effect)
        let status: FlightError = sql.host.status(of: error)
        let isRepeatable: Bool = ingest.ifThere == .append || ingest.ifThere == .replace
        return status.reason == .overloaded && !isRepeatable ? status.afterEffect(effect) : error
    }

    /// Whether the ingestion names its transaction.
    private var isNamed: Bool { ingest.transaction != nil }
    private var isTemporary: Bool { QualifiedName.isTemporary(ingest.table) }

    /// Precedes each write that bypasses the transaction.
    private func mark(_ transaction: SQLTransaction?) async throws {
        if !isTemporary { try await EffectMarking(sql: sql).mark(transaction) }
    }

    /// Runs `body` as DDL, which commits only a transaction that the ingestion names.
    private func define(in transaction: SQLTransaction?, _ body: () async throws -> Int64)
        async throws -> Int64
    {
        try await DefinitionRun(sql: sql, transaction: transaction)
            .perform(TemporaryDefinition(creating: ingest.table)) { service in
                try await mark(transaction)
                if isNamed { try await service.commitImplicitly(transaction) }
                let rowCount = try await body()
                if isTemporary {
                    // An append builds on the table's rows, which in a retry would include its own.
                    if ingest.ifThere == .append { transaction?.noteReads(of: [ingest.table]) }
                    transaction?.note(.create, of: ingest.table, isApplied: true)
                } else {
                    transaction?.noteLastingEffect(LastingEffects.ingestion(into: ingest.table))
                }
                return rowCount
            }
    }

    private func replace(_ produce: Producer) async throws -> Int64 {
        let publication = TablePublication(sql: sql, name: ingest.table, isReplacing: true)
        // The stream can be read only once. Since nothing else is read, only a dropped staging table leads to a retry.
        var isRead = false
        return try await publication.run { stagingTable, _ in
            guard !exchange(&isRead, with: true) else {
                throw FlightError(
                    .aborted,
                    "table \"\(ingest.table)\" wasn't replaced, because the staged rows were discarded; ingest them again"
                )
            }
            return try await load(into: stagingTable, produce)
        }
    }

    /// Adds the table to a transaction's snapshot, unless that has a table with its name.
    private func adoptIfMissing(in transaction: SQLTransaction) async throws {
        try await sql.host.linearize()
        let later: DatabaseState = try await sql.host.state(of: [ingest.table]).byOwnNames
        transaction.adopt { $0.adopt(newTable: ingest.table, from: later) }
    }

    /// Whether a stream commits on its own, because the driver's transaction lacks the definition that it needs. If statements
    /// have changed rows, it fails instead, since the program then expects both to be atomic.
    private func bypasses(_ transaction: SQLTransaction, with stream: ArrowSchema) -> Bool {
        guard !isNamed, !isTemporary, !transaction.hasRowsOfStatements,
            let table = try? sql.host.database.catalog.outline(of: ingest.table)
        else { return false }
        // The leader would take the rows of an earlier such ingestion for a conflict.
        if transaction.irreversibleTables.contains(ingest.table) { return true }
        if let snapshot = transaction.snapshot,
            (try? snapshot.outline(of: ingest.table))?.id != table.id
        {
            return true
        }
        // Only a stream outside a transaction can add a column, or give one its first type.
        return stream.fields.contains { field in
            guard let position = table.schema.index(of: field.name) else {
                return table.options.addsColumns
            }
            return table.schema.fields[position].type == .null && field.type != .null
        }
    }

    private func load(into stagingTable: String? = nil, _ produce: Producer) async throws -> Int64 {
        try await sql.host.load(into: stagingTable ?? ingest.table, operation: .upsert, produce)
    }

    /// Adds all rows of a stream to a transaction, or none.
    ///
    /// - Parameter mayCommitAlone: whether a stream that exceeds the transaction's limit is written outside of it.
    private func append(
        _ messages: some AsyncSequence<FlightData, any Error>, in transaction: SQLTransaction,
        mayCommitAlone: Bool, createsTable: Bool = false
    ) async throws -> Int64 {
        let isLimited: Bool = sql.host.database.drafting.thresholdByteCount == nil
        let byteCountMax: Int =
            DatabaseTransaction.byteCountMax - (isLimited ? transaction.byteCount : 0)
        var iterator = messages.makeAsyncIterator()
        let memory: MemoryReservation = sql.host.memory.reservation(for: .transaction)
        defer { memory.release() }
        var stream = BufferedRows(byteCountMax: byteCountMax, reservation: memory)
        var isMissing: Bool = createsTable
        /// Passes on the whole stream, beginning with the messages that are buffered.
        func replay(_ send: (FlightData) async throws -> Void) async throws {
            for data in stream.messages { try await send(data) }
            while let data = try await iterator.next(isolation: #isolation) { try await send(data) }
        }
        while let data = try await iterator.next(isolation: #isolation) {
            if isMissing, data.dataHeader.readableBytes > 0 {
                // The creation of the table can't be rolled back.
                try await mark(transaction)
                do { _ = try await load { try await $0(data) } } catch {
                    throw failure(error, afterCreatingIn: transaction)
                }
                transaction.noteLastingEffect("an ingestion had created table \"\(ingest.table)\"")
                try await adoptIfMissing(in: transaction)
                isMissing = false
            }
            let hadSchema: Bool = stream.schema != nil
            let fits: Bool = try await stream.append(data)
            if !hadSchema, let schema = stream.schema, bypasses(transaction, with: schema) {
                try await mark(transaction)
                transaction.noteIrreversibleIngestion(into: ingest.table)
                // Rows that were ingested earlier come first, and would conflict with new columns.
                try await sql.commit([ingest.table], of: transaction)
                let rowCount = try await load(replay)
                try await adoptIfMissing(in: transaction)
                return rowCount
            }
            if fits { continue }
            guard isLimited else { return try await append(in: transaction, replay) }
            guard mayCommitAlone else {
                throw FlightError(
                    .resourceExhausted,
                    "the transaction would change more than \(byteText(DatabaseTransaction.byteCountMax)) of rows, which is the limit; ingest the rows outside a transaction, or use the mode replace"
                )
            }
            try await mark(transaction)
            if !isTemporary { transaction.noteIrreversibleIngestion(into: ingest.table) }
            return try await load(replay)
        }
        return try await append(to: transaction) { write in
            for rows in stream.batches { try await write(rows) }
        }
    }

    /// The same for a stream that doesn't fit into memory, and so can't be repeated.
    private func append(in transaction: SQLTransaction, _ produce: Producer) async throws -> Int64 {
        var isRead: Bool = false
        return try await append(to: transaction) { write in
            guard !exchange(&isRead, with: true) else {
                throw FlightError(
                    .failedPrecondition,
                    "no rows were ingested, because another statement of the transaction ran at the same time; ingest them again"
                )
            }
            var decoder = UploadDecoder(sql.host.memory.reservation(for: .transaction))
            try await produce { data in
                let rows: ArrowRecordBatch? = try await decoder.decode(
                    data, byteCountMax: sql.host.statementByteCountMax,
                    keptByteCount: data.byteCount)
                if let rows { try await write(rows) }
            }
        }
    }

    /// Adds the rows that `produce` writes to a transaction, as one statement. It is called again for each attempt.
    private func append(
        to transaction: SQLTransaction,
        _ produce: (_ write: @escaping (ArrowRecordBatch) async throws -> Void) async throws -> Void
    ) async throws -> Int64 {
        try await ChangeRun(sql: sql).write(in: transaction.name, isIngestion: true) { scope in
            let table = try scope.table(ingest.table)
            var rowCount = 0
            try await produce {
                rowCount += try await scope.write($0, .upsert, to: table, dropsLateRows: true) ?? 0
            }
            return SQLChangeResult(rowCount: Int64(rowCount))
        }.rowCount ?? 0
    }
}
