import MarbleArrow

/// Copies the rows that a lookup has found in many chunks into one batch.
///
/// Uncompressed fixed-width values are decoded straight into the result, so a chunk costs little more than its rows.
struct CopiedRows {
    /// Ascending, without repetitions.
    private let positions: [Int]
    private let columnCount: Int
    private var columns: [CopiedColumn]
    private(set) var rowCount: Int = 0
    /// How many chunks the rows are from.
    private(set) var chunkCount: Int = 0

    private static let byteCountMax: Int = 4 << 20

    /// - Parameter wanted: positions among the table's columns; nil for all.
    init(columns wanted: [Int]?, among columnCount: Int) {
        positions = wanted.map { Set($0).sorted() } ?? Array(0..<columnCount)
        self.columnCount = columnCount
        columns = Array(repeating: CopiedColumn(), count: positions.count)
    }

    var byteCount: Int { columns.reduce(0) { $0 + $1.byteCount } }

    /// Whether `finish` must be called before more rows are appended.
    var isFull: Bool { byteCount >= Self.byteCountMax || columns.contains { $0.isFull } }

    /// - Parameter rows: ascending; at least one.
    mutating func append(_ rows: [Int], of chunk: ChunkRows) throws(StoreError) {
        switch try chunk.checked(columns: positions, at: rows) {
        case .plain(let batch):
            try gathering {
                for (number, position) in positions.enumerated() {
                    try columns[number].append(rows, of: EncodedColumn(batch.columns[position]))
                }
            }
        case .encoded(let encoded):
            try encoded.decoding { () throws(ArrowError) in
                for (number, position) in positions.enumerated() {
                    try columns[number].append(rows, of: encoded[position])
                }
            }
        }
        rowCount += rows.count
        chunkCount += 1
    }

    /// Removes and returns the rows, of which there must be at least one. The columns keep their positions, and the others are
    /// placeholders of the type `null`.
    mutating func finish() throws(StoreError) -> ArrowRecordBatch {
        defer { (rowCount, chunkCount) = (0, 0) }
        return try gathering {
            var arrays: [Int: ArrowArray] = [:]
            for (number, position) in positions.enumerated() {
                arrays[position] = try columns[number].finish()
            }
            return try ArrowRecordBatch(placing: arrays, among: columnCount, rowCount: rowCount)
        }
    }

    /// The same, with the fields and the metadata of the table's schema.
    mutating func finish(as schema: ArrowSchema) throws(StoreError) -> ArrowRecordBatch {
        let batch: ArrowRecordBatch = try finish()
        var named: ArrowSchema = schema
        if positions.count < columnCount {
            var fields: [ArrowField] = batch.schema.fields
            for position in positions { fields[position] = schema.fields[position] }
            named = ArrowSchema(fields, metadata: schema.metadata)
        }
        return try gathering { try batch.with(schema: named) }
    }
}

private struct CopiedColumn {
    /// The type of the rows that were appended last.
    private var type: ArrowType = .null
    private var pieces: [ArrowArray] = []
    /// The fixed-width values that follow the pieces, and the positions of the nulls among them.
    private var numbers: [UInt8] = []
    private var numberCount: Int = 0
    private var nulls: [Int] = []
    private(set) var byteCount: Int = 0
    /// Joining nested or dictionary-encoded pieces can exceed a limit of their type, however few bytes they have.
    private(set) var isFull: Bool = false

    mutating func append(_ rows: [Int], of column: EncodedColumn) throws(ArrowError) {
        if column.type != type {
            try finishNumbers()
            type = column.type
        }
        guard let width = type.byteWidth, width > 0 else {
            let piece: ArrowArray = try column.array(takingAscending: rows)
            pieces.append(piece)
            byteCount += piece.byteCount
            isFull = StoredLayout(type) == nil || !type.children.isEmpty
            return
        }
        let (first, start): (Int, Int) = (numberCount, numbers.count)
        numbers.append(contentsOf: repeatElement(0, count: rows.count * width))
        let own: [Int] = try numbers.withUnsafeMutableBufferPointer { (bytes) throws(ArrowError) in
            guard let base = bytes.baseAddress else { preconditionFailure("no rows were given") }
            return try column.writeNumbers(takingAscending: rows, to: base + start)
        }
        for null in own { nulls.append(first + null) }
        numberCount += rows.count
        byteCount += rows.count * width
    }

    mutating func finish() throws(ArrowError) -> ArrowArray {
        defer { self = CopiedColumn() }
        try finishNumbers()
        return pieces.count == 1 ? pieces[0] : try .concatenate(pieces)
    }

    private mutating func finishNumbers() throws(ArrowError) {
        guard numberCount > 0 else { return }
        var validity: [UInt8] = Array(repeating: .max, count: (numberCount + 7) / 8)
        for row in nulls { validity[row / 8] &= ~(1 << UInt8(row % 8)) }
        pieces.append(
            try ArrowArray(
                type: type, length: numberCount,
                validity: nulls.isEmpty ? nil : ArrowBuffer(validity),
                buffers: [ArrowBuffer(numbers)], validation: .structure))
        (numbers, numberCount, nulls) = ([], 0, [])
    }
}
