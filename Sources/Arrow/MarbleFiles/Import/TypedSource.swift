package import MarbleArrow

/// The batches of a file in a format that has types, or of a query.
package struct TypedBatches {
    var schema: ArrowSchema
    var notes: [String] = []
    /// Returns nil at the end.
    var next: () throws -> ArrowRecordBatch?

    package init(schema: ArrowSchema, next: @escaping () throws -> ArrowRecordBatch?) {
        self.schema = schema
        self.next = next
    }
}

/// Reads the formats that this module leaves to others.
package protocol TypedReaders {
    func arrow(path: String, name: String) throws -> TypedBatches

    /// Runs a query in DuckDB.
    ///
    /// - Parameters:
    ///   - name: of the file that the query reads, for errors.
    ///   - remedy: for errors.
    ///   - retype: returns the schema to use for the result's, with the same memory layout.
    func query(
        _ sql: String, name: String, remedy: String, retype: (ArrowSchema) -> ArrowSchema
    ) throws -> TypedBatches
}

/// A file in a format that has types.
struct TypedSource: RowSource {
    private static let batchRowCount = 50_000
    private static let batchByteCount = 8 << 20

    let summary: String
    let notes: [String]
    var columns: [SourceColumn]
    let rowCount: Int? = nil
    let hasLongRows = true
    /// The key that an exported Arrow file names.
    let primaryKey: String?
    /// The partition key that an exported Arrow file names.
    let partitionKey: [String]?
    /// The constraints, indexes and types that an exported Arrow file declares.
    let rules: TableRules
    private let file: InputFile
    private let open: (OpenFile) throws -> TypedBatches

    init(
        _ file: InputFile, summary: String, open: @escaping (OpenFile) throws -> TypedBatches
    ) throws {
        let opened = try file.open()
        let batches = try withExtendedLifetime(opened) { try open(opened) }
        self.file = file
        self.summary = summary
        self.open = open
        notes = batches.notes
        primaryKey = batches.schema.metadata[ImportTable.primaryKeyMetadataKey]
        partitionKey = batches.schema.metadata[ImportTable.partitionKeyMetadataKey]
            .map(ImportTable.columns(ofKey:))
        rules = TableRules(in: batches.schema.metadata)
        columns = batches.schema.withoutDictionaries.fields.map {
            SourceColumn(name: $0.name, content: .typed($0), hasNulls: true)
        }
    }

    func place(of offset: Int) -> String { file.name }

    /// Reads all rows without converting them.
    func forEachBatch(_ body: (ArrowRecordBatch) -> Void) throws {
        let opened: OpenFile = try file.open()
        defer { withExtendedLifetime(opened) {} }
        let batches: TypedBatches = try open(opened)
        while let batch = try batches.next() { body(batch) }
    }

    func read(as plans: [ColumnPlan], deliver: ([ArrowArray]) async throws -> Void) async throws {
        let opened = try file.open()
        defer { withExtendedLifetime(opened) {} }
        let batches = try open(opened)
        var (pending, byteCount, pendingCount, rowCount) = ([ArrowRecordBatch](), 0, 0, 0)
        do {
            while true {
                let batch = try batches.next()?.decodingDictionaries()
                if let batch, batch.rowCount > 0 {
                    pending.append(batch)
                    byteCount += batch.byteCount
                    pendingCount += batch.rowCount
                }
                let isFull = pendingCount >= Self.batchRowCount || byteCount >= Self.batchByteCount
                if isFull || batch == nil, !pending.isEmpty {
                    let whole = pending.count == 1 ? pending[0] : try .concatenate(pending)
                    (pending, byteCount, pendingCount) = ([], 0, 0)
                    for part in whole.parts(byteCountMax: 2 * Self.batchByteCount) {
                        let arrays = try zip(part.columns, zip(plans, columns)).map {
                            try $1.0.convert(
                                $0, file: file.name, firstRow: rowCount, isCSV: $1.1.isText)
                        }
                        rowCount += part.rowCount
                        try await deliver(arrays)
                    }
                }
                if batch == nil { break }
            }
        } catch let error as ArrowError {
            throw FileError("\(file.name): \(error.message)")
        }
        _ = try file.open()
    }
}

extension ColumnPlan {
    /// Converts typed values exactly: directly if Arrow defines the conversion, and otherwise through their text.
    ///
    /// - Parameter isCSV: whether the values are the text of CSV fields, which can be blank or null markers.
    func convert(_ array: ArrowArray, file: String, firstRow: Int, isCSV: Bool = false) throws
        -> ArrowArray
    {
        func failure(_ row: Int, _ flaw: ValueFlaw) -> FileError {
            FileError("\(file), row \(firstRow + row + 1): \(message(flaw))")
        }
        if isRequired, let row = (0..<array.length).first(where: array.isNull) {
            throw failure(row, nullFlaw)
        }
        let isRounded = roundsFloats && reader.type.isFloat && array.type != reader.type
        let isParsed: Bool = isCSV && !reader.holdsEmpty
        // Arrow's conversions would scale an infinity like a finite time.
        let scalesInfinity = array.type != reader.type && array.hasInfiniteTimes
        if !isRounded, !isParsed, !scalesInfinity,
            let conversion = ArrowConversion(from: array.type, to: reader.type)
        {
            func converted(_ array: ArrowArray) throws -> ArrowArray {
                var byteCountMax = 1 << 30
                return try conversion.convert(array, name: field.name, byteCountMax: &byteCountMax)
            }
            do { return try converted(array) } catch {
                let rows = 0..<array.length
                guard
                    let row = rows.first(where: {
                        (try? converted(array.slice(offset: $0, length: 1))) == nil
                    })
                else { throw error }
                let value = array.shownValue(at: row) ?? "a long value"
                let remedy = "correct the value, or change the column's type"
                throw failure(
                    row,
                    ValueFlaw(
                        message: "has \(value), which is not a valid \(reader.type); \(remedy)"))
            }
        }
        let builder = ArrowColumnBuilder(reader.type, expectedCount: array.length)
        var writer = ValueWriter()
        for row in 0..<array.length {
            let value = array.value(at: row)
            guard value != .null else {
                builder.appendNull()
                continue
            }
            writer.bytes.removeAll(keepingCapacity: true)
            writer.append(value, array.type)
            let isNull: Bool =
                isParsed
                && writer.bytes.withUnsafeBytes {
                    $0.withoutBlanks.isEmpty
                        || hasNullMarkers && NullMarkers.contains($0.withoutBlanks)
                }
            do throws(ValueFlaw) {
                if isNull {
                    try appendNull(to: builder)
                } else {
                    try reader.append(writer.bytes, to: builder)
                }
            } catch {
                throw failure(row, error)
            }
        }
        return try builder.makeArray()
    }
}
