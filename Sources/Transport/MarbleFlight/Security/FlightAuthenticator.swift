/// Authenticates callers.
///
/// A ``FlightServer`` invokes its authenticator before reading any of a call's messages. Each
/// connection caches the last identity and its `authorization` header until ``revision`` changes or
/// the identity expires, so later calls with the same header aren't authenticated again.
public protocol FlightAuthenticator: Sendable {
    /// A value that changes whenever previously valid credentials may have become invalid. The
    /// server reads it for each call, so it must be cheap.
    var revision: UInt64 { get }

    /// Returns the identity for the given credentials, which may be empty.
    ///
    /// This method may be called on any thread and may be slow. The server counts and throttles
    /// failures.
    /// - Throws: `UNAUTHENTICATED`, with a message that describes the expected credentials and
    ///   doesn't include the secret.
    func authenticate(_ credentials: FlightCredentials) async throws(FlightError) -> FlightIdentity

    /// Returns a session token for a caller that has just authenticated with a user name and
    /// password, or `nil` if the authenticator doesn't issue tokens. The caller presents it as
    /// `Bearer …` in later calls.
    func sessionToken(for identity: FlightIdentity) async throws(FlightError) -> String?
}

extension FlightAuthenticator {
    /// The default implementation, which returns `nil`.
    public func sessionToken(for identity: FlightIdentity) async throws(FlightError) -> String? {
        nil
    }
}
