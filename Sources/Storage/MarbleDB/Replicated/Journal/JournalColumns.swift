import MarbleArrow
import MarbleStore

/// The columns of a journal's segment: four that describe the change, the table's, and for a table with a key the table's again,
/// with the previous values.
struct JournalColumns: Sendable {
    static let index: Int = 0
    static let time: Int = 1
    static let operation: Int = 2
    static let hasPrevious: Int = 3
    static let timeType: ArrowType = .timestamp(.microsecond, timezone: "UTC")
    static let fixedFields: [ArrowField] = [
        ArrowField("index", .uint64, nullable: false),
        ArrowField("time", timeType, nullable: false),
        ArrowField("operation", .uint8, nullable: false),
        ArrowField("has_previous", .bool, nullable: false),
    ]
    /// What the fixed fields take in each row.
    static let fixedByteCount: Int = 18
    /// The stored code of an operation is its position here.
    static let operations: [TableChange.Operation] = [
        .upsert, .insert, .delete, .truncate, .expire, .expired, .gap, .former, .current,
        .watermark,
    ]

    /// A segment has each column twice, and must remain within the limit of a schema.
    static let columnCountMax: Int = 8000

    private static let rowPrefix: String = "row."
    private static let previousPrefix: String = "previous."
    private static let metadataPrefix: String = "table."
    private static let keyMetadataKey: String = "key"

    /// The table's columns, all nullable.
    let table: ArrowSchema
    let keyPositions: [Int]

    /// - Parameter schema: the table's columns, now or before a change.
    init(_ schema: ArrowSchema, primaryKey: [String]) {
        table = schema.forChanges
        keyPositions = primaryKey.compactMap(schema.index(of:))
    }

    /// The columns that a table had while a segment was open.
    init(ofSegment segment: ArrowSchema) {
        let fields: [ArrowField] = segment.fields.compactMap { field in
            field.name.removingPrefix(Self.rowPrefix).map { field.named($0) }
        }
        let entries: [ArrowMetadata.Entry] = segment.metadata.entries.compactMap { entry in
            entry.key.removingPrefix(Self.metadataPrefix).map { .init(key: $0, value: entry.value) }
        }
        table = ArrowSchema(fields, metadata: ArrowMetadata(entries))
        keyPositions = (segment.metadata[Self.keyMetadataKey] ?? "").split(separator: ",")
            .compactMap { Int($0) }.filter(fields.indices.contains)
    }

    static func code(of operation: TableChange.Operation) -> UInt8 {
        guard let position = operations.firstIndex(of: operation) else {
            preconditionFailure("\(operation) has no code")
        }
        return UInt8(position)
    }

    /// The runs of stored rows that have the same operation.
    static func runs(in stored: ArrowRecordBatch) throws(ArrowError) -> [(
        operation: TableChange.Operation, rows: Range<Int>
    )] {
        let column: ArrowArray = stored.columns[operation]
        let codes: [UInt8] = column.values.slice(offset: column.offset, count: column.length).bytes
        var runs: [(operation: TableChange.Operation, rows: Range<Int>)] = []
        var start: Int = 0
        while start < codes.count {
            let code: UInt8 = codes[start]
            guard code < operations.count else {
                throw ArrowError(.malformed, "a change has the unknown operation \(code)")
            }
            let end: Int = codes[start...].firstIndex { $0 != code } ?? codes.count
            runs.append((operations[Int(code)], start..<end))
            start = end
        }
        return runs
    }

    static func canRecord(_ table: ArrowSchema) -> Bool {
        table.nestedColumnCount <= columnCountMax
    }

    /// Whether a schema is that of a segment.
    static func describes(_ segment: ArrowSchema) -> Bool {
        JournalColumns(ofSegment: segment).schema.fields == segment.fields
    }

    var isKeyed: Bool { !keyPositions.isEmpty }

    /// The schema of a segment.
    var schema: ArrowSchema {
        let rows: [ArrowField] = table.fields.map { $0.named(Self.rowPrefix + $0.name) }
        let previous: [ArrowField] = table.fields.map { $0.named(Self.previousPrefix + $0.name) }
        var metadata = ArrowMetadata(
            table.metadata.entries.map { .init(key: Self.metadataPrefix + $0.key, value: $0.value) }
        )
        metadata[Self.keyMetadataKey] = keyPositions.map { String($0) }.joined(separator: ",")
        return ArrowSchema(Self.fixedFields + rows + (isKeyed ? previous : []), metadata: metadata)
    }

    /// The positions in a segment of the fixed columns, and of some columns of the table.
    func positions(of columns: [Int], withPrevious: Bool) -> [Int] {
        let rows: [Int] = columns.map { Self.fixedFields.count + $0 }
        let previous: [Int] = withPrevious ? rows.map { $0 + table.fields.count } : []
        return Array(Self.fixedFields.indices) + rows + previous
    }
}

/// Makes the rows of one segment.
struct JournalEncoder: Sendable {
    let segment: Table
    /// Null rows with the table's columns, which all changes share.
    let blank: ArrowRecordBatch
    /// What a row of the table takes at least.
    let rowByteCountMin: Int
    private let isKeyed: Bool

    private static let partRowCountMax: Int = 8192
    private static let blankByteCountMax: Int = 1 << 20

    init(_ segment: Table) throws(ArrowError) {
        let columns = JournalColumns(ofSegment: segment.schema)
        self.segment = segment
        isKeyed = columns.isKeyed
        rowByteCountMin = try Self.nulls(1, columns.table).byteCount
        let rowCount: Int = Self.blankByteCountMax / max(rowByteCountMin, 1)
        blank = try Self.nulls(min(max(rowCount, 1), Self.partRowCountMax), columns.table)
    }

    private static func nulls(_ count: Int, _ schema: ArrowSchema) throws(ArrowError)
        -> ArrowRecordBatch
    {
        let none = try ArrowRecordBatch(schema: ArrowSchema([]), columns: [])
        return try ArrowRecordBatch(
            schema: schema, columns: none.changeColumns(schema, rowCount: count))
    }

    /// The fixed columns for new rows. The parts of a change share them.
    static func heading(
        _ operation: TableChange.Operation, at index: UInt64, time: CommitTime, rowCount count: Int
    ) throws(ArrowError) -> [ArrowArray] {
        [
            try .repeating(index, count, as: .uint64),
            try .repeating(time.microseconds, count, as: JournalColumns.timeType),
            try .repeating(JournalColumns.code(of: operation), count, as: .uint8),
            try ArrowArray(
                type: .bool, length: count, validity: nil,
                buffers: [ArrowBuffer([UInt8](repeating: 0, count: (count + 7) / 8))]),
        ]
    }

    /// The row that stands for deferred rows until they are written.
    func placeholder(at index: UInt64, time: CommitTime) throws(ArrowError) -> ArrowRecordBatch {
        try rows(
            of: ReplacedRows.none(of: blank.slice(offset: 0, length: 1), blank: blank)[0], .gap,
            heading: Self.heading(.gap, at: index, time: time, rowCount: 1))
    }

    /// - Parameters:
    ///   - part: its written rows may lack columns, which become null.
    ///   - selection: if there is one, the previous rows have only its columns.
    func rows(
        of part: ReplacedRows, _ operation: TableChange.Operation, heading: [ArrowArray],
        selection: JournalSelection? = nil
    ) throws(ArrowError) -> ArrowRecordBatch {
        let count: Int = part.existed.count
        var columns: [ArrowArray] = heading.map { $0.slice(offset: 0, length: count) }
        if isKeyed, part.existed.contains(true) {
            columns[JournalColumns.hasPrevious] = try ArrowArray(part.existed)
        }
        if operation == .upsert || operation == .insert {
            columns += part.written.columns
        } else {
            columns += zip(blank.schema.fields, blank.columns).map { field, nulls in
                part.written.column(field.name) ?? nulls.slice(offset: 0, length: count)
            }
        }
        var previous = part.previous.columns
        if let selection {
            previous = blank.columns.map { $0.slice(offset: 0, length: count) }
            for position in previous.indices where !selection.written.contains(position) {
                columns[heading.count + position] = previous[position]
            }
            for (position, array) in zip(selection.previous, part.previous.columns) {
                previous[position] = array
            }
        }
        if isKeyed { columns += previous }
        return try ArrowRecordBatch(schema: segment.schema, columns: columns)
    }
}

extension ArrowArray {
    /// A column of a fixed-width type in which all rows have one value.
    static func repeating<Value: FixedWidthInteger>(
        _ value: Value, _ count: Int, as type: ArrowType
    ) throws(ArrowError) -> ArrowArray {
        let values: ArrowBuffer = [Value](repeating: value, count: count).withUnsafeBytes {
            ArrowBuffer(copying: $0)
        }
        return try ArrowArray(type: type, length: count, validity: nil, buffers: [values])
    }
}

extension ArrowField {
    fileprivate func named(_ name: String) -> ArrowField {
        var field: ArrowField = self
        field.name = name
        return field
    }
}

extension String {
    /// By bytes, because a combining character would join the prefix's last one.
    fileprivate func removingPrefix(_ prefix: String) -> String? {
        guard utf8.starts(with: prefix.utf8) else { return nil }
        return String(decoding: utf8.dropFirst(prefix.utf8.count), as: UTF8.self)
    }
}
