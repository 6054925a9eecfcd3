internal import MarbleFlight

/// The configuration for mutual TLS between the nodes of a cluster.
///
/// Configuration files use the keys `enable_ssl`, `tls_cert_path`, `tls_key_path` and
/// `tls_root_certs_path`.
public struct RaftTLS: Sendable, Equatable {
    /// This node's certificate chain (PEM), for the host of its endpoint.
    public var certificatePath: String
    /// The certificate's key (PEM, not encrypted).
    public var keyPath: String
    /// The CA certificates that sign the nodes' certificates (PEM).
    public var rootCertificatesPath: String

    /// Creates a configuration. The files are read when the server starts and reloaded when they
    /// change.
    public init(certificatePath: String, keyPath: String, rootCertificatesPath: String) {
        self.certificatePath = certificatePath
        self.keyPath = keyPath
        self.rootCertificatesPath = rootCertificatesPath
    }

    private var identity: FlightTLSIdentity {
        FlightTLSIdentity(certificateChain: .file(certificatePath), privateKey: .file(keyPath))
    }

    private var roots: FlightTrustRoots { .pem(.file(rootCertificatesPath)) }

    /// - Parameter onlyPeers: Whether nobody but nodes may connect.
    func server(onlyPeers: Bool) -> FlightServerTLS {
        FlightServerTLS(
            identity: identity, clientCertificates: onlyPeers ? .required(roots) : .optional(roots))
    }

    var client: FlightClientTLS { FlightClientTLS(trustRoots: roots, identity: identity) }
}
