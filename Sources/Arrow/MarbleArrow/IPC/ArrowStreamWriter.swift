/// Writes record batches in the IPC stream format: the schema, the batches, and the end-of-stream
/// marker.
///
/// Output is buffered until you call `takeBytes`. Call it after each batch to limit memory use.
/// Until then, a batch's large buffers are retained, not copied.
public struct ArrowStreamWriter {
    private var writer: ArrowMessageWriter

    /// Creates a writer for a stream with the given schema.
    public init(schema: ArrowSchema, compression: ArrowCompression = .none) {
        writer = ArrowMessageWriter(schema: schema, compression: compression)
    }

    /// The schema that every batch must match.
    public var schema: ArrowSchema {
        writer.schema
    }

    /// How the batches' buffers are compressed.
    public var compression: ArrowCompression {
        writer.compression
    }

    /// Appends a batch, preceded by any new dictionaries. Throws `invalidArgument` if its columns
    /// do not match the stream's schema.
    public mutating func write(_ batch: ArrowRecordBatch) throws(ArrowError) {
        for message in try writer.messages(of: batch) { writer.append(message) }
    }

    /// Appends the end-of-stream marker.
    public mutating func finish() {
        writer.appendEnd()
    }

    /// Removes and returns the output buffered since the last call.
    public mutating func takeBytes() -> ArrowBuffer {
        writer.takeBytes()
    }
}
