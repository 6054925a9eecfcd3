import MarbleArrow
import MarbleRaft

/// Whole rows that commits have added or removed, in commit order.
struct RowChanges {
    enum Operation: UInt8 {
        case delete, expire, insert
        /// Only netting produces it.
        case update

        var isRemoval: Bool { self == .delete || self == .expire }
    }

    /// The values, and then `addedFields`.
    let rows: ArrowRecordBatch
    /// For each update, the values that it has replaced, and for the other changes their own; nil if they are all their own.
    var previous: ArrowRecordBatch?

    private static let addedFields: [ArrowField] = [
        ArrowField("marble:time", JournalColumns.timeType, nullable: true),
        ArrowField("marble:operation", .uint8, nullable: false),
        ArrowField("marble:index", .uint64, nullable: false),
    ]

    static func schema(of values: [ArrowField]) -> ArrowSchema { ArrowSchema(values + addedFields) }

    init(_ rows: ArrowRecordBatch) { self.rows = rows }

    /// Rows that one commit has changed in the same way.
    init(
        _ operation: Operation, _ values: [ArrowArray], count: Int, at index: RaftIndex,
        time: Int64, schema: ArrowSchema
    ) throws(ArrowError) {
        rows = try ArrowRecordBatch(
            schema: schema,
            columns: values + [
                .repeating(time, count, as: JournalColumns.timeType),
                .repeating(operation.rawValue, count, as: .uint8),
                .repeating(index, count, as: .uint64),
            ])
    }

    /// The changes in a journal's rows, which must include the previous values if the table has a primary key; nil at a gap.
    init?(journal stored: ArrowRecordBatch, schema: ArrowSchema) throws(ArrowError) {
        let valueCount = schema.fields.count - Self.addedFields.count
        let arrays = stored.columns.dropFirst(JournalColumns.fixedFields.count)
        let added = [JournalColumns.time, JournalColumns.operation, JournalColumns.index].map {
            stored.columns[$0]
        }
        let own = try ArrowRecordBatch(schema: schema, columns: arrays.prefix(valueCount) + added)
        var gather = ArrowGather(schema: schema)
        let new = try gather.addSource(own)
        let old = try gather.addSource(
            ArrowRecordBatch(schema: schema, columns: arrays.suffix(valueCount) + added))
        let hasPrevious = stored.columns[JournalColumns.hasPrevious]
        var (codes, usesPrevious): ([UInt8], Bool) = ([], false)
        func append(_ operation: Operation, _ source: Int, _ rows: Range<Int>) {
            gather.append(source: source, rows: rows)
            codes += repeatElement(operation.rawValue, count: rows.count)
        }
        for (operation, run) in try JournalColumns.runs(in: stored) {
            switch operation {
            case .gap: return nil
            case .truncate, .expire, .watermark: break
            case .expired: append(.expire, new, run)
            case .former: append(.delete, new, run)
            case .current: append(.insert, new, run)
            case .delete where arrays.count == valueCount: append(.delete, new, run)
            case .delete, .insert, .upsert:
                var first = run.lowerBound
                for row in run where hasPrevious.bool(at: row) {
                    if operation != .delete { append(.insert, new, first..<row) }
                    append(.delete, old, row..<row + 1)
                    (first, usesPrevious) = (row, true)
                }
                if operation != .delete { append(.insert, new, first..<run.upperBound) }
            }
        }
        let isWhole = !usesPrevious && codes.count == own.rowCount
        self = try RowChanges(isWhole ? own : gather.finish()).with(codes: codes)
    }

    var count: Int { rows.rowCount }
    var valueCount: Int { rows.columns.count - Self.addedFields.count }
    var values: [ArrowArray] { Array(rows.columns.prefix(valueCount)) }
    var times: ArrowArray { rows.columns[valueCount] }
    var indexes: ArrowArray { rows.columns[valueCount + 2] }

    var operations: [Operation] {
        let column = rows.columns[valueCount + 1]
        return column.values.slice(offset: column.offset, count: count).bytes.map {
            guard let operation = Operation(rawValue: $0) else {
                preconditionFailure("a change has the unknown operation \($0)")
            }
            return operation
        }
    }

    /// The consecutive rows that have the same operation.
    var runs: [(operation: Operation, rows: Range<Int>)] {
        let operations = operations
        var runs: [(operation: Operation, rows: Range<Int>)] = []
        var first = 0
        while first < count {
            let end = operations[first...].firstIndex { $0 != operations[first] } ?? count
            runs.append((operations[first], first..<end))
            first = end
        }
        return runs
    }

    /// The same rows with other operations.
    func with(codes: [UInt8]) throws(ArrowError) -> RowChanges {
        var columns = rows.columns
        columns[valueCount + 1] = try ArrowArray(
            type: .uint8, length: codes.count, validity: nil, buffers: [ArrowBuffer(codes)])
        return RowChanges(try ArrowRecordBatch(schema: rows.schema, columns: columns))
    }
}
