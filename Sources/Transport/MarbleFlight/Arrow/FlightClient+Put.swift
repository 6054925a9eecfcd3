public import MarbleArrow
public import NIOCore

extension FlightClient {
    /// Writes a batch and waits until the server has accepted it.
    ///
    /// ```swift
    /// try await client.put(batch, to: .path(["trades"]))
    /// ```
    /// - Parameters:
    ///   - batch: The rows to write.
    ///   - descriptor: The flight to write to.
    ///   - appMetadata: Application-defined metadata to send with the batch.
    ///   - compression: The codec for the batch's buffers. A buffer is compressed only if that
    ///     makes it smaller.
    ///   - options: The options for this call.
    /// - Returns: The server's responses.
    /// - Throws: ``FlightError`` with the call's status. Unless ``FlightError/isUnprocessed`` is
    ///   true, the batch may have been written.
    @discardableResult
    public func put(
        _ batch: ArrowRecordBatch, to descriptor: FlightDescriptor,
        appMetadata: ByteBuffer? = nil, compression: ArrowCompression = .none,
        options: FlightCallOptions = FlightCallOptions()
    ) async throws(FlightError) -> [FlightPutResult] {
        try await put(
            [batch], to: descriptor, appMetadata: appMetadata, compression: compression,
            options: options)
    }

    /// Writes batches in order on one stream and waits until the server has accepted them.
    ///
    /// Use ``doPut(options:)`` to send batches incrementally.
    /// - Parameters:
    ///   - batches: The batches, all with the same schema. If there are none, no call is made.
    ///   - descriptor: The flight to write to.
    ///   - appMetadata: Application-defined metadata to send with each batch.
    ///   - compression: The codec for the batches' buffers. A buffer is compressed only if that
    ///     makes it smaller.
    ///   - options: The options for this call.
    /// - Returns: The server's responses.
    /// - Throws: `invalidArgument`, before anything is written, if the schemas differ. Otherwise,
    ///   ``FlightError`` with the call's status; unless ``FlightError/isUnprocessed`` is true, the
    ///   first batches may have been written.
    @discardableResult
    public func put(
        _ batches: [ArrowRecordBatch], to descriptor: FlightDescriptor,
        appMetadata: ByteBuffer? = nil, compression: ArrowCompression = .none,
        options: FlightCallOptions = FlightCallOptions()
    ) async throws(FlightError) -> [FlightPutResult] {
        guard let schema = batches.first?.schema else { return [] }
        for (number, batch) in batches.enumerated() where !batch.schema.hasSameFields(as: schema) {
            throw FlightError(
                .invalidArgument,
                "batch \(number) (counted from 0) has the schema \(batch.schema), but the first batch has \(schema);"
                    + " write them to separate streams")
        }
        let call = doPut(options: options)
        // The answers are read at the same time: a server that answers each batch would stall if nobody read
        // them.
        async let answers = Self.outcome(of: call)
        do throws(FlightError) {
            var writing = try await call.writer.begin(
                schema, descriptor: descriptor, compression: compression)
            for batch in batches { try await writing.write(batch, appMetadata: appMetadata) }
        } catch {
            call.cancel()
            _ = await answers
            throw error
        }
        call.finishWriting()
        return try await answers.get()
    }

    private static func outcome(
        of call: FlightClientStream<FlightData, FlightPutResult>
    ) async -> Result<[FlightPutResult], FlightError> {
        do throws(FlightError) {
            return .success(try await call.remainingResponses())
        } catch {
            return .failure(error)
        }
    }
}

extension FlightClusterClient {
    /// Writes a batch to one server and waits until the server has accepted it. The call fails over
    /// to another server only if no server can have started processing the batch.
    @discardableResult
    public func put(
        _ batch: ArrowRecordBatch, to descriptor: FlightDescriptor,
        appMetadata: ByteBuffer? = nil, compression: ArrowCompression = .none,
        options: FlightCallOptions = FlightCallOptions()
    ) async throws(FlightError) -> [FlightPutResult] {
        try await put(
            [batch], to: descriptor, appMetadata: appMetadata, compression: compression,
            options: options)
    }

    /// Writes batches on one stream to one server. The call fails over to another server only if no
    /// server can have started processing the batches.
    @discardableResult
    public func put(
        _ batches: [ArrowRecordBatch], to descriptor: FlightDescriptor,
        appMetadata: ByteBuffer? = nil, compression: ArrowCompression = .none,
        options: FlightCallOptions = FlightCallOptions()
    ) async throws(FlightError) -> [FlightPutResult] {
        try await failingOver(options, isRepeatable: { _ in false }) {
            client, _, options throws(FlightError) in
            try await client.put(
                batches, to: descriptor, appMetadata: appMetadata, compression: compression,
                options: options)
        }
    }
}
