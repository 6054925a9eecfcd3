import MarbleArrow
import MarbleArrowNIO
import MarbleQuery
import NIOCore

/// Validates consecutive batches of a stream, with DuckDB if the table's defaults or checks need that.
package struct StreamEvaluator: Sendable {
    package struct Output: Sendable {
        package var batches: [TableWriter.Checked] = []
        /// How many messages have been evaluated.
        package var messageCount: Int = 0
        /// Why the next one was refused.
        package var failure: (any Error)?
        fileprivate var byteCount: Int = 0

        fileprivate var isComplete: Bool { failure != nil || byteCount >= byteCountMax / 4 }

        /// Nil stands for a message that isn't a batch.
        fileprivate mutating func append(_ batch: consuming TableWriter.Checked?) {
            messageCount += 1
            guard let batch = consume batch else { return }
            byteCount += batch.byteCount
            batches.append(batch)
        }
    }

    /// Several batches together stay below these limits, because they can be much larger than their messages.
    private static let byteCountMax: Int = 16 << 20
    private static let rowCountMax: Int = 1 << 20
    private static let tooLarge = DatabaseError(
        .resourceExhausted, "the batches are too large to be evaluated together")

    private let writer: TableWriter
    private let evaluator: any ExpressionEvaluator
    private let sequences: any SequenceSource

    package init(
        _ writer: TableWriter, evaluator: any ExpressionEvaluator, sequences: any SequenceSource
    ) {
        self.sequences = sequences
        self.writer = writer
        self.evaluator = evaluator.reserving(in: writer.memory)
    }

    /// Validates the first of some consecutive messages, up to the first that is refused.
    ///
    /// - Parameter mayBlock: if false, it also stops before a message whose rows have to be looked up, even the first.
    package func validate(_ messages: [StreamMessage], mayBlock: Bool = true) -> Output {
        var output = Output()
        output.batches.reserveCapacity(messages.count)
        for message in messages where !output.isComplete {
            do {
                let checked: TableWriter.Checked? = try writer.checked(message, mayBlock: mayBlock)
                if checked?.awaitsLookup == true { break }
                output.append(checked)
            } catch {
                output.failure = error
            }
        }
        return output
    }

    /// Like `validate`, with DuckDB.
    package func evaluate(_ messages: [StreamMessage]) async -> Output {
        var output = Output()
        // Batches share their round trips. A dictionary can be read only once, so its stream has no second attempt.
        if messages.count > 1, !writer.hasDictionaries, let all = try? await checked(messages) {
            for batch in all { output.append(batch) }
            return output
        }
        for message in messages where !output.isComplete {
            do {
                try Task.checkCancellation()
                output.append(try await checked([message])[0])
            } catch {
                // A check that reads the clock may refuse the retry of a batch that it once accepted.
                if (error as? DatabaseError)?.reason == .checkViolation,
                    let retry = writer.emptyRetry(of: message)
                {
                    output.append(retry)
                } else {
                    output.failure = error
                }
            }
        }
        return output
    }

    /// One element for each message; nil for one that isn't a batch. It throws if any of them is refused.
    func checked(_ messages: [StreamMessage]) async throws -> [TableWriter.Checked?] {
        let rowCounts: [Int?] = try messages.map { try writer.rowCountForDefaults(in: $0) }
        let counts: [Int] = rowCounts.compactMap { $0 }
        guard messages.count == 1 || counts.reduce(0, +) <= Self.rowCountMax else {
            throw Self.tooLarge
        }
        var defaults: ArrowRecordBatch? = try await evaluateDefaults(counts)
        if let inputs = try generationInputs(messages, rowCounts, defaults) {
            let generated: ArrowRecordBatch = try await evaluator.storedGeneratedColumns(
                of: inputs, table: writer.tableName)
            defaults = try ArrowRecordBatch(
                schema: ArrowSchema((defaults?.schema.fields ?? []) + generated.schema.fields),
                columns: (defaults?.columns ?? []) + generated.columns)
        }
        var results: [TableWriter.Checked?] = []
        var (offset, byteCount): (Int, Int) = (0, 0)
        for (message, rowCount) in zip(messages, rowCounts) {
            let own: ArrowRecordBatch? = rowCount.flatMap {
                defaults?.slice(offset: offset, length: $0)
            }
            offset += rowCount ?? 0
            guard byteCount < Self.byteCountMax else { throw Self.tooLarge }
            let checked: TableWriter.Checked? = try writer.checked(
                message, hasDuckDB: true, evaluatedDefaults: own)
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
        try await advanceCounters(past: results.compactMap { $0 })
        return results
    }

    /// It precedes the write, so a counter is never behind a stored value.
    private func advanceCounters(past batches: [TableWriter.Checked]) async throws {
        for field in writer.advancingColumns {
            let parts: [ArrowArray] = batches.filter { $0.options.operation != .delete }
                .compactMap { $0.batch.column(field.name) }
            guard !parts.isEmpty else { continue }
            let values: ArrowArray = try parts.count == 1 ? parts[0] : ArrowArray.concatenate(parts)
            try await sequences.advanceCounter(of: field, past: values)
        }
    }

    private func evaluateDefaults(_ rowCounts: [Int]) async throws -> ArrowRecordBatch? {
        let columns: ArrowSchema = writer.evaluatedColumns
        guard !rowCounts.isEmpty, !columns.fields.isEmpty else { return nil }
        let rowCount: Int = rowCounts.reduce(0, +)
        guard rowCount > 0 else { return .empty(columns) }
        var (fields, values, others): ([ArrowField], [ArrowArray], [ArrowField]) = ([], [], [])
        for field in columns.fields {
            guard let column = try await sequences.column(for: field, rowCount: rowCount) else {
                others.append(field)
                continue
            }
            fields.append(field)
            values.append(column)
        }
        if !others.isEmpty {
            values += try await evaluator.drawing(from: sequences).storedDefaults(
                of: ArrowSchema(others), rowCount: rowCount, table: writer.table.name
            ).columns
        }
        return try ArrowRecordBatch(schema: ArrowSchema(fields + others), columns: values)
    }

    /// `TableWriter.generationInputs` of all messages together.
    private func generationInputs(
        _ messages: [StreamMessage], _ rowCounts: [Int?], _ defaults: ArrowRecordBatch?
    ) throws -> ArrowRecordBatch? {
        var (parts, offset, byteCount): ([ArrowRecordBatch], Int, Int) = ([], 0, 0)
        for case (let message, let rowCount?) in zip(messages, rowCounts) {
            guard byteCount < Self.byteCountMax else { throw Self.tooLarge }
            guard
                let part = try writer.generationInputs(
                    of: message,
                    evaluatedDefaults: defaults?.slice(offset: offset, length: rowCount))
            else { return nil }
            parts.append(part)
            (offset, byteCount) = (offset + rowCount, byteCount + part.byteCount)
        }
        return parts.count > 1 ? try .concatenate(parts) : parts.first
    }

    /// - Parameter batches: they have the same layout, and the same checks remain for them.
    private func test(_ batches: [TableWriter.Checked]) async throws {
        guard let first = batches.first, !first.untested.isEmpty, let enforcer = writer.enforcer
        else { return }
        let parts: [ArrowRecordBatch] = try batches.map {
            try enforcer.columns(for: first.untested, of: $0.batch)
        }
        let rows: ArrowRecordBatch = parts.count == 1 ? parts[0] : try .concatenate(parts)
        guard let violation = try await evaluator.violation(of: first.untested, in: rows) else {
            return
        }
        throw enforcer.refusal(violation, layout: first.layout)
    }
}

extension TableWrite {
    /// The write with the defaults of the columns that it omits, and with its generated columns, once its rows satisfy the table's checks.
    ///
    /// - Parameter table: as the write's author saw it. If it has changed since, the write is returned untested, and can't commit.
    package func enforcingConstraints(
        of table: DatabaseState.TableOutline, in database: Database,
        evaluator: any ExpressionEvaluator,
        sequences: any SequenceSource
    ) async throws -> TableWrite {
        var write: TableWrite = self
        let omitsDefault: Bool =
            write.rows.columns.count != table.schema.fields.count
            && !ColumnDefault.omitted(by: write.rows.schema, in: table.schema).isEmpty
            || !table.schema.generatedFields.isEmpty
        guard write.operation != .delete,
            omitsDefault || !table.options.checks.isEmpty
                || table.schema.fields.contains(where: { CounterAdvance.applies(to: $0) })
        else { return write }
        write.testedTableID = table.id
        let writer: TableWriter = try database.commands.openWriter(
            table: table.name,
            schemaMessage: ByteBuffer(bytes: ArrowIPC.encodeSchema(write.rows.schema)),
            canAlter: true, canAddColumns: false)
        guard database.catalog.withLock({ $0.byName[table.name]?.writeID }) == table.id else {
            return write
        }
        writer.charge(write.memory)
        let (header, body) = ArrowIPC.encodeRecordBatch(write.rows).buffers
        let message = StreamMessage(header: header, body: body)
        if let checked = try await StreamEvaluator(
            writer, evaluator: evaluator, sequences: sequences
        )
        .checked([message])[0] {
            // Unlike a stream, a transaction can read the rows that it replaces, so it needs no merge.
            if writer.upserts.generatesKey { write.operation = .insert }
            if write.operation == .upsert { write.drawnColumns = writer.upserts.identities }
            write.rows = try checked.batch.with(schema: ArrowSchema(checked.batch.schema.fields))
        }
        return write
    }
}
