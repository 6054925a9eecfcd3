/// A streaming CSV reader that produces record batches. Memory use depends on the block size, not
/// on the size of the input.
///
/// ```swift
/// var reader = try ArrowCSVReader(path: "large.csv")
/// while let batch = try reader.next() { print(batch.rowCount) }
/// ```
///
/// To read incrementally, `append` chunks of any size, and call `next` until it returns nil. At the
/// end of the input, call `finish` and then `next` again. To read a whole file, use
/// `ArrowRecordBatch.init(csvFile:format:types:)`.
///
/// Unless you provide a schema, types are inferred from the first block: bool, int64, float64,
/// date32, time64, timestamp or string. Values that would lose information as numbers, such as zip
/// codes with leading zeros, are read as strings.
///
/// Errors report the line and column. The reader cannot continue after an error.
public struct ArrowCSVReader {
    /// The schema, once it is known.
    public private(set) var schema: ArrowSchema?

    private let format: ArrowCSVFormat
    private let types: [String: ArrowType]
    private let blockByteCount: Int
    private let nulls: CSVNulls
    private var input = TextInput()
    private var table: CSVTable?

    /// Creates a reader for incremental input.
    ///
    /// - Parameters:
    ///   - format: The CSV dialect.
    ///   - schema: The columns to read, matched by name, or by position if there is no header.
    ///     Other columns are skipped. If nil, all columns are read, with inferred types.
    ///   - types: Types by column name, which override the inferred types.
    ///   - blockByteCount: The approximate number of input bytes per batch.
    public init(
        format: ArrowCSVFormat = ArrowCSVFormat(), schema: ArrowSchema? = nil,
        types: [String: ArrowType] = [:], blockByteCount: Int = 4 << 20
    ) {
        self.format = format
        self.schema = schema
        self.types = types
        self.blockByteCount = max(blockByteCount, TextInput.byteCountMin)
        nulls = CSVNulls(format.nullTexts)
    }

    /// Creates a reader for a memory-mapped file. See `ArrowBuffer(mappingFileAt:)`.
    public init(
        path: String, format: ArrowCSVFormat = ArrowCSVFormat(), schema: ArrowSchema? = nil,
        types: [String: ArrowType] = [:], blockByteCount: Int = 4 << 20
    ) throws(ArrowError) {
        self.init(
            format: format, schema: schema, types: types, blockByteCount: blockByteCount)
        append(try ArrowBuffer(mappingFileAt: path))
        finish()
    }

    /// Appends a chunk of input.
    public mutating func append(_ bytes: ArrowBuffer) { input.append(bytes) }

    /// Signals the end of the input.
    public mutating func finish() { input.finish() }

    /// Returns the next batch, or nil if more input is needed or the input has ended.
    ///
    /// Throws `malformed` if the input is not valid CSV or a value does not match its column's
    /// type, and `invalidArgument` if a column of the schema is missing.
    public mutating func next() throws(ArrowError) -> ArrowRecordBatch? {
        while let rowCount = try readBlock() {
            if rowCount > 0 { return try table?.takeBatch() }
        }
        return nil
    }

    /// All rows in one batch; `finish` must have been called.
    mutating func readAll() throws(ArrowError) -> ArrowRecordBatch {
        while try readBlock() != nil {}
        guard let table else { return .empty(schema ?? ArrowSchema([])) }
        return try table.takeBatch()
    }

    /// Reads a block into the columns, and returns how many rows it had; nil if there is none yet, or none any more.
    private mutating func readBlock() throws(ArrowError) -> Int? {
        try begin()
        guard let table, let window = try input.window(blockByteCount) else { return nil }
        let block = try window.withUnsafeBytes { (bytes) throws(ArrowError) in
            let block = try input.scan(bytes, table.scanner)
            try table.read(block, bytes, input)
            return block
        }
        input.take(block.byteCount, of: window)
        return block.rowEnds.count
    }

    /// Reads the header, and finds out what the columns are.
    private mutating func begin() throws(ArrowError) {
        while table == nil, let window = try input.window(blockByteCount) {
            var headerByteCount = 0
            table = try window.withUnsafeBytes { (bytes) throws(ArrowError) -> CSVTable? in
                guard let start = try CSVStart(bytes, format, input) else { return nil }
                headerByteCount = start.byteCount
                return try CSVTable(
                    start, bytes, format: format, nulls: nulls, schema: schema, types: types, input)
            }
            schema = table?.schema ?? schema
            input.take(headerByteCount, of: window)
        }
    }

    /// The types that all rows have, by the names of their columns. Reads to the end.
    mutating func inferAll() throws(ArrowError) -> [String: ArrowType] {
        try begin()
        guard let table else { return [:] }
        var kinds = [TextKind](repeating: .nothing, count: table.names.count)
        while let window = try input.window(blockByteCount) {
            let byteCount = try window.withUnsafeBytes { (bytes) throws(ArrowError) in
                let block = try input.scan(bytes, table.scanner)
                table.infer(block, bytes, &kinds)
                return block.byteCount
            }
            input.take(byteCount, of: window)
        }
        var found: [String: ArrowType] = [:]
        for (name, kind) in zip(table.names, kinds) { found[name] = kind.type }
        return found
    }
}
