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
    static let refusalCodes: [FlightStatusCode] = [
        .invalidArgument, .failedPrecondition, .notFound, .alreadyExists,
    ]

    let request: UploadRequest
    let caller: FlightIdentity?
    /// The stored name.
    let table: String
    let errorTable: String?
    let body: ImportBody
    let key: IdempotencyKey?
    let resources: ReadingResources
    let memory: UploadMemory
    let engine: Engine
    let widener: TableWidener
    let refusals: UploadRefusals

    private var definition: TableDescription? { try? engine.node.database.table(named: table) }

    /// Returns the body of the response. The caller linearizes first.
    func run() async throws -> ByteBuffer {
        if let response = try await duplicateResponse() { return response }
        let bodyByteCount: Int = memory.usedByteCount
        var (attemptCount, mayWiden, wideningNotes): (Int, Bool, [String]) = (0, true, [])
        while true {
            attemptCount += 1
            let known = definition
            // This covers the strings in the rows, and the parser's chunks of the text.
            try memory.use(bodyByteCount + body.bytes.count * 3 / 2)
            let conversion = UploadRows(
                request: request, body: body, known: known, mayWiden: mayWiden,
                microseconds: engine.node.runtime.wallTime.microseconds)
            switch try await resources.run({ try await conversion.outcome() }) {
            case .needsWidening(let fields, let flaw):
                let notes = try await widener.widen(table, for: fields)
                let hasChanged = definition?.schema != known?.schema
                if !hasChanged, let flaw = flaw as? FileError {
                    throw FileError(([flaw.message] + notes).joined(separator: "; also, "))
                }
                wideningNotes += notes
                let types = definition?.schema.fields ?? []
                for field in types
                where fields.contains(where: { $0.name == field.name })
                    && known?.schema.fields.contains(field) == false
                {
                    wideningNotes.append(
                        "column \(JSONValue.quoted(field.name)) changed its type to hold the new values"
                    )
                }
                mayWiden = hasChanged && attemptCount < Self.attemptCountMax
            case .rows(let rows, let rejections):
                try memory.useForRows(byteCount: rows.batch.byteCount, after: bodyByteCount)
                do {
                    let index = try await write(rows.batch, rejections, to: known)
                    if let first = rejections.first {
                        refusals.note(table, rowCount: rejections.count, reason: first.reason)
                    }
                    let warnings: [String] = known == nil ? await nameWarnings() : []
                    let reasons = rejections.prefix(5).map {
                        "row \($0.number) is in the error table: \($0.reason)"
                    }
                    return response(
                        rowCount: rows.batch.rowCount,
                        rejectedCount: errorTable.map { _ in rejections.count },
                        index: index, isDuplicate: false,
                        notes: warnings + wideningNotes + reasons + rows.notes)
                } catch  where Self.isRefusal(FlightError(answering: error)) {
                    // A concurrent request may have used the key, or created or altered the table.
                    try await engine.node.barrier.linearize()
                    if let response = try await duplicateResponse() { return response }
                    let isRedefined =
                        definition?.id != known?.id || definition?.schema != known?.schema
                    guard isRedefined, attemptCount < Self.attemptCountMax else { throw error }
                }
            }
        }
    }

    private static func isRefusal(_ error: FlightError) -> Bool {
        refusalCodes.contains(error.code) || error.reason == .tableAltered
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

    /// Returns the log index.
    private func write(
        _ batch: ArrowRecordBatch, _ rejections: [JSONEvents.Rejection], to known: TableDescription?
    ) async throws -> UInt64 {
        let rejected = try RejectedRows.batch(
            rejections, table: table, microseconds: engine.node.runtime.wallTime.microseconds)
        try checkSize(of: batch, and: rejected)
        guard key != nil || !rejections.isEmpty else {
            return try await batch.columns.isEmpty
                ? engine.node.appliedIndex : stream(batch, to: table)
        }
        // Only a stream creates a table, adds columns, and gives a type to a column of nulls.
        let typed = Set((known?.schema.fields ?? []).filter { $0.type != .null }.map(\.name))
        if !batch.schema.fields.allSatisfy({ typed.contains($0.name) }) {
            _ = try await stream(.empty(batch.schema), to: table)
            try await engine.node.barrier.linearize()
        }
        var writes = [
            TableWrite(table: table, operation: .upsert, rows: batch, memory: memory.forExpansion())
        ]
        if let errorTable, !rejections.isEmpty {
            if !engine.node.database.catalog.hasTable(named: errorTable) {
                _ = try await stream(.empty(rejected.schema), to: errorTable)
            }
            writes.append(TableWrite(table: errorTable, operation: .insert, rows: rejected))
        }
        if let key {
            writes.insert(try await key.write(rowCount: batch.rowCount, in: engine), at: 0)
        }
        return try await engine.catalog.apply(
            .write(
                writes.filter { $0.rows.rowCount > 0 }, unchangedSince: nil, tables: nil,
                extras: WriteExtras())
        ).index
    }

    /// The engine's own refusal would have the status 429, which senders retry forever.
    private func checkSize(of batch: ArrowRecordBatch, and rejected: ArrowRecordBatch) throws {
        let isTransaction = key != nil || rejected.rowCount > 0
        var byteCountMax = engine.node.messageByteCountMax
        // A follower forwards a write to several tables in Base64.
        if isTransaction { byteCountMax = byteCountMax / 4 * 3 }
        if isTransaction || batch.rowCount == 1 {
            byteCountMax = min(byteCountMax, engine.node.database.commitByteCountMax)
        }
        let metadataByteCount = 4096 + 256 * batch.schema.nestedColumnCount
        guard batch.byteCount + rejected.byteCount + metadataByteCount > byteCountMax else {
            return
        }
        throw UploadRefusal.tooLarge(
            "the converted rows exceed the limit of \(byteText(byteCountMax))")
    }

    private func stream(_ batch: ArrowRecordBatch, to table: String) async throws -> UInt64 {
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

    private func response(
        rowCount: Int, rejectedCount: Int? = nil, index: UInt64, isDuplicate: Bool, notes: [String]
    )
        -> ByteBuffer
    {
        JSONWriter.object {
            $0.member("table", table)
            $0.member("rows", rowCount)
            if let rejectedCount { $0.member("rejected", rejectedCount) }
            $0.member("index", index)
            $0.member("duplicate", isDuplicate)
            // A response that exceeds its limit would report a committed write as failed.
            $0.member(
                "notes",
                strings: notes.prefix(notes.count > 20 ? 19 : 20).map {
                    String($0.unicodeScalars.prefix(400))
                } + (notes.count > 20 ? ["\(notes.count - 19) further notes are omitted"] : []))
        }
    }
}
