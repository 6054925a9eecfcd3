/// A TLS identity: a certificate chain and its private key.
public struct FlightTLSIdentity: Sendable, Hashable {
    /// The leaf certificate, followed by any intermediate certificates.
    public var certificateChain: FlightPEM
    /// The certificate's unencrypted private key.
    public var privateKey: FlightPEM

    /// Creates an identity without reading any files.
    public init(certificateChain: FlightPEM, privateKey: FlightPEM) {
        self.certificateChain = certificateChain
        self.privateKey = privateKey
    }
}

/// The certificate authorities (CAs) trusted to sign the peer's certificate.
#if hasAttribute(nonexhaustive)
    @nonexhaustive(warn)
#endif
public enum FlightTrustRoots: Sendable, Hashable {
    /// The operating system's trust store.
    case system
    /// Only the given root certificates.
    case pem(FlightPEM)
}

/// A minimum TLS version.
#if hasAttribute(nonexhaustive)
    @nonexhaustive(warn)
#endif
public enum FlightTLSVersion: Sendable, Hashable {
    /// TLS 1.2 (RFC 5246) and later.
    case tls12
    /// TLS 1.3 (RFC 8446) and later.
    case tls13
}
