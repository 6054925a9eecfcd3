import MarbleArrow
import MarbleArrowNIO
package import NIOCore

/// Completes and tests the batches of a stream whose defaults or checks need DuckDB. Its results are for `TableWriter.afterEvaluation()`.
package struct StreamEvaluator: Sendable {
    /// A message of a stream.
    package struct Message: Sendable {
        package var header: ByteBuffer
        package var body: ByteBuffer
        package var appMetadata: ByteBuffer

        package init(header: ByteBuffer, body: ByteBuffer, appMetadata: ByteBuffer) {
            self.header = header
            self.body = body
            self.appMetadata = appMetadata
        }
    }

    package struct Output: Sendable {
        /// With the table's columns.
        package var batches: [Message] = []
        /// How many messages have been evaluated.
        package var messageCount: Int = 0
        /// Why the last of them was refused.
        package var failure: (any Error)?
    }

    /// Several batches together stay below these limits, because they can be much larger than their messages.
    private static let byteCountMax: Int = 16 << 20
    private static let rowCountMax: Int = 1 << 20
    private static let tooLarge = DatabaseError(
        .resourceExhausted, "the batches are too large to be evaluated together")

    private let writer: TableWriter
    private let engine: any ExpressionEngine

    package init(_ writer: TableWriter, engine: any ExpressionEngine) {
        self.writer = writer
        self.engine = engine
    }

    /// Evaluates the first of some consecutive messages, at least one, up to the first that is refused.
    package func evaluate(_ messages: [Message]) async -> Output {
        func converted(_ checked: TableWriter.Checked?, _ message: Message) -> Message? {
            checked.map {
                Message(
                    header: $0.message.header, body: $0.message.body,
                    appMetadata: message.appMetadata)
            }
        }
        // Batches share their round trips. A dictionary can be read only once, so its stream has no second attempt.
        if messages.count > 1, !writer.hasDictionaries, let all = try? await checked(messages) {
            return Output(
                batches: zip(all, messages).compactMap { converted($0, $1) },
                messageCount: messages.count)
        }
        var output = Output()
        var byteCount: Int = 0
        for message in messages where output.failure == nil && byteCount < Self.byteCountMax {
            var batch: Message?
            do {
                try Task.checkCancellation()
                batch = converted(try await checked([message])[0], message)
            } catch {
                // A check that reads the clock may refuse the retry of a batch that it once accepted.
                let isViolation: Bool = (error as? DatabaseError)?.reason == .checkViolation
                batch = isViolation ? writer.emptyRetry(of: message) : nil
                if batch == nil { output.failure = error }
            }
            output.messageCount += 1
            guard let batch else { continue }
            output.batches.append(batch)
            byteCount += batch.body.readableBytes
        }
        return output
    }

    /// One element for each message; nil for one that isn't a batch. It throws if any of them is refused.
    func checked(_ messages: [Message]) async throws -> [TableWriter.Checked?] {
        let rowCounts: [Int?] = try messages.map { try writer.rowCountForDefaults(in: $0) }
        let counts: [Int] = rowCounts.compactMap { $0 }
        guard messages.count == 1 || counts.reduce(0, +) <= Self.rowCountMax else {
            throw Self.tooLarge
        }
        let defaults: ArrowRecordBatch? = try await evaluateDefaults(counts)
        var results: [TableWriter.Checked?] = []
        var (offset, byteCount): (Int, Int) = (0, 0)
        for (message, rowCount) in zip(messages, rowCounts) {
            let own: ArrowRecordBatch? = rowCount.flatMap {
                defaults?.slice(offset: offset, length: $0)
            }
            offset += rowCount ?? 0
            guard byteCount < Self.byteCountMax else { throw Self.tooLarge }
            let checked: TableWriter.Checked? = try writer.checked(message, evaluatedDefaults: own)
            byteCount += checked?.message.body.readableBytes ?? 0
            results.append(checked)
        }
        var untested: ArraySlice<TableWriter.Checked> = results.compactMap { $0 }[...]
        while let first = untested.first {
            let alike = untested.prefix {
                $0.layout == first.layout && $0.untested == first.untested
            }
            try await test(Array(alike))
            untested.removeFirst(alike.count)
        }
        return results
    }

    private func evaluateDefaults(_ rowCounts: [Int]) async throws -> ArrowRecordBatch? {
        guard !rowCounts.isEmpty else { return nil }
        let columns: ArrowSchema = writer.evaluatedColumns
        let rowCount: Int = rowCounts.reduce(0, +)
        guard rowCount > 0 else { return .empty(columns) }
        let values: ArrowRecordBatch = try await engine.defaults(of: columns, rowCount: rowCount)
        guard values.rowCount == rowCount else {
            throw DatabaseError(
                .internalError, "DuckDB returned defaults for another number of rows")
        }
        var byteCountMax: Int = Table.batchByteCountMax
        do throws(ArrowError) {
            return try ArrowBatchConversion(from: values.schema, to: columns)
                .convert(values, byteCountMax: &byteCountMax)
        } catch {
            throw DatabaseError(error, in: "the defaults of table \"\(writer.table.name)\"")
        }
    }

    /// - Parameter batches: they have the same layout, and the same checks remain for them.
    private func test(_ batches: [TableWriter.Checked]) async throws {
        guard let first = batches.first, !first.untested.isEmpty, let enforcer = writer.enforcer
        else { return }
        let parts: [ArrowRecordBatch] = try batches.map {
            try enforcer.columns(for: first.untested, of: $0.batch)
        }
        let rows: ArrowRecordBatch = parts.count == 1 ? parts[0] : try .concatenate(parts)
        guard let violation = try await engine.violation(of: first.untested, in: rows) else {
            return
        }
        throw enforcer.refusal(violation, layout: first.layout)
    }
}

extension Database {
    /// A write with the defaults of the columns that it omits, once its rows satisfy the table's checks.
    ///
    /// - Parameter table: as the write's author saw it. If it has changed since, the write is returned untested, and can't commit.
    package func enforcingConstraints(
        on write: TableWrite, to table: DatabaseState.TableOutline, engine: any ExpressionEngine
    ) async throws -> TableWrite {
        var write: TableWrite = write
        let omitsDefault: Bool =
            write.rows.columns.count != table.schema.fields.count
            && !ColumnDefault.omitted(by: write.rows.schema, in: table.schema).isEmpty
        guard write.operation != .delete, omitsDefault || !table.options.checks.isEmpty else {
            return write
        }
        write.testedTableID = table.id
        let writer: TableWriter = try commands.openWriter(
            table: table.name,
            schemaMessage: ByteBuffer(bytes: ArrowIPC.encodeSchema(write.rows.schema)),
            canAlter: true, canAddColumns: false)
        guard catalog.withLock({ $0.byName[table.name]?.writeID }) == table.id else { return write }
        let (header, body) = ArrowIPC.encodeRecordBatch(write.rows).buffers
        let message = StreamEvaluator.Message(header: header, body: body, appMetadata: ByteBuffer())
        if let checked = try await StreamEvaluator(writer, engine: engine).checked([message])[0] {
            write.rows = try checked.batch.with(schema: ArrowSchema(checked.batch.schema.fields))
        }
        return write
    }
}
