internal import MarbleArrow
internal import MarbleFlight
internal import MarblePostgresValues
internal import MarbleQuery
internal import MarbleSQLService
internal import MarbleSQLSyntax
internal import NIOCore

/// Exchanges the messages of a `COPY`, up to its `CommandComplete`.
struct CopyRun {
    private static let flushByteCount: Int = 128 << 10

    private let statement: CopyStatement
    private let context: StatementContext

    init(_ statement: CopyStatement, _ context: StatementContext) {
        (self.statement, self.context) = (statement, context)
    }

    private var connection: ClientConnection { context.connection }

    /// Returns the number of rows.
    func perform() async throws -> Int64 {
        switch statement.transfer {
        case .intoTable(let table, let columns): return try await load(table, columns)
        case .fromTable(let table, let columns):
            return try await send(context.query(query(of: table, columns)))
        case .fromQuery(let sql): return try await send(context.query(sql))
        case .fromSubscription(let subscribe):
            let subscription = try await Subscription(subscribe, context)
            return try await send((subscription.schema, subscription))
        }
    }

    /// The columns that a list selects. Generated columns are omitted in both directions, so that the output can be loaded.
    private func copied(_ names: [String], of schema: ArrowSchema) throws -> ArrowSchema {
        if names.isEmpty { return ArrowSchema(schema.fields.filter { $0.generation == nil }) }
        let selected = schema.select(try schema.positions(ofWritten: names, in: "the table"))
        guard let generated = selected.generatedFields.first else {
            return ArrowSchema(selected.fields)
        }
        throw WireError(
            .invalidColumnReference, "column \"\(generated.name)\" is generated; omit it from COPY")
    }

    private func writeResponse(_ type: Unicode.Scalar, for schema: ArrowSchema) throws {
        guard let count = Int16(exactly: schema.fields.count), count > 0 else {
            throw WireError(
                .featureNotSupported,
                "COPY requires 1 to \(Int16.max) columns")
        }
        let format = statement.options.valueFormat.rawValue
        connection.output.writeMessage(type) { body in
            body.writeMultipleIntegers(Int8(format), count)
            for _ in 0..<count { body.writeInteger(format) }
        }
    }

    // MARK: To the client

    private func query(of table: [String], _ columns: [String]) async throws -> String {
        var schema: ArrowSchema?
        do { schema = try await NamedTable(table, context.session)?.schema } catch {
            // Only the query finds the catalog's tables by their unqualified names.
            guard WireError(error).state == .undefinedTable else { throw error }
        }
        let names = try schema.map { try copied(columns, of: $0).fields.map(\.name) } ?? columns
        let source = table.map(\.sqlName).joined(separator: ".")
        return "SELECT \(names.isEmpty ? "*" : names.sqlList) FROM \(source)"
    }

    private func send(_ result: (schema: ArrowSchema, rows: any RowSource)) async throws -> Int64 {
        var encoder = try CopyEncoder(result.schema, statement.options, style: context.style)
        try writeResponse("H", for: result.schema)
        encoder.writeStart(to: &connection.output)
        var rowCount = 0
        _ = try await result.rows.fetch(rowCountMax: nil) { rows in
            for part in rows.parts(byteCountMax: Self.flushByteCount) {
                let wide = try WideRow.reserve(part, from: context.session.host.memory)
                defer { wide?.release() }
                try encoder.write(part, to: &connection.output)
                if connection.output.readableBytes >= Self.flushByteCount {
                    try await connection.flush()
                }
            }
            rowCount += rows.rowCount
        }
        encoder.writeEnd(to: &connection.output)
        connection.output.writeMessage("c")
        return Int64(rowCount)
    }

    // MARK: From the client

    private func load(_ table: [String], _ columns: [String]) async throws -> Int64 {
        let insert = try await BulkInsert(
            into: table, context.session, transaction: context.transaction)
        let schema = try copied(columns, of: insert.schema)
        var decoder = try CopyDecoder(
            table: table.last ?? "", schema, statement.options, style: context.style)
        try writeResponse("G", for: schema)
        try await connection.flush()
        let rowCount = try await RunningStatements.interruptibly {
            try await receive(with: &decoder, into: insert)
        }
        try await insert.finish(hasRows: rowCount > 0, as: connection.identity())
        return Int64(rowCount)
    }

    private func receive(with decoder: inout CopyDecoder, into insert: BulkInsert) async throws
        -> Int
    {
        var rowCount = 0
        var memory = try insert.memory(batchByteCount: CopyDecoder.batchByteCount)
        func write(_ batch: CopyRows.Batch) async throws {
            do { try await insert.write(batch.rows) } catch let refused as BulkInsert.RefusedRow {
                throw decoder.locating(refused.cause, line: batch.lines[refused.row])
            }
            rowCount += batch.rows.rowCount
        }
        while let message = try await connection.next() {
            try Task.checkCancellation()
            switch message {
            case .copyData(var data):
                if memory.receive(data.readableBytes, buffered: decoder.byteCount) {
                    try await memory.reserve()
                }
                while let batch = try decoder.read(&data) { try await write(batch) }
            case .copyDone:
                try await write(decoder.finish())
                return rowCount
            case .copyFail(let cause):
                throw WireError(.queryCanceled, "COPY from stdin failed: \(cause)")
            // A driver sends these after `Execute`, before it knows that the statement is a `COPY`.
            case .flush, .sync: continue
            case .invalid(let error, _), .copyRefused(let error): throw error
            default:
                throw WireError(.protocolViolation, "expected CopyData, CopyDone or CopyFail")
            }
        }
        throw WireError(.connectionFailure, "the connection ended during COPY, which wrote no rows")
    }
}
