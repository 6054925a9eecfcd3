/// The credentials that a caller presents.
public struct FlightCredentials: Sendable {
    /// The value of the `authorization` header: `Bearer …` or `Basic …`. A token sent in the legacy
    /// `auth-token-bin` header also appears here as `Bearer …`.
    public var authorization: String?
    /// The client's DER-encoded TLS certificate, verified against a trusted root.
    public var clientCertificate: [UInt8]?

    /// Creates credentials.
    public init(authorization: String? = nil, clientCertificate: [UInt8]? = nil) {
        self.authorization = authorization
        self.clientCertificate = clientCertificate
    }

    /// Whether the caller presented no credentials.
    public var isEmpty: Bool { authorization == nil && clientCertificate == nil }

    /// The header's authentication scheme, in lowercase, and the value that follows it.
    public var scheme: (name: String, value: Substring)? {
        guard let authorization, let space = authorization.firstIndex(of: " ") else { return nil }
        return (authorization[..<space].lowercased(), authorization[space...].dropFirst())
    }

    /// The user name and password for the `Basic` scheme (RFC 7617), or `nil` otherwise.
    public var basic: (user: String, password: String)? {
        guard let scheme, scheme.name == "basic", let bytes = Base64.decode(String(scheme.value)),
            let colon = bytes.firstIndex(of: UInt8(ascii: ":")),
            let user = String(validating: bytes[..<colon], as: UTF8.self),
            let password = String(validating: bytes[(colon + 1)...], as: UTF8.self)
        else { return nil }
        return (user, password)
    }

    /// The token for the `Bearer` scheme (RFC 6750), or `nil` otherwise.
    public var bearer: Substring? {
        guard let scheme, scheme.name == "bearer" else { return nil }
        return scheme.value
    }

    /// The value of the `authorization` header for a user and password.
    public static func basic(user: String, password: String) -> String {
        "Basic \(Base64.encode(Array("\(user):\(password)".utf8)))"
    }
}

extension FlightCredentials: CustomStringConvertible {
    /// A description of the kind of credentials, which never includes the secret.
    public var description: String {
        let header = authorization.map { _ in scheme?.name ?? "authorization without a scheme" }
        let parts = [header, clientCertificate.map { _ in "client certificate" }]
        let text = parts.compactMap(\.self).joined(separator: " and ")
        return text.isEmpty ? "none" : text
    }
}

extension FlightCredentials {
    /// - Parameter metadata: a call's headers.
    init(_ metadata: FlightMetadata, clientCertificate: [UInt8]?) {
        self.init(
            authorization: Self.authorization(metadata), clientCertificate: clientCertificate)
    }

    static let authorizationHeader = "authorization"
    static let tokenHeader = "auth-token-bin"

    static func authorization(_ metadata: FlightMetadata) -> String? {
        if let header = metadata.authorizationCredential { return header }
        guard let bytes = metadata.bytes(tokenHeader) else { return nil }
        return "Bearer \(String(decoding: bytes, as: UTF8.self))"
    }
}
