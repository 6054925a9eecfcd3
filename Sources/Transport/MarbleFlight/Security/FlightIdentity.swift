public import NIOCore

/// A caller's identity, as determined by a ``FlightAuthenticator``.
public struct FlightIdentity: Sendable, Hashable {
    /// A name for logs and messages.
    public var name: String
    /// The role that determines the caller's permissions.
    public var role: FlightRole
    /// When the caller's credentials expire; calls that begin later need new ones.
    public var validUntil: NIODeadline?
    /// The only resources that the caller may use; nil if `role` applies to all of them. The service enforces these.
    package var grants: [FlightGrant]?

    /// Creates an identity.
    public init(name: String, role: FlightRole, validUntil: NIODeadline? = nil) {
        self.name = name
        self.role = role
        self.validUntil = validUntil
    }

    /// Checks that this identity has at least the given role.
    /// - Throws: `PERMISSION_DENIED`, with a message that names the required role.
    public func require(_ role: FlightRole, for what: String) throws(FlightError) {
        guard self.role < role else { return }
        throw FlightError(
            .permissionDenied,
            "\(name) has the role \(self.role.rawValue), and \(what) needs the role"
                + " \(role.rawValue): use other credentials, or have the role changed")
    }
}
