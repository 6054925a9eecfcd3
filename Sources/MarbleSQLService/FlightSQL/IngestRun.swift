internal import MarbleArrow
internal import MarbleDB
internal import MarbleFlight
internal import MarbleSQL

/// Flight SQL's bulk ingestion: creates a table from an Arrow stream, appends the stream to a table, or replaces a table by it.
struct IngestRun: Sendable {
    let sql: SQLService
    let ingest: FlightSQLIngest
    let context: FlightCallContext

    /// - Returns: how many rows were written.
    func perform(_ messages: some AsyncSequence<FlightData, any Error>) async throws -> Int64 {
        try context.require(.writer, for: "writing rows")
        guard !ingest.isTemporary else {
            throw FlightError(.unimplemented, "there are no temporary tables")
        }
        let transaction = try ingest.transaction.map { try sql.resources.transactions.find($0) }
        try transaction?.checkWritable()
        try await sql.host.linearize()
        let isThere = (try? sql.host.database.table(named: ingest.table)) != nil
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
            try context.require(.admin, for: "replacing a table")
            try await sql.commitImplicitly(transaction, context)
            let publication = TablePublication(
                host: sql.host, name: ingest.table, isReplacing: true, context: context)
            // The stream can be read only once. Since nothing else is read, only a dropped staging table leads to a retry.
            var isRead = false
            return try await publication.run { stagingTable, _ in
                guard !isRead else {
                    throw FlightError(
                        .aborted,
                        "table \"\(ingest.table)\" wasn't replaced, because the staged rows were discarded; ingest them again"
                    )
                }
                isRead = true
                return try await load(messages, into: stagingTable)
            }
        case (true, _, _):
            guard let transaction else { return try await load(messages, into: ingest.table) }
            return try await append(messages, in: transaction)
        case (false, _, _):
            // Creating the table is DDL.
            try await sql.commitImplicitly(transaction, context)
            return try await load(messages, into: ingest.table)
        }
    }

    private func load(
        _ messages: some AsyncSequence<FlightData, any Error>, into table: String
    ) async throws -> Int64 {
        try await sql.host.load(into: table) { send in
            for try await data in messages { try await send(data) }
        }
    }

    /// Adds all rows of a stream to a transaction, or none.
    private func append(
        _ messages: some AsyncSequence<FlightData, any Error>, in transaction: SQLTransaction
    ) async throws -> Int64 {
        let byteCountMax = DatabaseTransaction.byteCountMax
        var decoder = FlightBatchDecoder()
        var batches: [ArrowRecordBatch] = []
        var byteCount = 0
        for try await data in messages {
            guard let rows = try decoder.decode(data), rows.rowCount > 0 else { continue }
            let plain = try rows.decodingDictionaries(byteCountMax: byteCountMax)
            byteCount += plain.byteCount
            guard byteCount <= byteCountMax else {
                throw FlightError(
                    .resourceExhausted,
                    "the transaction would change more than \(byteCountMax) bytes of rows, which is the limit; ingest the rows outside a transaction"
                )
            }
            batches.append(plain)
        }
        return try await sql.write(in: transaction.name, context) { scope in
            let table = try scope.table(ingest.table)
            var rowCount = 0
            for rows in batches { rowCount += try scope.write(rows, .upsert, to: table) ?? 0 }
            return SQLChangeResult(rowCount: Int64(rowCount))
        }.rowCount ?? 0
    }
}
