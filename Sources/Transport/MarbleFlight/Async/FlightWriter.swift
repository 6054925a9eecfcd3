import NIOConcurrencyHelpers

/// Sends messages to a peer on one call.
public struct FlightWriter<Element: Sendable>: Sendable {
    let bridge: FlightStreamBridge
    /// Nil unless the writer is metered.
    package private(set) var memory: ReadMemory?
    private let lease: FlightStreamLease?
    private let encode: @Sendable (Element) -> FlightData

    init(bridge: FlightStreamBridge, encode: @escaping @Sendable (Element) -> FlightData) {
        self.bridge = bridge
        self.lease = bridge.lease()
        self.encode = encode
    }

    /// The underlying stream, which is safe to use from any thread.
    public var stream: FlightStream { bridge.stream }

    /// Identifies the write that is waiting for the peer; nil if none is. It stays the same while the peer doesn't read.
    package var blockedWrite: Int? {
        bridge.state.withLockedValue { $0.writer == nil ? nil : $0.waitCount }
    }

    /// A server's writer whose messages are reserved until the call has ended. A write throws if its message is refused.
    package func metered(by memory: ReadMemory) -> FlightWriter {
        bridge.state.withLockedValue { if !$0.isClosed { $0.writtenMemory = memory } }
        var writer = self
        writer.memory = memory
        return writer
    }

    /// On a server, waits until the socket has taken all messages.
    package func flush() async throws(FlightError) { try await bridge.flush() }

    /// Sends a message, suspending while the peer or the network applies backpressure.
    /// - Throws: ``FlightError`` with the call's status if the call has ended, or `cancelled` if
    ///   the current task is cancelled.
    public func write(_ element: Element) async throws(FlightError) {
        try await bridge.write(encode(element), in: memory)
    }

    /// Sends messages in order, like ``write(_:)``, and coalesces small messages.
    public func write(contentsOf elements: some Sequence<Element>) async throws(FlightError) {
        var rest = elements.makeIterator()
        var next = rest.next()
        while let element = next {
            next = rest.next()
            try await bridge.write(encode(element), in: memory, isGathered: next != nil)
        }
    }

    /// Buffers a message to be sent with the next message or with the end of the call.
    ///
    /// Use this method for the parts of a short response, so that the peer wakes once instead of
    /// once per part. The message may stay buffered indefinitely if nothing follows it.
    /// - Throws: Any error that ``write(_:)`` throws.
    public func gather(_ element: Element) async throws(FlightError) {
        try await bridge.write(encode(element), in: memory, isGathered: true)
    }
}
