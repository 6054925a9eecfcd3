public import MarbleArrow
public import NIOCore

/// Sends record batches on one stream. Call ``FlightWriter/begin(_:descriptor:compression:)`` to
/// create a batch writer.
public struct FlightBatchWriter: Sendable {
    private let writer: FlightWriter<FlightData>
    private var encoder: FlightBatchEncoder

    init(_ writer: FlightWriter<FlightData>, encoder: FlightBatchEncoder) {
        self.writer = writer
        self.encoder = encoder
    }

    /// The schema that every batch must have.
    public var schema: ArrowSchema { encoder.schema }

    /// Sends a batch, suspending while the peer or the network applies backpressure.
    /// - Parameters:
    ///   - batch: A batch that matches ``schema``.
    ///   - appMetadata: Application-defined metadata to send with the batch.
    /// - Throws: `invalidArgument` if the batch's columns don't match the schema, or any error that
    ///   ``FlightWriter/write(_:)`` throws.
    public mutating func write(
        _ batch: ArrowRecordBatch, appMetadata: ByteBuffer? = nil
    ) async throws(FlightError) {
        try await writer.write(contentsOf: try encoder.encode(batch, appMetadata: appMetadata))
    }
}

extension FlightWriter<FlightData> {
    /// Begins a stream of record batches by sending their schema.
    /// - Parameters:
    ///   - schema: The schema that every batch must have.
    ///   - descriptor: The descriptor that identifies the stream in a client's `DoPut` or
    ///     `DoExchange`.
    ///   - compression: The codec for the batches' buffers. A buffer is compressed only if that
    ///     makes it smaller. The peer must support the codec, as pyarrow does.
    public func begin(
        _ schema: ArrowSchema, descriptor: FlightDescriptor? = nil,
        compression: ArrowCompression = .none
    ) async throws(FlightError) -> FlightBatchWriter {
        let encoder = FlightBatchEncoder(schema: schema, compression: compression)
        try await write(encoder.begin(descriptor: descriptor))
        return FlightBatchWriter(self, encoder: encoder)
    }
}
