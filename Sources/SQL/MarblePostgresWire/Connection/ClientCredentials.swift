internal import MarbleFlight
internal import MarblePostgresValues

#if Security
    internal import MarbleAuth
    internal import NIOCore

    /// What a client has logged in with. It is checked again when it expires, or the access list changes.
    final class ClientCredentials {
        private let authenticator: MarbleAuthenticator
        private let proof: LoginProof
        private var known: FlightIdentity?
        /// Tests whether the last result of `identity()` still holds.
        private(set) var isCurrent: @Sendable () -> Bool = { false }

        /// Authenticates the client.
        init(of user: String, on stream: FrameStream, by server: ServerAuthentication) async throws
        {
            guard let authenticator = server.authenticator as? MarbleAuthenticator else {
                preconditionFailure("A node has no other authenticator.")
            }
            self.authenticator = authenticator
            let dialog = LoginDialog(user: user, stream: stream, authenticator: authenticator)
            let tls = try await stream.socket.encryption()
            do {
                if let found = tls.clientCertificate.flatMap({
                    authenticator.logIn(user, certificate: $0)
                }) {
                    proof = found
                } else {
                    // The method doesn't depend on the user, so it doesn't reveal which users exist.
                    proof =
                        tls.isOn ? try await dialog.requestSecret() : try await dialog.runScram()
                }
            } catch let error as FlightError {
                await server.failed(
                    error, kind: tls.isOn ? "password" : "scram", from: stream.socket.address)
                guard error.code == .unauthenticated else {
                    throw WireError(.cannotConnectNow, error.message)
                }
                throw WireError(
                    .invalidPassword, "password authentication failed: \(error.message)")
            }
        }

        func identity() async throws(WireError) -> FlightIdentity {
            if let known, isCurrent() { return known }
            let revision = authenticator.revision
            do {
                let identity = try await authenticator.identity(of: proof)
                known = identity
                isCurrent = { [authenticator] in
                    authenticator.revision == revision
                        && identity.validUntil.map { $0 > .now() } ?? true
                }
                return identity
            } catch {
                throw WireError(
                    .invalidAuthorization,
                    "the connection's credentials are no longer valid: \(error.message)")
            }
        }
    }
#else
    /// A build with the trait `Plaintext` authenticates nobody.
    struct ClientCredentials {
        private static let refusal: WireError = WireError(
            .featureNotSupported, PlaintextBuild.refusal(of: "authentication"))

        let isCurrent: @Sendable () -> Bool = { false }

        init(of user: String, on stream: FrameStream, by server: ServerAuthentication) async throws
        {
            throw Self.refusal
        }

        func identity() async throws(WireError) -> FlightIdentity { throw Self.refusal }
    }
#endif
