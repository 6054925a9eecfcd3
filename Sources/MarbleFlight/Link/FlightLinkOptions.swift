/// Adapts connections between the nodes of a cluster to the link that they run on. It takes effect on connections whose two
/// ends both have these options.
package struct FlightLinkOptions: Sendable {
    /// When messages are compressed.
    package enum Compression: Sendable { case automatic, off, always }

    /// The compression of the messages that this end sends.
    package var compression: Compression = .automatic

    /// Creates the default options.
    package init() {}
}
