/// Adapts connections between the nodes of a cluster to the link that they run on. It takes effect on connections whose two
/// ends both have these options.
package struct FlightLinkOptions: Sendable {
    /// When messages are compressed.
    package enum Compression: Sendable { case automatic, off, always }

    /// The compression of the messages that this end sends.
    package var compression: Compression = .automatic
    /// Receives the measurements of client connections. Copies of these options share it.
    package var registry = FlightLinkRegistry()

    /// Creates the default options.
    package init() {}
}

/// A compression algorithm of links. The raw value identifies it on the wire.
package enum FlightLinkCodec: UInt8, Sendable {
    case lz4 = 1
    case zstd = 2
}

/// What the sending end of a connection has measured about its link.
package struct FlightLinkEstimate: Sendable, Equatable {
    /// The recent minimum round-trip time, which excludes queueing.
    package var roundTrip: Duration
    /// The delivery rate, after compression; `nil` until bulk data has been sent. It is a lower
    /// bound of the link's capacity while the sender does not fill the link.
    package var bytesPerSecond: Int?
    /// The message bytes, before compression, that the connection currently keeps in flight at
    /// most. It grows only while the sender has that much to send.
    package var inFlightByteCountMax: Int
    /// The codec for outgoing data; `nil` if the data is sent uncompressed.
    package var codec: FlightLinkCodec?

    /// Creates an estimate.
    package init(
        roundTrip: Duration, bytesPerSecond: Int?, inFlightByteCountMax: Int,
        codec: FlightLinkCodec?
    ) {
        self.roundTrip = roundTrip
        self.bytesPerSecond = bytesPerSecond
        self.inFlightByteCountMax = inFlightByteCountMax
        self.codec = codec
    }
}
