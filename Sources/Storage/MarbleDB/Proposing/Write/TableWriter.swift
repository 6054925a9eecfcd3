package import MarbleArrow
import MarbleArrowNIO
import MarbleEnvironment
import MarbleQuery
package import MarbleReplication
import MarbleStore
public import NIOCore
import Synchronization

/// Validates the batches of one `do_put` stream and encodes them as Raft proposals.
///
/// Create one writer per stream, from the stream's schema; it may be used from any thread. If the
/// stream's column types differ from the table's, as is common with data from other tools, the
/// values are converted.
///
/// Omitted columns get their defaults, and rows are tested against the table's `CHECK` constraints.
/// If one of these expressions needs DuckDB, the writer refuses the batch.
public final class TableWriter: Sendable {
    /// How far the batches are when the writer gets them.
    enum Input {
        /// As a client sends them.
        case raw
        /// They have their generated columns, and satisfy the table's checks.
        case tested
    }

    /// For how long the writer reserves the stored values that replicas copy.
    package enum CopyReservation: Sendable {
        /// Its batches aren't proposed.
        case never
        /// A stream's batches are applied one by one.
        case perBatch
        /// All writes of a request are applied together.
        case perRequest
    }

    /// What makes the table as the stream needs it; nil if it is. Until that has been applied, and another
    /// writer made, `encode` only checks batches: what it returns is not to be proposed.
    package let preparation: TablePreparation?

    /// Limits `unchanged_since`.
    package let horizon: ConditionHorizon = ConditionHorizon()

    /// `StreamDivider.optionKey`.
    let groupsBatches: Bool
    /// Nil if the table has no checks, or the batches have been tested.
    let enforcer: CheckEnforcer?
    /// The stream's columns whose values advance their counters. See `CounterAdvance`.
    let advancingColumns: [ArrowField]
    private let target: Table
    private let columns: StreamColumns
    private let continued: ContinuedColumns?
    private let binaryUUIDs: BinaryUUIDs?
    /// Whether either of these two changes a batch's bytes.
    private let alwaysConverts: Bool
    /// By the names of the columns that have declared types.
    private let declaredValues: [ExactText: DeclaredValues]
    private let mergeWay = Mutex<StreamColumns.Way?>(nil)
    private let features: MemberFeatures?
    /// Whether the stream has types for columns that have none in the table.
    private let hasMissingTypes: Bool
    private let batchByteCountMax: Int
    package let entryByteCountMax: Int
    private let streamSchema: ArrowSchema
    /// What has come of the stream's dictionaries.
    private let dictionaries: Mutex<ArrowDictionaries>
    private let charged: Mutex<(memory: StreamMemory, copies: CopyReservation)?> = Mutex(nil)
    private let copyEstimate: Mutex<CopyEstimate> = Mutex(CopyEstimate())
    /// The mean size of a row according to the table's journal; nil without a journal.
    private let journaledRowByteCount: @Sendable () -> Int?
    /// The columns whose previous values the journal records; nil for all.
    private let journaledColumns: @Sendable (Table) -> [Int]?
    /// The IDs of tables that a write depends on.
    private let tableIDs: @Sendable ([String]) throws(DatabaseError) -> [UInt64]
    /// Whether a session's sequence was refused and may be tried again.
    private let isRefused: @Sendable (String, UInt64) -> Bool
    /// Whether a session's sequence has taken effect.
    private let isApplied: @Sendable (String, UInt64) -> Bool
    /// See `WriteSequencer.reuse`.
    private let reuse: @Sendable (String, UInt64, UInt64) -> DatabaseError?
    /// The table that has a write ID now. `target` is only its outline, which has no rows and misses later splits.
    private let currentTable: @Sendable (UInt64) -> Table?
    /// This node's clock.
    private let now: @Sendable () -> CommitTime

    init(
        table: Table, schema stream: ArrowSchema, configuration: DatabaseConfiguration,
        preparation: TablePreparation? = nil, features: MemberFeatures? = nil, input: Input = .raw,
        continued: ContinuedColumns? = nil,
        isRefused: @escaping @Sendable (String, UInt64) -> Bool = { _, _ in false },
        isApplied: @escaping @Sendable (String, UInt64) -> Bool = { _, _ in false },
        reuse: @escaping @Sendable (String, UInt64, UInt64) -> DatabaseError? = { _, _, _ in nil },
        currentTable: @escaping @Sendable (UInt64) -> Table? = { _ in nil },
        now: @escaping @Sendable () -> CommitTime = { .now },
        journaledRowByteCount: @escaping @Sendable () -> Int? = { nil },
        journaledColumns: @escaping @Sendable (Table) -> [Int]? = { _ in nil },
        tableIDs: @escaping @Sendable ([String]) throws(DatabaseError) -> [UInt64]
    ) throws(DatabaseError) {
        let schema: ArrowSchema = continued?.schema ?? stream
        self.tableIDs = tableIDs
        self.isRefused = isRefused
        self.isApplied = isApplied
        self.reuse = reuse
        enforcer =
            input == .raw
            ? CheckEnforcer(table.options.checks, schema: table.typedSchema, table: table.name)
            : nil
        self.currentTable = currentTable
        self.journaledRowByteCount = journaledRowByteCount
        self.journaledColumns = journaledColumns
        self.preparation = preparation
        self.features = features
        target = table
        batchByteCountMax = min(configuration.batchByteCountMax, Table.batchByteCountMax)
        entryByteCountMax = min(configuration.entryByteCountMax ?? .max, batchByteCountMax)
        (streamSchema, self.continued) = (stream, continued)
        dictionaries = Mutex(ArrowDictionaries(byteCountMax: entryByteCountMax))
        if let primaryKey = TableDefinition.primaryKey(inMetadataOf: schema),
            primaryKey != table.primaryKey
        {
            throw DatabaseError(
                .failedPrecondition,
                "the stream's schema names the primary key (\(primaryKey.joined(separator: ", "))), "
                    + "but table \"\(table.name)\" has (\(table.primaryKey.joined(separator: ", "))); "
                    + "leave out marble.primary_key, or write to another table")
        }
        try PartitionKey.check(schema, agreesWith: table)
        self.now = now
        groupsBatches = try StreamDivider.groupsBatches(stream: schema, table: table)
        hasMissingTypes = table.schema.typed(as: schema) != nil
        // A table that is never created would leave its counter behind.
        advancingColumns = table.schema.fields.filter {
            preparation == nil && CounterAdvance.applies(to: $0) && schema.index(of: $0.name) != nil
        }
        binaryUUIDs = BinaryUUIDs(schema, for: table.typedSchema)
        alwaysConverts = binaryUUIDs != nil || schema.fields.count < stream.fields.count
        declaredValues = table.typedSchema.fields.reduce(into: [:]) { values, field in
            if let declared = DeclaredValues(field) { values[field.name.exact] = declared }
        }
        columns = try StreamColumns(
            binaryUUIDs?.schema ?? schema, of: table, isNew: preparation?.createsTable ?? false,
            writesRows: continued?.writesRows ?? false, generates: input == .raw)
    }

    /// The ID by which the proposals name the table. It changes when the table is truncated, altered or replaced.
    package var writeID: UInt64 { target.writeID }
    package var tableName: String { target.name }
    /// Whether the stream's column names are those of an earlier write ID.
    package var isContinued: Bool { continued != nil }

    /// Whether it neither tests nor changes valid rows that have the table's columns.
    var passesValidRows: Bool { enforcer == nil && declaredValues.isEmpty && !alwaysConverts }

    /// The table that is written to.
    public var table: TableDescription {
        (currentTable(writeID) ?? target).description
    }

    /// Fully validates a batch and encodes it as a proposal. If the stream's types match the
    /// table's, the proposal contains the batch's bytes unchanged. Returns nil for a dictionary
    /// batch, which needs no proposal.
    ///
    /// - Parameters:
    ///   - dataHeader: The Arrow message's metadata, as in `FlightData.data_header`.
    ///   - dataBody: The Arrow message's body.
    ///   - appMetadata: Empty, or JSON:
    ///     `{"operation": "upsert" | "insert" | "delete" | "merge", "session": "…", "sequence": n}`.
    /// - Throws: `invalidArgument` for corrupt or incompatible data or for nulls in the primary
    ///   key, `resourceExhausted` for a batch above the size limit, or `failedPrecondition` for a
    ///   delete from a table without a primary key.
    public func encode(
        dataHeader: ByteBuffer, dataBody: ByteBuffer, appMetadata: ByteBuffer
    ) throws(DatabaseError) -> ByteBuffer? {
        try encode(
            dataHeader: dataHeader, dataBody: dataBody, appMetadata: appMetadata, streamID: nil)
    }

    /// The same, for a batch of a stream: behind a batch that is refused nothing of the stream is written.
    ///
    /// - Parameter streamID: no other stream's of the term; nil while a member can't read it.
    package func encode(
        dataHeader: ByteBuffer, dataBody: ByteBuffer, appMetadata: ByteBuffer, streamID: UInt64?
    ) throws(DatabaseError) -> ByteBuffer? {
        let checked = try check(
            (dataHeader, dataBody), appMetadata, byteCountMax: entryByteCountMax)
        guard let checked else { return nil }
        return try command(of: checked, streamID: streamID)
    }

    /// The same on a thread that must not block. There is no proposal if the batch must be validated again on another.
    package func encodeWithoutBlocking(_ message: StreamMessage, streamID: UInt64?)
        throws(DatabaseError) -> (command: ByteBuffer?, awaitsLookup: Bool)
    {
        guard
            let checked = try check(
                (message.header, message.body), message.appMetadata,
                byteCountMax: entryByteCountMax, mayBlock: false)
        else { return (nil, false) }
        guard !checked.awaitsLookup else { return (nil, true) }
        return (try command(of: checked, streamID: streamID), false)
    }

    /// The proposal of a batch that fits into one entry.
    package func command(of checked: Checked, streamID: UInt64?) throws(DatabaseError) -> ByteBuffer
    {
        try checkByteCount(checked.message, rowCount: checked.batch.rowCount, entryByteCountMax)
        var options = checked.options
        options.streamID = streamID
        return CommandEncoder.write(
            operation: options.operation, layout: checked.layout, tableID: target.writeID,
            options: options, rowCount: checked.batch.rowCount, header: checked.message.header,
            body: checked.message.body)
    }

    /// The proposals of a batch that may be too large for one entry. The last one makes all rows visible.
    package func parts(of checked: Checked, streamID: UInt64) -> BatchParts {
        var options = checked.options
        options.streamID = streamID
        return BatchParts(
            of: checked.batch, layout: checked.layout, table: target, options: options,
            entryByteCountMax: entryByteCountMax)
    }

    /// Whether the table's batches should go through shards, by `pieces`.
    package var isPartitioned: Bool { target.partitioned != nil }

    private var partitioning: Partitioning? {
        isPartitioned ? currentTable(writeID)?.partitioning ?? target.partitioning : nil
    }

    /// Validates a batch of any size; nil for a dictionary batch.
    ///
    /// - Parameter mayBlock: if false, the result can be one that `awaitsLookup`.
    package func checked(
        _ message: StreamMessage, hasDuckDB: Bool = false,
        evaluatedDefaults: ArrowRecordBatch? = nil, mayBlock: Bool = true
    ) throws(DatabaseError) -> Checked? {
        try check(
            (message.header, message.body), message.appMetadata, byteCountMax: batchByteCountMax,
            hasDuckDB: hasDuckDB, evaluatedDefaults: evaluatedDefaults, mayBlock: mayBlock)
    }

    /// The same for a batch that must fit into one entry.
    package func checked(forOneEntry message: StreamMessage) throws(DatabaseError) -> Checked? {
        try check(
            (message.header, message.body), message.appMetadata, byteCountMax: entryByteCountMax)
    }

    /// Divides a batch of a partitioned table among the shards.
    ///
    /// - Parameter rows: validated rows to write instead of the batch's own.
    func pieces(
        of checked: Checked, replacingRowsWith rows: ArrowRecordBatch? = nil, streamID: UInt64,
        seed: UInt64
    ) throws(DatabaseError) -> LinkedWriteQueue.Write {
        guard let partitioning else {
            preconditionFailure("only a partitioned table has pieces")
        }
        var options = checked.options
        options.streamID = streamID
        return try BatchPieces.encode(
            rows ?? checked.batch, message: rows == nil ? checked.message : nil,
            layout: checked.layout,
            options: options, table: target, partitioning: partitioning, seed: seed,
            entryByteCountMax: entryByteCountMax, batchByteCountMax: batchByteCountMax,
            eventTimes: eventTimes)
    }

    /// Nil unless the table has a watermark, which it may have got since the stream began.
    private func eventTimes(of batch: ArrowRecordBatch) -> EventTimes? {
        guard let rule = (currentTable(target.writeID) ?? target).options.watermark else {
            return nil
        }
        var times = EventTimes()
        // The column may have been renamed.
        if let column = target.options.watermark.flatMap({ batch.schema.index(of: $0.column) })
            ?? batch.schema.index(of: rule.column)
        {
            times.add(batch.columns[column], limit: rule.limit(at: now()))
        }
        return times
    }

    /// The table with its rows; nil once it is gone.
    var current: Table? { currentTable(target.writeID) }

    /// A result of `pieces`, divided among the shards that the table has now.
    package func redivide(_ write: LinkedWriteQueue.Write, seed: UInt64) throws(DatabaseError)
        -> LinkedWriteQueue.Write
    {
        guard let partitioning else { return write }
        return try BatchPieces.redivide(
            write, for: target, partitioning: partitioning, seed: seed,
            entryByteCountMax: entryByteCountMax)
    }

    typealias Message = (header: ByteBuffer, body: ByteBuffer)
    /// A valid batch with the table's types, and its bytes.
    package struct Checked: Sendable {
        var batch: ArrowRecordBatch
        var message: Message
        var layout: BatchLayout
        var options: WriteOptions
        /// The checks that DuckDB has yet to evaluate.
        var untested: [TableCheck] = []
        /// Whether it is an upsert that has become a merge.
        var keepsIdentities: Bool = false
        /// Whether it must be validated again, on a thread that may block.
        package var awaitsLookup: Bool = false

        package var byteCount: Int { message.header.readableBytes + message.body.readableBytes }
    }

    func keyHashes(of checked: Checked) -> [UInt64] {
        checked.batch.keyHashes(columns: target.keyPositions(in: checked.layout), domain: target.id)
    }

    /// False for an empty message. One that says something, but not about a batch, is refused.
    private func hasBatch(
        _ message: Message, _ appMetadata: ByteBuffer
    ) throws(DatabaseError) -> Bool {
        if message.header.readableBytes > 0 { return true }
        if message.body.readableBytes == 0 && appMetadata.readableBytes == 0 { return false }
        throw DatabaseError(
            .invalidArgument,
            "table \"\(target.name)\": a message has "
                + (message.body.readableBytes > 0 ? "a data_body" : "app_metadata")
                + ", but no data_header: send it with a record batch")
    }

    /// Checks a batch completely, after making it one of the table's. Nil for a dictionary batch, which is kept
    /// for the batches to come.
    ///
    /// What a table keeps is not compressed: it is read far more often than it is written.
    ///
    /// - Parameters:
    ///   - hasDuckDB: whether the caller has DuckDB evaluate what needs it.
    ///   - evaluatedDefaults: the batch's values of `evaluatedColumns`.
    private func check(
        _ message: Message, _ appMetadata: ByteBuffer, byteCountMax: Int, hasDuckDB: Bool = false,
        evaluatedDefaults: ArrowRecordBatch? = nil, mayBlock: Bool = true
    ) throws(DatabaseError) -> Checked? {
        guard try hasBatch(message, appMetadata) else { return nil }
        if streamSchema.hasDictionaries, try readDictionary(message) { return nil }
        var options: WriteOptions = try options(in: appMetadata)
        if let index = options.unchangedSince {
            options.condition = WriteCondition(
                index: index, tableIDs: try tableIDs(options.unchangedTables ?? [target.name]))
            try horizon.check(index)
        }
        if let session = options.session {
            if let refusal = reuse(session, options.sequence, target.writeID) { throw refusal }
            options.retriesRefused = isRefused(session, options.sequence)
        }
        let way: StreamColumns.Way = try way(for: options.operation)
        var message = message
        if way.conversion != nil || alwaysConverts {
            if evaluatedDefaults == nil, let omitted = way.defaults.first(where: \.needsDuckDB) {
                throw lacksDuckDB(for: "the DEFAULT of column \"\(omitted.field.name)\"")
            }
            message = try expanding(message, upTo: byteCountMax) { (limit) throws(DatabaseError) in
                try convert(
                    message, by: way, evaluatedDefaults: evaluatedDefaults, byteCountMax: limit)
            }
        }
        var header = try target.decode(header: ArrowBuffer(message.header))
        try checkByteCount(message, rowCount: header.rowCount, byteCountMax)
        if header.compression != nil {
            let plain = try decompress(header, of: message, byteCountMax: byteCountMax)
            header = plain.header
            message = (
                ByteBuffer(copying: plain.header.metadata), ByteBuffer(copying: plain.body)
            )
            try checkByteCount(message, rowCount: header.rowCount, byteCountMax)
        }
        var batch = try target.decode(
            header: header, body: ArrowBuffer(message.body), layout: way.layout)
        if !declaredValues.isEmpty, let normal = try normalized(batch, for: options.operation) {
            (batch, message) = (normal, ArrowIPC.encodeRecordBatch(normal).buffers)
            try checkByteCount(message, rowCount: batch.rowCount, byteCountMax)
        }
        let untested: [TableCheck] =
            options.operation == .delete ? [] : try enforcer?.test(batch, layout: way.layout) ?? []
        if !hasDuckDB, let check = untested.first {
            throw lacksDuckDB(for: "the CHECK constraint \"\(check.name)\"")
        }
        var layout: BatchLayout = way.layout
        if options.operation == .upsert {
            switch columns.upserts.method {
            case .replace: break
            case .insert: options.operation = .insert
            case .merge(let kept):
                options.operation = .merge
                layout = .someColumns(Array(target.schema.fields.indices), initial: kept)
            }
        }
        let isReserved: Bool = try reserveCopies(
            of: batch, layout: layout, operation: options.operation,
            messageByteCount: message.body.readableBytes, mayBlock: mayBlock)
        return Checked(
            batch: batch, message: message, layout: layout, options: options, untested: untested,
            keepsIdentities: layout != way.layout, awaitsLookup: !isReserved)
    }

    private func lacksDuckDB(for subject: String) -> DatabaseError {
        DatabaseError(
            .failedPrecondition,
            "table \"\(target.name)\": \(subject) requires DuckDB, which this write doesn't use; write the rows with do_put or SQL"
        )
    }

    /// The batch with the stored spellings of declared types; nil if it has them. Of a delete, only the key counts.
    private func normalized(_ batch: ArrowRecordBatch, for operation: CommandOperation)
        throws(DatabaseError) -> ArrowRecordBatch?
    {
        var columns: [ArrowArray] = batch.columns
        var isChanged: Bool = false
        return try withTableErrors(target.name) {
            for (position, field) in batch.schema.fields.enumerated()
            where operation != .delete || target.primaryKey.contains(field.name) {
                guard
                    let column = try declaredValues[field.name.exact]?.normalized(
                        columns[position], table: target.name)
                else { continue }
                (columns[position], isChanged) = (column, true)
            }
            return isChanged ? try ArrowRecordBatch(schema: batch.schema, columns: columns) : nil
        }
    }

    private func way(for operation: CommandOperation) throws(DatabaseError) -> StreamColumns.Way {
        guard operation == .merge else {
            return try (operation == .delete ? columns.keys : columns.rows).get()
        }
        if let known = mergeWay.withLock({ $0 }) { return known }
        try features?.require(command: .merge, for: "the operation merge")
        let way: StreamColumns.Way = try columns.mergeWay(
            binaryUUIDs?.schema ?? continued?.schema ?? streamSchema, of: target,
            addsDefaults: features?.contains(.sqlObjects) ?? true)
        mergeWay.withLock { $0 = way }
        return way
    }

    /// Makes batches reserve the memory that they expand to.
    package func charge(_ memory: StreamMemory?, copies: CopyReservation = .never) {
        charged.withLock { $0 = memory.map { ($0, copies) } }
    }

    /// Nil unless the writer serves a client.
    var memory: StreamMemory? { charged.withLock { $0?.memory } }

    /// Replicas can't refuse a write for lack of memory, so the node that proposes it reserves the stored values that it will copy.
    ///
    /// - Returns: false if that needs a lookup, although `mayBlock` is false.
    private func reserveCopies(
        of rows: ArrowRecordBatch, layout: BatchLayout, operation: CommandOperation,
        messageByteCount: Int, mayBlock: Bool
    ) throws(DatabaseError) -> Bool {
        guard target.isKeyed, operation != .insert,
            let (memory, copies) = charged.withLock({ $0 }), copies != .never
        else { return true }
        let write: CopyEstimate.Write = CopyEstimate.Write(
            rows: rows, layout: layout, isMerge: operation == .merge,
            isJournaled: isJournaled(operation, rowCount: rows.rowCount))
        guard write.isMerge || write.isJournaled else { return true }
        // A lookup must not hold the lock.
        var estimate: CopyEstimate = copyEstimate.withLock { $0 }
        let amount: CopyEstimate.Amount? = estimate.amount(
            for: write, to: target, tolerated: memory.toleratedByteCount + 2 * messageByteCount,
            mayBlock: mayBlock, journaledColumns: journaledColumns, current: { current })
        copyEstimate.withLock { [estimate] in $0 = estimate }
        guard let amount else { return false }
        if copies == .perBatch {
            try memory.requireRoom(forCopying: amount.byteCount, messageByteCount: messageByteCount)
        } else {
            memory.tolerate(amount.errorByteCount)
            try memory.keep(amount.byteCount)
        }
        return true
    }

    /// Whether a journal copies the rows that a batch replaces. It refuses a delete of very many rows, or records a gap instead.
    private func isJournaled(_ operation: CommandOperation, rowCount: Int) -> Bool {
        guard let rowByteCount = journaledRowByteCount() else { return false }
        return operation != .delete
            || rowCount <= JournalWriter.previousByteCountMax / max(rowByteCount, 1) + 1
    }

    private func expanding<Value>(
        _ message: Message, upTo byteCountMax: Int,
        _ convert: (_ byteCountMax: Int) throws(DatabaseError) -> Value
    ) throws(DatabaseError) -> Value {
        guard let memory else { return try convert(byteCountMax) }
        return try memory.expand(
            messageByteCount: message.body.readableBytes, upTo: byteCountMax, convert)
    }

    private func decompress(_ header: RecordBatchHeader, of message: Message, byteCountMax: Int)
        throws(DatabaseError) -> (header: RecordBatchHeader, body: ArrowBuffer)
    {
        try expanding(message, upTo: byteCountMax) { (limit) throws(DatabaseError) in
            try withTableErrors(target.name) {
                try ArrowIPC.decompress(
                    header: header, body: ArrowBuffer(message.body), byteCountMax: limit)
            }
        }
    }

    /// Whether the message is a dictionary batch.
    private func readDictionary(_ message: Message) throws(DatabaseError) -> Bool {
        let decoded: ArrowMessage = try reading { (_) throws(ArrowError) in
            try ArrowIPC.decodeMessage(header: ArrowBuffer(message.header))
        }
        guard case .dictionaryBatch(let header) = decoded else { return false }
        if header.values.compression != nil, let memory {
            let plain = try decompress(header.values, of: message, byteCountMax: entryByteCountMax)
            memory.noteDictionary(header, byteCount: plain.body.count)
        }
        try reading { (dictionaries) throws(ArrowError) in
            try dictionaries.read(
                header, body: ArrowBuffer(message.body), schema: streamSchema,
                uncompressedByteCountMax: entryByteCountMax)
        }
        return true
    }

    /// A batch with the table's columns and types.
    private func convert(
        _ message: Message, by way: StreamColumns.Way, evaluatedDefaults: ArrowRecordBatch?,
        byteCountMax: Int
    ) throws(DatabaseError) -> Message {
        let rows: ArrowRecordBatch = try rows(
            of: message, adding: way.defaults, evaluatedDefaults, byteCountMax: byteCountMax)
        return try reading { (_) throws(ArrowError) in
            var byteCountMax = byteCountMax
            let converted = try way.conversion?.convert(rows, byteCountMax: &byteCountMax) ?? rows
            return ArrowIPC.encodeRecordBatch(
                try InfiniteDates.restoring(in: converted, from: rows))
        }.buffers
    }

    private func rows(
        of message: Message, adding defaults: [ColumnDefault], _ evaluated: ArrowRecordBatch?,
        byteCountMax: Int
    ) throws(DatabaseError) -> ArrowRecordBatch {
        let header = try target.decode(header: ArrowBuffer(message.header))
        return try reading { (dictionaries) throws(ArrowError) in
            var batch = try ArrowIPC.decodeRecordBatch(
                header: header, body: ArrowBuffer(message.body), schema: streamSchema,
                dictionaries: &dictionaries, uncompressedByteCountMax: byteCountMax)
            if let continued { batch = try continued.convert(batch) }
            return try ColumnDefault.adding(
                defaults, to: binaryUUIDs?.convert(batch) ?? batch, evaluated: evaluated,
                byteCountMax: byteCountMax)
        }
    }

    /// Lends the stream's dictionaries, and names the table in what Arrow says.
    private func reading<Value: Sendable>(
        _ body: (inout ArrowDictionaries) throws(ArrowError) -> Value
    ) throws(DatabaseError) -> Value {
        do throws(ArrowError) {
            return try dictionaries.withLock { (known) throws(ArrowError) in try body(&known) }
        } catch {
            var error = DatabaseError(error, in: "table \"\(target.name)\"")
            if hasMissingTypes {
                error.message +=
                    "; a column of the type null takes the type of its first values once all nodes "
                    + "run this version"
            }
            throw error
        }
    }

    private func checkByteCount(
        _ message: Message, rowCount: Int, _ byteCountMax: Int
    ) throws(DatabaseError) {
        let byteCount = message.header.readableBytes + message.body.readableBytes
        guard byteCount > byteCountMax else { return }
        // Half of what would fit on average, as rows differ.
        let fitting = Double(rowCount) * Double(byteCountMax) / Double(byteCount) / 2
        throw DatabaseError(
            .resourceExhausted,
            "table \"\(target.name)\": the batch exceeds the limit of "
                + "\(byteText(byteCountMax)); send smaller batches, with pyarrow "
                + "write_table(table, max_chunksize=\(max(Int(fitting), 1)))")
    }
}

// MARK: For a StreamEvaluator

extension TableWriter {
    /// Whether a `StreamEvaluator` has to see the batches first.
    package var needsDuckDB: Bool {
        columns.defaults.contains(where: \.needsDuckDB) || enforcer?.evaluated.isEmpty == false
            || !advancingColumns.isEmpty
    }

    var upserts: UpsertRule { columns.upserts }

    var hasDictionaries: Bool { streamSchema.hasDictionaries }

    /// The omitted columns whose defaults need DuckDB.
    var evaluatedColumns: ArrowSchema {
        ArrowSchema(columns.defaults.filter { $0.needsDuckDB && $0.generation == nil }.map(\.field))
            .allowingNulls
    }

    /// The generated columns of a batch, which are null, and those that they are computed from; nil if none is to be computed.
    func generationInputs(of message: StreamMessage, evaluatedDefaults: ArrowRecordBatch?)
        throws(DatabaseError) -> ArrowRecordBatch?
    {
        let generated: Set<String> = Set(
            columns.defaults.filter { $0.generation != nil }.map(\.field.name))
        guard !generated.isEmpty else { return nil }
        return try expanding((message.header, message.body), upTo: batchByteCountMax) {
            (limit) throws(DatabaseError) in
            try inputs(for: generated, of: message, evaluatedDefaults, byteCountMax: limit)
        }
    }

    private func inputs(
        for generated: Set<String>, of message: StreamMessage,
        _ evaluatedDefaults: ArrowRecordBatch?,
        byteCountMax: Int
    ) throws(DatabaseError) -> ArrowRecordBatch {
        let all: ArrowRecordBatch = try rows(
            of: (message.header, message.body),
            adding: columns.defaults.filter { $0.generation == nil }, evaluatedDefaults,
            byteCountMax: byteCountMax)
        let given: ArrowRecordBatch = all.select(
            all.columns.indices.filter { !generated.contains(all.schema.fields[$0].name) })
        var byteCountMax: Int = byteCountMax
        let inputs: ArrowRecordBatch = try withTableErrors(target.name) {
            let conversion = try ArrowBatchConversion(
                from: given.schema, to: target.typedSchema.forGeneration)
            return try InfiniteDates.restoring(
                in: conversion.convert(given, byteCountMax: &byteCountMax), from: given)
        }
        return try normalized(inputs, for: .upsert) ?? inputs
    }

    /// For how many rows a message needs `evaluatedColumns`; nil if it doesn't need them. The batch is validated first, so that
    /// a count that it merely declares costs nothing.
    func rowCountForDefaults(in message: StreamMessage) throws(DatabaseError) -> Int? {
        guard columns.defaults.contains(where: \.needsDuckDB),
            case .recordBatch(let header)? = try? ArrowIPC.decodeMessage(
                header: ArrowBuffer(message.header))
        else { return nil }
        let defaults: [ColumnDefault] = try way(for: options(in: message.appMetadata).operation)
            .defaults
        guard !defaults.isEmpty else { return nil }
        return try expanding((message.header, message.body), upTo: batchByteCountMax) {
            (limit) throws(DatabaseError) in
            try reading { (dictionaries) throws(ArrowError) in
                let rowCount: Int = try ArrowIPC.decodeRecordBatch(
                    header: header, body: ArrowBuffer(message.body), schema: streamSchema,
                    dictionaries: &dictionaries, uncompressedByteCountMax: limit
                ).rowCount
                try ColumnDefault.checkSize(
                    of: defaults, rowCount: rowCount, byteCountMax: limit)
                return rowCount
            }
        }
    }

    /// A batch without rows that gets the first outcome of a session's write; nil unless that write has taken effect.
    func emptyRetry(of message: StreamMessage) -> Checked? {
        guard let options = try? options(in: message.appMetadata), let session = options.session,
            isApplied(session, options.sequence),
            reuse(session, options.sequence, target.writeID) == nil,
            let way = try? way(for: options.operation)
        else { return nil }
        let empty: ArrowRecordBatch = .empty(target.schema(of: way.layout))
        return Checked(
            batch: empty, message: ArrowIPC.encodeRecordBatch(empty).buffers, layout: way.layout,
            options: options)
    }

    private func options(in metadata: ByteBuffer) throws(DatabaseError) -> WriteOptions {
        if metadata.readableBytes == 0 { return WriteOptions() }
        // Parsed JSON is many times as large as its text.
        guard metadata.readableBytes <= 1 << 20 else {
            throw DatabaseError(
                .invalidArgument,
                "a batch's app_metadata exceeds 1 MiB; send only the write's options in it")
        }
        return try WriteOptions(appMetadata: metadata)
    }
}
