import MarbleArrow
import MarbleEnvironment

/// Encodes the batches of a table file, and holds them until the file is complete: only then is its Arrow schema known.
struct TableFileEncoder {
    /// Files with wider rows stay plain, because each scan would hold many decoded batches of them.
    private static let rowByteCountMax: Int = 64 << 10
    private let schema: ArrowSchema
    private var columns: [ColumnEncoder]
    private var rowCounts: [Int] = []
    private var plainByteCounts: [Int] = []

    /// Below this saving in its first batch, a file is written plain, and read without any decoding.
    private static let savedByteCountMin: Int = 4096
    private static let savedShareDivisor: Int = 8

    /// Starts with a file's first batch. Nil if the batch shows that encoding does not pay, or a type cannot be encoded.
    init?(
        first batch: ArrowRecordBatch, plainByteCount: Int, schema: ArrowSchema, keyColumns: [Int]
    )
        throws(ArrowError)
    {
        guard plainByteCount > Self.savedByteCountMin,
            plainByteCount / Self.rowByteCountMax < batch.rowCount,
            schema.fields.allSatisfy({ StoredLayout.supports($0.type) })
        else { return nil }
        self.schema = schema
        columns = schema.fields.enumerated().map {
            ColumnEncoder($1, isKey: keyColumns.contains($0))
        }
        try append(batch, plainByteCount: plainByteCount)
        let saved: Int = columns.reduce(plainByteCount) { $0 - $1.storedByteCount }
        let overhead: Int = columns.count * EncodingIndexWriter.columnByteCountEstimate
        guard
            saved - overhead >= max(Self.savedByteCountMin, plainByteCount / Self.savedShareDivisor)
        else { return nil }
    }

    /// - Parameter plainByteCount: The size of the batch's body in a plain file.
    mutating func append(_ batch: ArrowRecordBatch, plainByteCount: Int) throws(ArrowError) {
        for position in columns.indices { try columns[position].append(batch.columns[position]) }
        rowCounts.append(batch.rowCount)
        plainByteCounts.append(plainByteCount)
    }

    /// Passes the whole file to `write`, in parts.
    ///
    /// - Parameter index: The index, which is the same as in the plain file.
    func finish(index: [UInt8], checksum: UInt32, _ write: (ArrowBuffer) throws(StoreError) -> Void)
        throws(StoreError)
    {
        var writer = ArrowFileWriter(
            schema: ArrowSchema(columns.map(\.storedField), metadata: schema.metadata))
        var encoding = EncodingIndexWriter(
            schema: schema, encodings: columns.map(\.encoding), plainByteCounts: plainByteCounts)
        var (messagesByteCount, messagesChecksum): (Int, UInt32) = (0, 0)
        func flush() throws(StoreError) {
            let bytes: ArrowBuffer = writer.takeBytes()
            messagesByteCount += bytes.count
            messagesChecksum = bytes.withUnsafeBytes {
                CRC32C.checksum($0, continuing: messagesChecksum)
            }
            try write(bytes)
        }
        var dictionaryID: Int64 = 0
        for column in columns {
            let values: ArrowArray?
            do throws(ArrowError) { values = try column.dictionary() } catch {
                throw StoreError(.gather, "a column's dictionary can't be written", cause: error)
            }
            guard let values else {
                encoding.appendNoDictionary()
                continue
            }
            let stored = StoredArray(values, compresses: false)
            Self.write([stored], rowCount: values.length, dictionaryID, &writer, &encoding)
            dictionaryID += 1
        }
        for (number, rowCount) in rowCounts.enumerated() {
            let arrays: [StoredArray] = columns.map { $0.batches[number] }
            Self.write(arrays, rowCount: rowCount, nil, &writer, &encoding)
            try flush()
        }
        let second: [UInt8] = encoding.bytes(
            messagesByteCount: messagesByteCount, messagesChecksum: messagesChecksum)
        let secondChecksum: UInt32 = second.withUnsafeBytes { CRC32C.checksum($0) }
        writer.finish(
            behind: ArrowBuffer(index + second), metadataKey: TableFileFormat.indexMetadataKey
        ) { "\($0) \(index.count) \(checksum) \(second.count) \(secondChecksum)" }
        try write(writer.takeBytes())
    }

    /// Writes a record batch, or a dictionary batch if there is an ID, and records where its buffers are.
    private static func write(
        _ arrays: [StoredArray], rowCount: Int, _ dictionaryID: Int64?,
        _ writer: inout ArrowFileWriter, _ encoding: inout EncodingIndexWriter
    ) {
        var body = ArrowBodyLayout(
            rowCount: rowCount, codec: arrays.contains(where: \.isCompressed) ? .lz4Frame : nil)
        var offsets: [Int] = []
        func lay(_ array: StoredArray) {
            body.nodes.append((array.length, array.nullCount))
            if array.layout == .view {
                body.variadicCounts.append(array.buffers.count - array.layout.bufferCount)
            }
            for buffer in array.buffers {
                offsets.append(
                    body.append(
                        buffer.stored,
                        uncompressedByteCount: buffer.isCompressed ? buffer.byteCount : nil,
                        trailerByteCount: buffer.trailerByteCount))
            }
            array.children.forEach(lay)
        }
        arrays.forEach(lay)
        let start: Int = writer.write(body, dictionaryID: dictionaryID)
        var fileOffsets: ArraySlice<Int> = offsets.map { start + $0 }[...]
        for array in arrays { encoding.append(array, offsets: &fileOffsets) }
    }
}
