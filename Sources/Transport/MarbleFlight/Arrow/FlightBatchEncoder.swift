public import MarbleArrow
public import NIOCore

/// Encodes record batches as the messages of a `DoGet`, `DoPut` or `DoExchange` stream.
///
/// ```swift
/// var encoder = FlightBatchEncoder(schema: batch.schema)
/// stream.send(encoder.begin())
/// stream.send(contentsOf: try encoder.encode(batch))
/// ```
///
/// In a service's async methods and on a client, ``FlightBatchWriter`` both encodes and sends them.
public struct FlightBatchEncoder: Sendable {
    /// The schema that every batch must have.
    public let schema: ArrowSchema
    private var encoder: ArrowBatchEncoder

    /// Creates an encoder for one stream.
    /// - Parameters:
    ///   - schema: The schema that every batch must have.
    ///   - compression: The codec for the batches' buffers. A buffer is compressed only if that
    ///     makes it smaller. The reader must support the codec, as pyarrow does.
    public init(schema: ArrowSchema, compression: ArrowCompression = .none) {
        self.schema = schema
        encoder = ArrowBatchEncoder(schema: schema, compression: compression)
    }

    /// Returns the stream's first message, which contains the schema and, for `DoPut` and
    /// `DoExchange`, the descriptor.
    public func begin(descriptor: FlightDescriptor? = nil) -> FlightData {
        FlightData(
            descriptor: descriptor,
            dataHeader: ByteBuffer(bytes: ArrowIPC.encodeSchema(encoder.schema)))
    }

    /// Returns the messages for a batch, in order: any new dictionaries, then the rows. The buffers
    /// are copied once, contiguously.
    /// - Parameters:
    ///   - batch: A batch with the stream's schema.
    ///   - appMetadata: Application-defined metadata to send with the rows.
    /// - Throws: `invalidArgument` if the batch's columns don't match the schema.
    public mutating func encode(
        _ batch: ArrowRecordBatch, appMetadata: ByteBuffer? = nil
    ) throws(FlightError) -> [FlightData] {
        guard batch.schema.hasSameFields(as: schema) else {
            throw FlightError(
                .invalidArgument,
                "a batch of \(batch.schema) can't be sent on a stream of \(schema)")
        }
        var messages = encoder.encode(batch).map { FlightData($0) }
        messages[messages.count - 1].metadata = appMetadata
        return messages
    }
}

extension FlightData {
    fileprivate init(_ encoded: ArrowEncodedRecordBatch) {
        var body = ByteBufferAllocator().buffer(capacity: encoded.bodyByteCount)
        for segment in encoded.segments {
            segment.withUnsafeBytes { _ = body.writeBytes($0) }
        }
        self.init(dataHeader: ByteBuffer(bytes: encoded.header), dataBody: body)
    }
}
