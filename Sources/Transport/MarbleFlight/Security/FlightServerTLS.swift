/// The TLS configuration of a ``FlightServer``.
///
/// The server watches the files for changes, and new connections use the new content. If the new
/// content is invalid, the server logs the problem and keeps using the old content.
public struct FlightServerTLS: Sendable, Hashable {
    /// A policy for client certificates.
    public enum ClientCertificates: Sendable, Hashable {
        /// The server doesn't request a client certificate.
        case none
        /// A client may present a certificate, which must be signed by one of the roots.
        case optional(FlightTrustRoots)
        /// A client must present a certificate signed by one of the roots (mutual TLS).
        case required(FlightTrustRoots)
    }

    /// The server's certificate and key.
    public var identity: FlightTLSIdentity
    /// The policy for client certificates.
    public var clientCertificates: ClientCertificates
    /// The minimum TLS version.
    public var minimumVersion: FlightTLSVersion
    /// Whether the server also accepts plaintext connections on the same port.
    public var allowsPlaintext: Bool
    /// How often the files are checked for changes. A change takes effect after two consecutive
    /// checks have seen it, so you can replace a certificate and its key one at a time.
    public var reloadInterval: Duration

    /// Creates a configuration; files are read when the server starts.
    public init(
        identity: FlightTLSIdentity, clientCertificates: ClientCertificates = .none,
        minimumVersion: FlightTLSVersion = .tls12, allowsPlaintext: Bool = false,
        reloadInterval: Duration = .seconds(1)
    ) {
        self.identity = identity
        self.clientCertificates = clientCertificates
        self.minimumVersion = minimumVersion
        self.allowsPlaintext = allowsPlaintext
        self.reloadInterval = reloadInterval
    }
}
