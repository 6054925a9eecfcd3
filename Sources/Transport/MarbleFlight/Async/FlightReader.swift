/// An asynchronous sequence of the messages that the peer sends on a call.
///
/// A slow reader applies backpressure to the peer. Reading from two tasks concurrently is a
/// programmer error. On a client, releasing both the reader and the writer of an unfinished call
/// cancels the call.
public struct FlightReader<Element: Sendable>: AsyncSequence, Sendable {
    let bridge: FlightStreamBridge
    let lease: FlightStreamLease?
    let decode: @Sendable (FlightData) throws(FlightError) -> Element

    init(
        bridge: FlightStreamBridge,
        decode: @escaping @Sendable (FlightData) throws(FlightError) -> Element
    ) {
        self.bridge = bridge
        self.lease = bridge.lease()
        self.decode = decode
    }

    /// The same messages, each changed when it is read.
    func changed(by change: @escaping @Sendable (Element) -> Element) -> FlightReader<Element> {
        let decode = decode
        return FlightReader(bridge: bridge) { data throws(FlightError) in
            change(try decode(data))
        }
    }

    /// The underlying stream, which is safe to use from any thread.
    public var stream: FlightStream { bridge.stream }

    /// Reserves the messages that wait to be read. If they are refused, the call is cancelled, and the next read throws the refusal.
    ///
    /// - Parameter backlogByteCount: what else the call holds once reading pauses, such as its window.
    package func meter(in memory: CallerMemory, backlogByteCount: Int) {
        bridge.meterUnread(UnreadMemory(memory, backlogByteCount: backlogByteCount))
    }

    /// Waits for the peer's headers and returns them. On a server, these are the request headers.
    ///
    /// A server may delay its headers until its first message. Cancelling the waiting task cancels
    /// the call.
    /// - Throws: ``FlightError`` with the cause if the call ends before the headers arrive.
    public func headers() async throws(FlightError) -> FlightMetadata {
        try await bridge.headers()
    }

    /// Waits for the call to complete and returns the server's trailers, whether the status is `OK`
    /// or an error. The call doesn't complete until its messages have been read. On a server, the
    /// result is empty.
    ///
    /// Cancelling the waiting task cancels the call.
    /// - Throws: ``FlightError`` with the cause if the call ends without a status from the server.
    public func trailers() async throws(FlightError) -> FlightMetadata {
        try await bridge.trailers()
    }

    /// Creates an iterator that resumes where the previous iterator stopped.
    public func makeAsyncIterator() -> AsyncIterator {
        AsyncIterator(bridge: bridge, lease: lease, decode: decode)
    }

    /// An iterator over the messages.
    public struct AsyncIterator: AsyncIteratorProtocol {
        let bridge: FlightStreamBridge
        let lease: FlightStreamLease?
        let decode: @Sendable (FlightData) throws(FlightError) -> Element

        /// Returns the next message, or `nil` once the peer has sent its last message and, on a
        /// client, the call has completed with `OK`.
        /// - Throws: ``FlightError`` with the call's status, or `cancelled` if the current task is
        ///   cancelled.
        public mutating func next() async throws(FlightError) -> Element? {
            guard let data = try await bridge.next() else { return nil }
            return try bridge.reading { () throws(FlightError) in try decode(data) }
        }

        /// Returns the next message, running on the given actor.
        public mutating func next(
            isolation actor: isolated (any Actor)?
        ) async throws(FlightError) -> Element? {
            guard let data = try await bridge.next() else { return nil }
            return try bridge.reading { () throws(FlightError) in try decode(data) }
        }
    }
}
