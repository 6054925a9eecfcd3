/// Writes record batches in the IPC file format: the output of `ArrowStreamWriter`, and a footer
/// with the location of each batch.
///
/// Output is buffered until you call `takeBytes`. Call it after each batch to limit memory use.
/// Until then, a batch's large buffers are retained, not copied. Call `finish` at the end, because
/// a file without a footer is unreadable.
public struct ArrowFileWriter {
    private var writer: ArrowMessageWriter
    private var footer: ArrowFileFooter
    private var writtenDictionaries: Set<Int64> = []
    private var isFinished = false

    /// Creates a writer. `metadata` is the file's custom metadata, which is stored in the footer.
    public init(
        schema: ArrowSchema, compression: ArrowCompression = .none, metadata: ArrowMetadata = [:]
    ) {
        let padding = ArrowFileFormat.headByteCount - ArrowFileFormat.magic.count
        writer = ArrowMessageWriter(
            schema: schema, compression: compression,
            head: ArrowFileFormat.magic + [UInt8](repeating: 0, count: padding))
        footer = ArrowFileFooter(schema: writer.writtenSchema, metadata: metadata)
    }

    /// The schema that every batch must match.
    public var schema: ArrowSchema {
        writer.schema
    }

    /// How the batches' buffers are compressed.
    public var compression: ArrowCompression {
        writer.compression
    }

    /// Appends a batch, preceded by any new dictionaries.
    ///
    /// Throws `invalidArgument` if its columns do not match the file's schema, if the file is
    /// finished, or if a dictionary was replaced instead of extended. A file holds only one
    /// dictionary per column.
    public mutating func write(_ batch: ArrowRecordBatch) throws(ArrowError) {
        guard !isFinished else {
            throw ArrowError(
                .invalidArgument, "the Arrow IPC file is already finished; create a new writer")
        }
        let messages = try writer.messages(of: batch)
        for message in messages.dropLast() { try note(message) }
        for message in messages.dropLast() { footer.dictionaries.append(writer.append(message)) }
        if let message = messages.last { footer.recordBatches.append(writer.append(message)) }
    }

    /// Appends a body that the caller has laid out, and returns its offset in the file.
    ///
    /// - Parameter dictionaryID: Nil for a record batch. The schema's dictionaries are numbered from 0.
    package mutating func write(_ body: ArrowBodyLayout, dictionaryID: Int64? = nil) -> Int {
        let block: ArrowFileBlock = writer.append(body.message(dictionaryID: dictionaryID))
        if dictionaryID == nil {
            footer.recordBatches.append(block)
        } else {
            footer.dictionaries.append(block)
        }
        return Int(block.offset) + Int(block.metadataByteCount)
    }

    /// Drops the buffered output without copying it, and returns its size.
    package mutating func discardBytes() -> Int {
        writer.discardBytes()
    }

    private mutating func note(_ message: ArrowEncodedRecordBatch) throws(ArrowError) {
        let header = try ArrowIPC.decodeMessage(header: ArrowBuffer(message.header))
        guard case .dictionaryBatch(let dictionary) = header else { return }
        let isFirst = writtenDictionaries.insert(dictionary.id).inserted
        guard isFirst || dictionary.isDelta else {
            throw ArrowError(
                .invalidArgument,
                "a dictionary column has a different dictionary than in earlier batches, which a file can't "
                    + "hold; give all batches the same dictionary, or write a stream")
        }
    }

    /// Appends the footer. Does nothing if it has been called before.
    public mutating func finish() {
        if isFinished { return }
        isFinished = true
        writer.appendEnd()
        writer.appendFooter(footer.encode())
    }

    /// Appends the footer, and before it bytes that readers of the format leave alone. The footer's metadata
    /// says where they are: `describe` is given their offset.
    package mutating func finish(
        behind bytes: ArrowBuffer, metadataKey: String, _ describe: (Int) -> String
    ) {
        if isFinished { return }
        isFinished = true
        writer.appendEnd()
        footer.metadata[metadataKey] = describe(writer.append(bytes))
        writer.appendFooter(footer.encode())
    }

    /// Removes and returns the output buffered since the last call.
    public mutating func takeBytes() -> ArrowBuffer {
        writer.takeBytes()
    }
}
