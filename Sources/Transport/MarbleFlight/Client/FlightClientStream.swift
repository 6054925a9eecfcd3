/// The client side of a bidirectional streaming call.
///
/// Only ``responses`` reports whether the call succeeded, so read it to the end or call
/// ``finish()``. A `DoPut` that is released after ``finishWriting()`` continues as long as its
/// client exists, and a failure appears only in the client's log. One that is released earlier is
/// cancelled, and the client logs a warning.
public struct FlightClientStream<Outgoing: Sendable, Incoming: Sendable>: Sendable {
    /// The writer for request messages.
    public let writer: FlightWriter<Outgoing>
    /// The server's responses. The sequence ends or throws according to the call's status.
    public let responses: FlightReader<Incoming>

    /// Half-closes the call after all written messages, and returns immediately. The writes may
    /// still fail until ``responses`` ends.
    public func finishWriting() {
        writer.bridge.finish()
    }

    /// Sends one message; see ``FlightWriter/write(_:)``.
    public func write(_ element: Outgoing) async throws(FlightError) {
        try await writer.write(element)
    }

    /// Cancels the call immediately.
    public func cancel() {
        writer.bridge.cancelStream()
    }
}

extension FlightClientStream where Incoming == FlightPutResult {
    /// Half-closes the call and waits until the server has accepted all messages.
    /// - Returns: The responses that haven't already been read from
    ///   ``FlightClientStream/responses``.
    /// - Throws: ``FlightError`` with the call's status. In that case, written data may not have
    ///   been stored.
    @discardableResult
    public func finish() async throws(FlightError) -> [FlightPutResult] {
        finishWriting()
        return try await remainingResponses()
    }

    package func remainingResponses() async throws(FlightError) -> [FlightPutResult] {
        var results: [FlightPutResult] = []
        var iterator = responses.makeAsyncIterator()
        while let result = try await iterator.next() { results.append(result) }
        return results
    }
}
