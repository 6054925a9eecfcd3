/// The TLS configuration of a ``FlightClient``.
///
/// Files are checked for changes before each new connection.
public struct FlightClientTLS: Sendable, Hashable {
    /// How the server's certificate is verified.
    #if hasAttribute(nonexhaustive)
        @nonexhaustive(warn)
    #endif
    public enum Verification: Sendable, Hashable {
        /// Verifies that the certificate chains to a trusted root and matches the server's host
        /// name or IP address.
        case full
        /// Disables verification, so anyone between the client and server can read and modify the
        /// traffic. The client logs a warning.
        case none
    }

    /// The certificate authorities (CAs) trusted to sign the server's certificate.
    public var trustRoots: FlightTrustRoots
    /// The client certificate and key for mutual TLS.
    public var identity: FlightTLSIdentity?
    /// The name that the server's certificate must match, or `nil` to use the host.
    public var serverName: String?
    /// How the server's certificate is verified.
    public var verification: Verification
    /// The minimum TLS version.
    public var minimumVersion: FlightTLSVersion

    /// Creates a configuration; files are read when the first connection is made.
    public init(
        trustRoots: FlightTrustRoots = .system, identity: FlightTLSIdentity? = nil,
        serverName: String? = nil, verification: Verification = .full,
        minimumVersion: FlightTLSVersion = .tls12
    ) {
        self.trustRoots = trustRoots
        self.identity = identity
        self.serverName = serverName
        self.verification = verification
        self.minimumVersion = minimumVersion
    }
}
