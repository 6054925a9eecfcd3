import MarbleArrow
import MarbleQuery
import MarbleRaft

/// What a subscriber asks for besides a table's columns.
package struct ChangeOptions: Sendable, Equatable {
    /// Which rows are wanted, as in a read; nil for all.
    package var condition: String?
    package var parameters: [ScanParameter] = []
    package var includesPrevious: Bool = false
    package var includesCommitTime: Bool = false
    /// The name of the sink whose held changes are read.
    package var sink: String?

    package init() {}
}

/// The columns and rows that a subscriber receives. Turns changes into its record batches.
struct ChangeSelection: Sendable {
    static let operationColumn: String = "_operation"
    static let indexColumn: String = "_index"
    static let previousColumn: String = "_previous"
    static let commitTimeColumn: String = "_commit_time"
    /// The operation of the rows that a table had when the subscription began.
    static let snapshotOperation: String = "snapshot"

    /// What the subscriber receives.
    let schema: ArrowSchema
    /// The table's columns that are read: the subscribed ones, then those that only the condition needs.
    let columns: ArrowSchema
    /// Whether `columns` are the table's.
    let isWhole: Bool
    /// The positions of what is read from a journal's segment.
    let journalColumns: [Int]
    /// The option that only a journal can serve; nil if there is none.
    let journalOption: String?

    /// The subscribed columns.
    let selected: ArrowSchema
    let options: ChangeOptions
    /// Bound to `columns`.
    private let condition: RowCondition?
    /// Whether a write can make an existing row stop matching the condition.
    private let testsPrevious: Bool
    /// By position in `columns`.
    private let isKey: [Bool]
    /// Without a primary key, a delete has the whole row.
    private let isKeyed: Bool

    /// - Parameter positions: of the subscribed columns; nil for all.
    init(
        of table: JournalColumns, named name: String, positions: [Int]?, options: ChangeOptions,
        conditions: ConditionCache, tableOptions: TableOptions
    ) throws(DatabaseError) {
        // The option may have changed since the table had these columns, but not while they had declared types.
        let sqlTypes: String? = table.table.metadata[TableOptions.Name.sqlTypes.metadataKey]
        let isTyped: Bool = tableOptions.declaresConstraints && sqlTypes?.lowercased() == "true"
        func bind(to schema: ArrowSchema) throws(DatabaseError) -> RowCondition? {
            try conditions.bind(
                options.condition, parameters: options.parameters,
                to: isTyped ? schema : schema.withoutDeclaredTypes,
                table: name)
        }
        let subscribed: [Int] = positions ?? Array(table.table.fields.indices)
        let tested: [Int] = try bind(to: table.table)?.columns ?? []
        let read: [Int] = subscribed + tested.filter { !subscribed.contains($0) }
        self.options = options
        isWhole = positions == nil
        selected = positions.map { table.table.select($0) } ?? table.table
        columns = read == subscribed ? selected : table.table.select(read)
        condition = try bind(to: columns)
        isKeyed = table.isKeyed
        isKey = read.map(table.keyPositions.contains)
        testsPrevious = table.isKeyed && !tested.allSatisfy(table.keyPositions.contains)
        guard table.isKeyed || !options.includesPrevious || options.sink != nil else {
            throw DatabaseError(
                .failedPrecondition,
                "table \"\(name)\" has no primary key, so no write replaces a row; omit \"previous\"",
                reason: .noPrimaryKey)
        }
        journalColumns = table.positions(
            of: read,
            withPrevious: options.sink == nil ? options.includesPrevious || testsPrevious : isKeyed)
        journalOption =
            if options.includesPrevious {
                "\"previous\""
            } else if options.includesCommitTime {
                "\"commit_time\""
            } else {
                testsPrevious ? "\"where\" on columns outside the primary key" : nil
            }
        let added: [ArrowField] = Self.addedFields(options, selected: selected)
        for field in added where selected.index(of: field.name) != nil {
            let remedy =
                options.sink == nil
                ? "list the other columns in \"columns\""
                : "rename it, or deliver a materialized view without it"
            throw DatabaseError(
                .invalidArgument,
                """
                table "\(name)" has a column "\(field.name)", a name that the change feed \
                reserves; \(remedy)
                """
            )
        }
        // Changes repeat the values of rows, so a table that is created from them must not inherit constraints.
        let marked = ArrowSchema(selected.fields + added, metadata: selected.metadata)
        schema = tableOptions.declaresConstraints ? TableConstraints().declared(in: marked) : marked
    }

    private static func addedFields(_ options: ChangeOptions, selected: ArrowSchema) -> [ArrowField]
    {
        var fields: [ArrowField] = []
        if options.includesPrevious {
            fields.append(ArrowField(previousColumn, .struct(selected.fields), nullable: true))
        }
        if options.includesCommitTime {
            fields.append(ArrowField(commitTimeColumn, JournalColumns.timeType, nullable: true))
        }
        return fields + [
            ArrowField(operationColumn, .utf8, nullable: false),
            ArrowField(indexColumn, .uint64, nullable: false),
        ]
    }

    // MARK: Rows without previous values

    /// The rows of a change in memory.
    func rows(of change: TableChange) throws(ArrowError) -> [ArrowRecordBatch] {
        let isOfTable: Bool = change.operation == .truncate || change.operation == .expire
        var sources: [ArrowRecordBatch] = change.batchesInShardOrder
        if change.operation == .truncate {
            sources = [try ArrowRecordBatch(schema: ArrowSchema([]), columns: [])]
        }
        var batches: [ArrowRecordBatch] = []
        for source in sources {
            var rows = try ArrowRecordBatch(
                schema: columns,
                columns: source.changeColumns(columns, rowCount: isOfTable ? 1 : source.rowCount))
            if let condition, !isOfTable {
                rows = try rows.filter(bits: condition.select(in: rows).words)
                if rows.rowCount == 0 { continue }
            }
            batches.append(try marked(rows, as: change.operation.rawValue, at: change.index))
        }
        return batches
    }

    /// The time of the first of some delivered rows, in microseconds; nil unless the subscriber receives it.
    func commitTime(of rows: ArrowRecordBatch) -> Int64? {
        options.includesCommitTime ? rows.column(Self.commitTimeColumn)?.int64(at: 0) : nil
    }

    /// Adds the feed's columns to rows that begin with the subscribed ones.
    func marked(
        _ rows: ArrowRecordBatch, as operation: String, at index: RaftIndex
    ) throws(ArrowError) -> ArrowRecordBatch {
        var arrays: [ArrowArray] = Array(rows.columns.prefix(selected.fields.count))
        for field in schema.fields.dropFirst(arrays.count).dropLast(2) {
            arrays.append(try .nulls(rows.rowCount, of: field))
        }
        arrays.append(try .texts([(operation, rows.rowCount)]))
        arrays.append(try .repeating(index, rows.rowCount, as: .uint64))
        return try ArrowRecordBatch(schema: schema, columns: arrays)
    }

    // MARK: Netted rows

    /// Only a sink can distinguish an insert from an update.
    func rows(ofNet changes: RowChanges) throws(ArrowError) -> ArrowRecordBatch {
        var arrays = changes.values
        let runs = changes.runs
        if options.includesPrevious, runs.allSatisfy({ $0.operation == .insert }) {
            arrays.append(try .nulls(changes.count, of: schema.fields[arrays.count]))
        } else if options.includesPrevious {
            arrays.append(
                try ArrowArray(
                    type: .struct(selected.fields), length: changes.count,
                    validity: ArrowArray(changes.operations.map { $0 != .insert }).values,
                    buffers: [], children: RowChanges(changes.previous ?? changes.rows).values))
        }
        if options.includesCommitTime { arrays.append(changes.times) }
        arrays.append(try .texts(runs.map { (name(of: $0), $1.count) }))
        return try ArrowRecordBatch(schema: schema, columns: arrays + [changes.indexes])
    }

    private func name(of operation: RowChanges.Operation) -> String {
        switch operation {
        case .delete: "delete"
        case .expire: "expire"
        case .insert: options.sink == nil ? "upsert" : "insert"
        case .update: options.sink == nil ? "upsert" : "update"
        }
    }

    // MARK: Rows of a journal

    /// - Parameter stored: rows with the columns `journalColumns`.
    func rows(ofJournal stored: ArrowRecordBatch) throws(ArrowError) -> ArrowRecordBatch {
        let stored: ArrowRecordBatch = try matching(Self.visible(stored))
        var arrays: [ArrowArray] = Array(values(in: stored).prefix(selected.fields.count))
        if options.includesPrevious {
            let exists: ArrowArray = stored.columns[JournalColumns.hasPrevious]
            var bits = [UInt8](repeating: 0, count: (stored.rowCount + 7) / 8)
            for row in 0..<stored.rowCount where exists.bool(at: row) {
                bits[row / 8] |= 1 << UInt8(row % 8)
            }
            arrays.append(
                try ArrowArray(
                    type: .struct(selected.fields), length: stored.rowCount,
                    validity: ArrowBuffer(bits), buffers: [],
                    children: Array(previous(in: stored).prefix(selected.fields.count))))
        }
        if options.includesCommitTime { arrays.append(stored.columns[JournalColumns.time]) }
        arrays.append(try .texts(JournalColumns.runs(in: stored).map { ($0.rawValue, $1.count) }))
        arrays.append(stored.columns[JournalColumns.index])
        return try ArrowRecordBatch(schema: schema, columns: arrays)
    }

    private func values(in stored: ArrowRecordBatch) -> ArraySlice<ArrowArray> {
        stored.columns.dropFirst(JournalColumns.fixedFields.count).prefix(columns.fields.count)
    }

    private func previous(in stored: ArrowRecordBatch) -> ArraySlice<ArrowArray> {
        stored.columns.suffix(columns.fields.count)
    }

    /// The changes that a copy of the matching rows needs. An upsert after which its row no longer matches becomes a delete.
    private func matching(_ stored: ArrowRecordBatch) throws(ArrowError) -> ArrowRecordBatch {
        guard let condition else { return stored }
        func select(_ arrays: ArraySlice<ArrowArray>) throws(ArrowError) -> [UInt64] {
            condition.select(in: try ArrowRecordBatch(schema: columns, columns: Array(arrays)))
                .words
        }
        let new: [UInt64] = try select(values(in: stored))
        let old: [UInt64] = testsPrevious ? try select(previous(in: stored)) : new
        let exists: ArrowArray = stored.columns[JournalColumns.hasPrevious]
        var gather = ArrowGather(schema: stored.schema)
        let source: Int = try gather.addSource(stored)
        var deletes: Int?
        for (operation, rows) in try JournalColumns.runs(in: stored) {
            guard operation != .truncate, operation != .expire else {
                gather.append(source: source, rows: rows)
                continue
            }
            for row in rows {
                let bit: UInt64 = 1 << UInt64(row % 64)
                let matched: Bool = old[row / 64] & bit != 0 && exists.bool(at: row)
                if operation == .delete && isKeyed ? matched : new[row / 64] & bit != 0 {
                    gather.append(source: source, row: row)
                } else if matched {
                    if deletes == nil { deletes = try gather.addSource(asDeletes(stored)) }
                    if let deletes { gather.append(source: deletes, row: row) }
                }
            }
        }
        return try gather.finish()
    }

    private func asDeletes(_ stored: ArrowRecordBatch) throws(ArrowError) -> ArrowRecordBatch {
        var arrays: [ArrowArray] = stored.columns
        arrays[JournalColumns.operation] = try .repeating(
            JournalColumns.code(of: .delete), stored.rowCount, as: .uint8)
        for position in columns.fields.indices where !isKey[position] {
            arrays[JournalColumns.fixedFields.count + position] = try .nulls(
                stored.rowCount, of: columns.fields[position])
        }
        return try ArrowRecordBatch(schema: stored.schema, columns: arrays)
    }

    /// Leaves out the rows that only views and sinks read.
    private static func visible(_ stored: ArrowRecordBatch) throws(ArrowError) -> ArrowRecordBatch {
        let runs: [Range<Int>] = try JournalColumns.runs(in: stored).filter {
            ![.expired, .gap, .former, .current, .watermark].contains($0.operation)
        }.map(\.rows)
        guard runs.reduce(0, { $0 + $1.count }) < stored.rowCount else { return stored }
        return runs.isEmpty ? .empty(stored.schema) : try stored.take(rows: Array(runs.joined()))
    }
}

extension ArrowSchema {
    /// The same columns, all nullable, because a deleted row has only its key.
    var forChanges: ArrowSchema { ArrowSchema(allowingNulls.fields, metadata: metadata) }
}

extension ArrowRecordBatch {
    /// The values of a change for the subscribed columns, with nulls for those that it lacks.
    func changeColumns(_ schema: ArrowSchema, rowCount: Int) throws(ArrowError) -> [ArrowArray] {
        var byteCountMax = Table.batchByteCountMax
        return try schema.fields.map { (field) throws(ArrowError) in
            if let values = column(field.name) { return values }
            return try ArrowConversion.nulls(
                rowCount, of: field.type, name: field.name, byteCountMax: &byteCountMax)
        }
    }
}

extension ArrowArray {
    /// A string column of runs of equal values. A builder would take longer for it than a scan takes for all other columns.
    fileprivate static func texts(_ runs: [(text: String, count: Int)]) throws(ArrowError)
        -> ArrowArray
    {
        var (offsets, values): ([Int32], [UInt8]) = ([0], [])
        offsets.reserveCapacity(runs.reduce(1) { $0 + $1.count })
        for (text, count) in runs where count > 0 {
            var bytes = [UInt8](text.utf8)
            let (start, width): (Int, Int) = (values.count, bytes.count)
            guard start + count * width <= Int32.max else {
                throw ArrowError(.limitExceeded, "a change has too many rows for one batch")
            }
            for row in 1...count { offsets.append(Int32(truncatingIfNeeded: start + row * width)) }
            while bytes.count < count * width { bytes += bytes }
            values += bytes.prefix(count * width)
        }
        return try ArrowArray(
            type: .utf8, length: offsets.count - 1, validity: nil,
            buffers: [offsets.withUnsafeBytes { ArrowBuffer(copying: $0) }, ArrowBuffer(values)])
    }

    fileprivate static func nulls(_ count: Int, of field: ArrowField) throws(ArrowError)
        -> ArrowArray
    {
        var byteCountMax: Int = Table.batchByteCountMax
        // Copying a block is much faster than building each null.
        let block = try ArrowConversion.nulls(
            Swift.min(count, 512), of: field.type, name: field.name, byteCountMax: &byteCountMax)
        guard block.length < count else { return block }
        return try .concatenate(
            stride(from: 0, to: count, by: block.length).map {
                block.slice(offset: 0, length: Swift.min(block.length, count - $0))
            })
    }
}
