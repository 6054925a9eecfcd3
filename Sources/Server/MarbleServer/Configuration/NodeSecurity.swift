internal import MarbleFlight

/// A node's TLS and authentication settings.
///
/// `docs/operations/security.md` describes how the settings interact.
public struct NodeSecurity: Sendable, Equatable {
    /// Whether TLS clients must present a certificate.
    public enum ClientAuthentication: String, Sendable, CaseIterable {
        /// No certificate.
        case none
        /// A certificate that a root has signed, or none.
        case optional
        /// A certificate that a root has signed.
        case required
    }

    /// The TLS certificate and key files (PEM).
    public struct TLS: Sendable, Equatable {
        public var certificatePath: String
        public var keyPath: String
        /// The CA certificates that verify nodes and clients; `nil` uses the system trust store.
        public var rootCertificatesPath: String?
        public var clientAuthentication: ClientAuthentication

        public init(
            certificatePath: String, keyPath: String, rootCertificatesPath: String? = nil,
            clientAuthentication: ClientAuthentication = .none
        ) {
            self.certificatePath = certificatePath
            self.keyPath = keyPath
            self.rootCertificatesPath = rootCertificatesPath
            self.clientAuthentication = clientAuthentication
        }
    }

    /// The TLS settings; `nil` uses plaintext connections.
    public var tls: TLS?
    /// The access list file. If set, every call requires credentials.
    public var accessListPath: String?
    /// The file with the keys that verify JSON Web Tokens. If set, every call requires credentials.
    public var jwtKeysPath: String?
    public var jwtIssuer: String?
    public var jwtAudience: String?
    /// The file with a secret shared by all nodes, which makes a login valid on every node.
    public var sessionKeyPath: String?
    /// The file of the token that this node presents to the other nodes.
    public var peerTokenPath: String?

    /// Creates settings without TLS or authentication.
    public init() {}

    /// Whether calls need credentials.
    public var needsCredentials: Bool { accessListPath != nil || jwtKeysPath != nil }

    #if !Security
        /// - Throws: always: the configuration error for a feature that this build lacks.
        package static func refuse(_ feature: String) throws(ServerError) {
            throw ServerError(.configuration, PlaintextBuild.refusal(of: feature))
        }
    #endif

    /// - Throws: a configuration error that names the setting which doesn't fit.
    func validate(nodeCount: Int) throws(ServerError) {
        func check(_ holds: Bool, _ message: @autoclosure () -> String) throws(ServerError) {
            guard holds else { throw ServerError(.configuration, message()) }
        }
        #if !Security
            if tls != nil { try Self.refuse("TLS (enable_ssl)") }
            if needsCredentials { try Self.refuse("authentication (the auth_ settings)") }
        #endif
        if let tls {
            try check(
                tls.clientAuthentication == .none || tls.rootCertificatesPath != nil,
                "tls_client_auth \(tls.clientAuthentication.rawValue) needs tls_root_certs_path: the"
                    + " CA certificates that verify client certificates")
        }
        try check(
            jwtKeysPath != nil || (jwtIssuer == nil && jwtAudience == nil),
            "auth_jwt_issuer and auth_jwt_audience need auth_jwt_keys_path")
        try check(
            sessionKeyPath == nil || accessListPath != nil,
            "auth_session_key_path needs auth_tokens_path: only users in an access list can log in")
        try check(
            peerTokenPath == nil || accessListPath != nil,
            "auth_peer_token_path needs auth_tokens_path: the access list must contain the token")
        let isKnownByCertificate = tls.map { $0.clientAuthentication != .none } ?? false
        try check(
            !needsCredentials || nodeCount == 1 || (peerTokenPath ?? "") != ""
                || (isKnownByCertificate && accessListPath != nil),
            "with auth_tokens_path or auth_jwt_keys_path, nodes need credentials for each other: set"
                + " auth_peer_token_path, or tls_client_auth and certificates with the role peer")
    }
}
