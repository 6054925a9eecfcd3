extension ArrowRecordBatch {
    /// Reads a CSV file as one batch: `try ArrowRecordBatch(csvFile: "orders.csv")`.
    ///
    /// `types` specifies types by column name. The other types are inferred from all values,
    /// whereas `ArrowCSVReader` infers them from the first block. Use that reader for files larger
    /// than memory. Throws the same errors as the reader.
    public init(
        csvFile path: String, format: ArrowCSVFormat = ArrowCSVFormat(),
        types: [String: ArrowType] = [:]
    ) throws(ArrowError) {
        try self.init(csv: ArrowBuffer(mappingFileAt: path), format: format, types: types)
    }

    /// Reads in-memory CSV as one batch. Otherwise behaves like `init(csvFile:format:types:)`.
    public init(
        csv bytes: ArrowBuffer, format: ArrowCSVFormat = ArrowCSVFormat(),
        types: [String: ArrowType] = [:]
    ) throws(ArrowError) {
        func reader(_ types: [String: ArrowType]) -> ArrowCSVReader {
            var reader = ArrowCSVReader(format: format, types: types)
            reader.append(bytes)
            reader.finish()
            return reader
        }
        do throws(ArrowError) {
            var first = reader(types)
            self = try first.readAll()
        } catch {
            guard error.cause is TextInferenceFailed else { throw error }
            // The first values said too little.
            var whole = reader(types)
            var second = reader(try whole.inferAll().merging(types) { $1 })
            self = try second.readAll()
        }
    }
}

extension ArrowRecordBatch {
    /// Reads a JSON Lines file as one batch: `try ArrowRecordBatch(jsonFile: "events.jsonl")`.
    ///
    /// `types` specifies types by column name. The other types are inferred from all values,
    /// whereas `ArrowJSONReader` infers them from the first block. Use that reader for files larger
    /// than memory. Throws the same errors as the reader.
    public init(
        jsonFile path: String, types: [String: ArrowType] = [:]
    ) throws(ArrowError) {
        try self.init(json: ArrowBuffer(mappingFileAt: path), types: types)
    }

    /// Reads in-memory JSON Lines as one batch. Otherwise behaves like `init(jsonFile:types:)`.
    public init(
        json bytes: ArrowBuffer, types: [String: ArrowType] = [:]
    ) throws(ArrowError) {
        func reader(_ schema: ArrowSchema?) -> ArrowJSONReader {
            var reader = ArrowJSONReader(schema: schema, types: types)
            reader.append(bytes)
            reader.finish()
            return reader
        }
        do throws(ArrowError) {
            var first = reader(nil)
            self = try first.readAll()
        } catch {
            guard error.cause is TextInferenceFailed else { throw error }
            var whole = reader(nil)
            var second = reader(try whole.inferAll())
            self = try second.readAll()
        }
    }

    /// Reads an Arrow IPC file (Feather) or stream as one batch:
    /// `try ArrowRecordBatch(arrowFile: "orders.arrow")`.
    ///
    /// A file with a single uncompressed batch is memory-mapped; see `ArrowBuffer(mappingFileAt:)`.
    /// Throws the errors of `ArrowFileReader` and `ArrowStreamReader`, and `limitExceeded` if the
    /// rows do not fit in one batch.
    public init(arrowFile path: String) throws(ArrowError) {
        let bytes = try ArrowBuffer(mappingFileAt: path)
        var schema: ArrowSchema?
        var batches: [ArrowRecordBatch] = []
        if bytes.starts(with: ArrowFileFormat.magic, at: 0) {
            let reader = try ArrowFileReader(bytes)
            schema = reader.schema
            batches = try reader.batches()
        } else {
            var reader = ArrowStreamReader(bodyByteCountMax: .max)
            reader.append(bytes)
            while let event = try reader.next() {
                if case .recordBatch(let batch) = event { batches.append(batch) }
            }
            guard reader.isAtMessageBoundary else {
                throw ArrowError(
                    .malformed, "\(path) is not an Arrow IPC file or stream, or is truncated")
            }
            schema = reader.schema
        }
        if batches.isEmpty, let schema {
            self = .empty(schema)
        } else {
            self = try batches.count == 1 ? batches[0] : .concatenate(batches)
        }
    }

    /// So many rows are written at a time, so that their text needn't fit into memory.
    private static let writtenRowCount = 1 << 16

    /// Calls `body` with the rows, some at a time.
    private func forEachPart(
        _ body: (ArrowRecordBatch) throws(ArrowError) -> Void
    ) throws(ArrowError) {
        for start in stride(from: 0, to: rowCount, by: Self.writtenRowCount) {
            try body(slice(offset: start, length: min(Self.writtenRowCount, rowCount - start)))
        }
    }

    /// Writes the rows to a CSV file, replacing its contents:
    /// `try batch.write(csvFile: "orders.csv")`.
    ///
    /// `ArrowCSVWriter` describes the format. Throws `inputOutput` if the file cannot be written.
    public func write(
        csvFile path: String, format: ArrowCSVFormat = ArrowCSVFormat()
    ) throws(ArrowError) {
        var writer = try ArrowCSVWriter(schema: schema, format: format)
        let file = try ArrowOutputFile(path: path)
        try file.write(writer.takeBytes())
        try forEachPart { (part) throws(ArrowError) in
            try writer.write(part)
            try file.write(writer.takeBytes())
        }
        try file.close()
    }

    /// Writes the rows to a JSON Lines file, replacing its contents:
    /// `try batch.write(jsonFile: "orders.jsonl")`.
    ///
    /// `ArrowJSONFormatter` describes the format. Throws `inputOutput` if the file cannot be
    /// written.
    public func write(jsonFile path: String) throws(ArrowError) {
        let formatter = ArrowJSONFormatter(schema: schema)
        let file = try ArrowOutputFile(path: path)
        try forEachPart { (part) throws(ArrowError) in
            var text = formatter.lines(of: part)
            try file.write(text.withUTF8 { ArrowBuffer(copying: UnsafeRawBufferPointer($0)) })
        }
        try file.close()
    }

    /// Writes the rows to an Arrow IPC file, replacing its contents:
    /// `try batch.write(arrowFile: "orders.arrow")`.
    ///
    /// `pandas.read_feather`, `polars.read_ipc` and `pyarrow.feather` can read the file. Throws
    /// `inputOutput` if the file cannot be written.
    public func write(
        arrowFile path: String, compression: ArrowCompression = .none
    ) throws(ArrowError) {
        var writer = ArrowFileWriter(schema: schema, compression: compression)
        try writer.write(self)
        writer.finish()
        let file = try ArrowOutputFile(path: path)
        try file.write(writer.takeBytes())
        try file.close()
    }
}
