internal import MarbleArrow
internal import MarbleDB
internal import MarbleEngine
internal import MarbleEnvironment
internal import MarbleFiles
internal import MarbleFlight
internal import MarbleJSON
internal import MarbleSQLService
internal import NIOCore

/// Converts the body of a permitted request to rows, and writes them in one commit.
struct Upload: Sendable {
    private static let attemptCountMax: Int = 10
    /// After these errors, nothing was written.
    private static let refusalCodes: [FlightStatusCode] = [
        .invalidArgument, .failedPrecondition, .notFound, .alreadyExists,
    ]

    let request: UploadRequest
    let caller: FlightIdentity?
    /// The stored name.
    let table: String
    let body: ImportBody
    let key: IdempotencyKey?
    let resources: ReadingResources
    let memory: UploadMemory
    let engine: Engine

    private var definition: TableDescription? { try? engine.node.database.table(named: table) }

    /// Returns the body of the response. The caller linearizes first.
    func run() async throws -> ByteBuffer {
        if let response = try await duplicateResponse() { return response }
        let bodyByteCount: Int = memory.usedByteCount
        var attemptCount = 0
        while true {
            attemptCount += 1
            let known = definition
            // This covers the strings in the rows, and the parser's chunks of the text.
            try memory.use(bodyByteCount + body.bytes.count * 3 / 2)
            let rows = try await resources.run { try await self.rows(for: known) }
            try memory.useForRows(byteCount: rows.batch.byteCount, after: bodyByteCount)
            do {
                let index = try await write(rows.batch, to: known)
                let warnings: [String] = known == nil ? await nameWarnings() : []
                return response(
                    rowCount: rows.batch.rowCount, index: index, isDuplicate: false,
                    notes: warnings + rows.notes)
            } catch  where Self.refusalCodes.contains(FlightError(answering: error).code) {
                // A concurrent request may have used the key, or created or altered the table.
                try await engine.node.barrier.linearize()
                if let response = try await duplicateResponse() { return response }
                let isRedefined = definition?.id != known?.id || definition?.schema != known?.schema
                guard isRedefined, attemptCount < Self.attemptCountMax else { throw error }
            }
        }
    }

    /// Another node may have created the table in another case at the same time. The rows are committed, so this must not fail.
    private func nameWarnings() async -> [String] {
        _ = try? await engine.node.barrier.linearize()
        let database = engine.node.database
        guard let flaw = MisleadingTableName(table, in: database.catalog),
            case .resembles(let other) = flaw,
            TableAccess(caller, database).allows(.reader, table: other)
        else { return [] }
        return ["warning: table \(JSONValue.quoted(table)) is new, and \(flaw.explanation)"]
    }

    private func rows(for known: TableDescription?) async throws -> ImportBody.Rows {
        let options = Dictionary(
            uniqueKeysWithValues: (known?.options.texts ?? [:]).map { ($0.rawValue, $1) })
        var rows: ImportBody.Rows
        if request.isRaw {
            let row = RawRow(
                request: request, body: body,
                microseconds: engine.node.runtime.wallTime.microseconds)
            rows = ImportBody.Rows(batch: try row.batch(for: known?.schema), notes: [])
        } else {
            let target = known.map {
                ImportTable(
                    schema: ArrowSchema(
                        $0.schema.fields,
                        metadata: ["marble.add_columns": options["add_columns"] ?? "false"]),
                    key: $0.primaryKey.joined(separator: ","),
                    partitionKey: $0.partitionColumns?.joined(separator: ","))
            }
            rows = try await body.rows(options: request.importOptions(), table: target)
        }
        var metadata = rows.batch.schema.metadata
        for (name, text) in request.tableOptions {
            if known == nil {
                metadata["marble." + name] = text
            } else if options[name] == nil, text != "false", text != "auto" {
                rows.notes.append(
                    "the table exists without the option \(name); set it with ALTER TABLE")
            }
        }
        rows.batch = try rows.batch.with(
            schema: ArrowSchema(rows.batch.schema.fields, metadata: metadata))
        return rows
    }

    /// Returns the log index.
    private func write(_ batch: ArrowRecordBatch, to known: TableDescription?) async throws
        -> UInt64
    {
        try checkSize(of: batch)
        guard let key else {
            return try await batch.columns.isEmpty ? engine.node.appliedIndex : stream(batch)
        }
        // Only a stream creates a table, adds columns, and gives a type to a column of nulls.
        let typed = Set((known?.schema.fields ?? []).filter { $0.type != .null }.map(\.name))
        if !batch.schema.fields.allSatisfy({ typed.contains($0.name) }) {
            _ = try await stream(.empty(batch.schema))
            try await engine.node.barrier.linearize()
        }
        return try await key.commit(
            TableWrite(
                table: table, operation: .upsert, rows: batch, memory: memory.forExpansion()),
            in: engine)
    }

    /// The engine's own refusal would have the status 429, which senders retry forever.
    private func checkSize(of batch: ArrowRecordBatch) throws {
        var byteCountMax = engine.node.messageByteCountMax
        // A follower forwards a write with a key in Base64.
        if key != nil { byteCountMax = byteCountMax / 4 * 3 }
        if key != nil || batch.rowCount == 1 {
            byteCountMax = min(byteCountMax, engine.node.database.commitByteCountMax)
        }
        let metadataByteCount = 4096 + 256 * batch.schema.nestedColumnCount
        guard batch.byteCount + metadataByteCount > byteCountMax else { return }
        throw UploadRefusal.tooLarge(
            "the converted rows exceed the limit of \(byteText(byteCountMax))")
    }

    private func stream(_ batch: ArrowRecordBatch) async throws -> UInt64 {
        let message = try await resources.run {
            StreamMessage(batch: batch, appMetadata: ByteBuffer())
        }
        let writer = StreamWriter(
            StreamRequest(table: table, schema: StreamMessage(schema: batch.schema).header),
            to: engine.streams, reservation: memory.forStream(ofByteCount: batch.byteCount))
        defer { writer.cancel() }
        try await writer.write(message)
        writer.finish()
        guard let receipt = try await writer.receipt() else {
            throw FlightError(.internal, "the write ended without a result")
        }
        return receipt.index
    }

    private func duplicateResponse() async throws -> ByteBuffer? {
        guard let rowCount = try await key?.committedRowCount(in: engine) else { return nil }
        return response(
            rowCount: rowCount, index: engine.node.appliedIndex, isDuplicate: true, notes: [])
    }

    private func response(rowCount: Int, index: UInt64, isDuplicate: Bool, notes: [String])
        -> ByteBuffer
    {
        JSONWriter.object {
            $0.member("table", table)
            $0.member("rows", rowCount)
            $0.member("index", index)
            $0.member("duplicate", isDuplicate)
            // A response that exceeds its limit would report a committed write as failed.
            $0.member(
                "notes",
                strings: notes.prefix(20).map { String($0.unicodeScalars.prefix(400)) })
        }
    }
}
