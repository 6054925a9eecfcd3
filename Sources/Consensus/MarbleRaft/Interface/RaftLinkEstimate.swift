/// The measured properties of the network link to a peer.
package struct RaftLinkEstimate: Equatable, Sendable {
    /// The round-trip time without queueing.
    package var roundTrip: Duration
    /// The rate at which the link delivers bytes; nil if it hasn't been measured.
    package var bytesPerSecond: Int?
    /// The payload bytes that the connection keeps in flight. With compression, this exceeds rate × round trip.
    package var windowByteCount: Int

    package init(roundTrip: Duration, bytesPerSecond: Int? = nil, windowByteCount: Int = 0) {
        self.windowByteCount = windowByteCount
        self.roundTrip = roundTrip
        self.bytesPerSecond = bytesPerSecond
    }
}
