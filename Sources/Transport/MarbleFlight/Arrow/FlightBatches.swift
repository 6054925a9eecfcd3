public import MarbleArrow

/// An asynchronous sequence of the record batches in a stream, returned by
/// ``FlightReader/batches``.
///
/// The columns are fully validated, zero-copy views of the received bytes. This sequence discards
/// `app_metadata`; to access it, decode the messages with a ``FlightBatchDecoder``.
public struct FlightBatches: AsyncSequence, Sendable {
    let reader: FlightReader<FlightData>

    /// Creates an iterator. Call this method once, before anything is read from the stream.
    public func makeAsyncIterator() -> AsyncIterator {
        AsyncIterator(messages: reader.makeAsyncIterator())
    }

    /// An iterator over the record batches.
    public struct AsyncIterator: AsyncIteratorProtocol {
        var messages: FlightReader<FlightData>.AsyncIterator
        var decoder = FlightBatchDecoder()

        /// Returns the stream's schema, reading up to the schema message if necessary.
        /// - Throws: `invalidArgument` (`internal` on a client) if the stream has no schema, or any
        ///   error that ``next()`` throws.
        public mutating func schema() async throws(FlightError) -> ArrowSchema {
            while decoder.schema == nil {
                guard let data = try await messages.next() else {
                    return try messages.bridge.reading { () throws(FlightError) in
                        throw FlightError(
                            .invalidArgument, "the stream ended before a message with its schema")
                    }
                }
                guard try decode(data) == nil else { break }
            }
            guard let schema = decoder.schema else {
                throw FlightError(.internal, "a batch was read without a schema")
            }
            return schema
        }

        /// Returns the next batch, or `nil` once the peer has sent its last batch and, on a client,
        /// the call has completed with `OK`.
        /// - Throws: ``FlightError`` with the call's status. Data that can't be decoded throws
        ///   `invalidArgument` (`internal` on a client), `unimplemented` or `resourceExhausted`.
        public mutating func next() async throws(FlightError) -> ArrowRecordBatch? {
            while let data = try await messages.next() {
                if let batch = try decode(data) { return batch }
            }
            return nil
        }

        private mutating func decode(_ data: FlightData) throws(FlightError) -> ArrowRecordBatch? {
            try messages.bridge.reading { () throws(FlightError) in try decoder.decode(data) }
        }

        /// Returns the next batch, running on the given actor.
        public mutating func next(
            isolation actor: isolated (any Actor)?
        ) async throws(FlightError) -> ArrowRecordBatch? {
            while let data = try await messages.next(isolation: actor) {
                if let batch = try decode(data) { return batch }
            }
            return nil
        }
    }
}

extension FlightReader<FlightData> {
    /// The stream's record batches.
    public var batches: FlightBatches { FlightBatches(reader: self) }
}
