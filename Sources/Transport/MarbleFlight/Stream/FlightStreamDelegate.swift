/// Receives the events of a ``FlightStream`` on the stream's event loop.
///
/// This is the hot path: it needs no `await`, closure or allocation per message. Messages that the
/// delegate sends from a callback are flushed in one write with all other output of the same event
/// loop tick. A stream holds a strong reference to its delegate until ``flightStream(_:closed:)``
/// returns.
public protocol FlightStreamDelegate: AnyObject {
    /// Called on a client when the response headers are available in ``FlightStream/metadata``.
    /// Called once, before the first message, unless the call ends without headers.
    func flightStreamHeadersReceived(_ stream: FlightStream)

    /// Delivers all messages from one socket read, in order.
    ///
    /// The stream owns the array's storage and reuses it after this method returns; swap the array
    /// out to keep it. See ``FlightData`` for how other message types are represented. For example,
    /// on a client's `DoPut` stream, each PutResult is a message with only `appMetadata`.
    func flightStream(_ stream: FlightStream, received messages: inout [FlightData])

    /// Called when the peer has sent its last message. On a server, the delegate must then finish
    /// the stream, immediately or later. On a client, ``flightStream(_:closed:)`` follows
    /// automatically.
    func flightStreamInputEnded(_ stream: FlightStream)

    /// ``FlightStream/isWritable`` has changed.
    func flightStreamWritabilityChanged(_ stream: FlightStream)

    /// Called exactly once, as the last callback, when the stream closes.
    ///
    /// - Parameters:
    ///   - stream: The stream, which can no longer be used.
    ///   - error: On a client, the call's status, or `nil` for `OK`. On a server, `nil` if the
    ///     status passed to ``FlightStream/finish(_:)`` was sent; otherwise the reason that it
    ///     wasn't, such as `cancelled` by the client, `deadlineExceeded`, or `unavailable` for a
    ///     broken connection.
    func flightStream(_ stream: FlightStream, closed error: FlightError?)
}

extension FlightStreamDelegate {
    /// Does nothing.
    public func flightStreamHeadersReceived(_ stream: FlightStream) {}

    /// Does nothing.
    public func flightStreamWritabilityChanged(_ stream: FlightStream) {}
}
