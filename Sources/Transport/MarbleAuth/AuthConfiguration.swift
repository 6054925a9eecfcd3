/// The files that configure authentication; their formats are described in
/// `docs/formats/access-list.md`.
public struct AuthConfiguration: Sendable, Hashable {
    /// How JSON Web Tokens (RFC 7519) of an external issuer are checked.
    public struct JWT: Sendable, Hashable {
        /// The issuer's keys: a public key in PEM, or a JSON Web Key Set (RFC 7517).
        public var keysPath: String
        /// The required value of `iss`; `nil` accepts any issuer.
        public var issuer: String?
        /// The value that `aud` must contain. If `nil`, a token may omit `aud`, but an `aud` that
        /// is present must contain ``recipient``.
        public var audience: String?
        /// The `aud` value that identifies this program if ``audience`` isn't set; `nil` matches no
        /// value.
        public var recipient: String?
        /// The tolerated clock skew between the issuer and this machine.
        public var leeway: Duration = .seconds(30)

        /// Creates a configuration.
        public init(
            keysPath: String, issuer: String? = nil, audience: String? = nil,
            recipient: String? = nil
        ) {
            self.keysPath = keysPath
            self.issuer = issuer
            self.audience = audience
            self.recipient = recipient
        }
    }

    /// The credentials that a node presents to the other nodes of its cluster, which have the same access
    /// list.
    public struct Peer: Sendable, Hashable {
        /// The file that contains the node's token.
        public var tokenPath: String?
        /// The file of the node's TLS certificate (PEM), which identifies it if there is no token.
        public var certificatePath: String?
        /// Whether to reject an access list that doesn't list the node as a peer.
        public var mustBeKnown: Bool

        /// Creates a description of a node's credentials.
        public init(tokenPath: String?, certificatePath: String?, mustBeKnown: Bool) {
            self.tokenPath = tokenPath
            self.certificatePath = certificatePath
            self.mustBeKnown = mustBeKnown
        }

        var paths: [String] { [tokenPath ?? certificatePath].compactMap(\.self) }
    }

    /// The access list with tokens, users and certificates.
    public var accessListPath: String?
    /// The node that uses the access list, if one does.
    public var peer: Peer?
    /// The settings for JSON Web Tokens; `nil` if they aren't accepted.
    public var jwt: JWT?
    /// A file of at least 32 secret bytes, the same on all nodes: a session token from one node is then valid
    /// on all. Without it, a session token is only valid on the node that issued it, until that node
    /// restarts.
    public var sessionKeyPath: String?
    /// How long a session token is valid after the login.
    public var sessionLifetime: Duration = .seconds(8 * 3600)
    /// How often the files are checked for changes.
    public var reloadInterval: Duration = .seconds(1)

    /// Creates a configuration.
    public init(
        accessListPath: String? = nil, peer: Peer? = nil, jwt: JWT? = nil,
        sessionKeyPath: String? = nil
    ) {
        self.accessListPath = accessListPath
        self.peer = peer
        self.jwt = jwt
        self.sessionKeyPath = sessionKeyPath
    }
}
